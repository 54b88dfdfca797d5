//! Transactions that write.

use super::{Model, header};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    PutRequest, PutResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
    request_op::Request, response_op::Response,
};

impl Model {
    /// Runs a transaction; the caller reverts its changes if it is refused.
    pub(super) fn txn(&mut self, txn: &TxnRequest) -> Result<TxnResponse, EtcdError> {
        let (succeeded, responses) = self.branch(txn)?;
        Ok(TxnResponse { header: header(self.now()), succeeded, responses })
    }

    /// Runs the branch that the conditions select. All conditions, including nested ones, are
    /// evaluated on the state before the whole transaction, which `view` shows until the
    /// transaction is complete.
    fn branch(&mut self, txn: &TxnRequest) -> Result<(bool, Vec<ResponseOp>), EtcdError> {
        let (succeeded, ops) = self.view().taken(txn);
        let mut responses = Vec::new();
        for RequestOp { request } in ops {
            let response = match request {
                Some(Request::RequestRange(range)) => {
                    let now = self.view_at(self.now(), self.compacted);
                    let is_newest =
                        self.has_etcd_rules && (self.compacted..0).contains(&range.revision);
                    let answer = if is_newest {
                        now.range(range)
                    } else {
                        now.txn_range(range, &self.view())
                    };
                    Response::ResponseRange(answer?)
                }
                Some(Request::RequestPut(put)) => Response::ResponsePut(self.txn_put(put)?),
                Some(Request::RequestDeleteRange(delete)) => {
                    Response::ResponseDeleteRange(self.delete_range(delete))
                }
                Some(Request::RequestTxn(nested)) => {
                    let (succeeded, responses) = self.branch(nested)?;
                    let header = Some(ResponseHeader::default());
                    Response::ResponseTxn(TxnResponse { header, succeeded, responses })
                }
                None => return Err(EtcdError::KeyNotFound),
            };
            responses.push(ResponseOp { response: Some(response) });
        }
        Ok((succeeded, responses))
    }

    /// A put of a transaction. With `ignore_value` or `ignore_lease` the key must exist before the
    /// transaction, as in etcd, and still exist when this operation is executed.
    fn txn_put(&mut self, put: &PutRequest) -> Result<PutResponse, EtcdError> {
        if put.lease != 0 && self.lease(put.lease).is_none() {
            return Err(EtcdError::LeaseNotFound);
        }
        let before = self.view().pair(&put.key).is_some();
        let now = self.view_at(self.now(), self.compacted).pair(&put.key).is_some();
        if (put.ignore_value || put.ignore_lease) && !(before && now) {
            return Err(EtcdError::KeyNotFound);
        }
        let prev_kv = self.write(put);
        Ok(PutResponse { header: header(self.now()), prev_kv })
    }
}
