//! Comparison of requests with log entries, and of responses with the model's.

use crate::history::{Request, Response};
use crate::model::header;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    InternalRaftRequest, RequestOp, TxnRequest, TxnResponse, request_op::Request as OpRequest,
    response_op::Response as OpResponse,
};
use drystone_api::mvccpb::Event;

/// True when `command` is the log entry for `request`. A lease id that the member picked may have
/// any value.
pub(crate) fn is_command_of(command: &InternalRaftRequest, request: &Request) -> bool {
    match request {
        Request::Put(request) => command.put.as_ref() == Some(request),
        Request::DeleteRange(request) => command.delete_range.as_ref() == Some(request),
        Request::Txn(request) => command.txn.as_ref() == Some(request),
        Request::Compaction(request) => {
            command.compaction.is_some_and(|logged| logged.revision == request.revision)
        }
        Request::LeaseGrant(request) => command.lease_grant.is_some_and(|logged| {
            logged.ttl == request.ttl && (request.id == 0 || logged.id == request.id)
        }),
        Request::LeaseRevoke(request) => {
            command.lease_revoke.is_some_and(|logged| logged.id == request.id)
        }
        Request::Alarm(request) => command.alarm.as_ref() == Some(request),
        Request::Auth(request) => {
            let header = command.header.clone();
            let id = command.id;
            *command == InternalRaftRequest { header, id, ..(**request).clone() }
        }
        Request::Range(_)
        | Request::LeaseKeepAlive(_)
        | Request::LeaseTimeToLive(_)
        | Request::LeaseLeases
        | Request::Members(_) => false,
    }
}

/// True for requests that go through the log.
pub(crate) fn is_logged(request: &Request) -> bool {
    match request {
        Request::Txn(txn) => !is_read_only(txn),
        Request::Put(_)
        | Request::DeleteRange(_)
        | Request::Compaction(_)
        | Request::LeaseGrant(_)
        | Request::LeaseRevoke(_)
        | Request::Alarm(_)
        | Request::Auth(_) => true,
        Request::Range(_)
        | Request::LeaseKeepAlive(_)
        | Request::LeaseTimeToLive(_)
        | Request::LeaseLeases
        | Request::Members(_) => false,
    }
}

fn is_read_only(txn: &TxnRequest) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure);
    ops.all(|op| matches!(op.request, Some(OpRequest::RequestRange(_))))
}

/// True for reads that a member may answer from its local state. A transaction is one if it has
/// reads and all of them are serializable.
pub(crate) fn is_serializable(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.serializable,
        Request::Txn(txn) if is_read_only(txn) => {
            let mut ops = txn.success.iter().chain(&txn.failure).peekable();
            ops.peek().is_some()
                && ops.all(|RequestOp { request }| match request {
                    Some(OpRequest::RequestRange(range)) => range.serializable,
                    _ => false,
                })
        }
        _ => false,
    }
}

/// True for refusals that do not depend on the state: they may happen before the log.
pub(crate) fn is_refused_unseen(request: &Request, error: EtcdError) -> bool {
    match error {
        EtcdError::LeaseNotFound
        | EtcdError::LeaseExist
        | EtcdError::Compacted
        | EtcdError::FutureRev
        | EtcdError::UserEmpty
        | EtcdError::UserNotFound
        | EtcdError::UserAlreadyExist
        | EtcdError::RoleNotFound
        | EtcdError::RoleAlreadyExist
        | EtcdError::RoleNotGranted
        | EtcdError::PermissionNotGranted
        | EtcdError::PermissionDenied
        | EtcdError::AuthOldRevision
        | EtcdError::RootUserNotExist
        | EtcdError::RootRoleNotExist
        | EtcdError::InvalidAuthMgmt => false,
        EtcdError::KeyNotFound => match request {
            Request::Txn(txn) => has_missing_op(txn),
            _ => false,
        },
        _ => true,
    }
}

fn has_missing_op(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        None => true,
        Some(OpRequest::RequestTxn(nested)) => has_missing_op(nested),
        Some(_) => false,
    })
}

pub(crate) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |pair| pair.mod_revision)
}

/// True when a response equals the model's. Only the revision of headers is compared: the model
/// does not have the member and the term.
pub(crate) fn agrees(response: &Response, expected: &Response) -> bool {
    let mut plain = response.clone();
    let header = match &mut plain {
        Response::Put(answer) => &mut answer.header,
        Response::DeleteRange(answer) => &mut answer.header,
        Response::Range(answer) => &mut answer.header,
        Response::Txn(answer) => {
            strip_operations(answer);
            &mut answer.header
        }
        // The client may have waited for the compaction to finish; the revision of the response is
        // that of its end.
        Response::Compaction(_) => {
            let own = response.revision() >= expected.revision();
            return own && matches!(expected, Response::Compaction(_));
        }
        Response::LeaseGrant(answer) => &mut answer.header,
        Response::LeaseRevoke(answer) => &mut answer.header,
        Response::Alarm(answer) => &mut answer.header,
        Response::Auth(header) => header,
        _ => return response == expected,
    };
    *header = response.revision().and_then(self::header);
    plain == *expected
}

/// Removes everything but the revisions from the headers of a transaction's operations.
fn strip_operations(answer: &mut TxnResponse) {
    for response in answer.responses.iter_mut().filter_map(|op| op.response.as_mut()) {
        let header = match response {
            OpResponse::ResponseRange(answer) => &mut answer.header,
            OpResponse::ResponsePut(answer) => &mut answer.header,
            OpResponse::ResponseDeleteRange(answer) => &mut answer.header,
            OpResponse::ResponseTxn(nested) => {
                strip_operations(nested);
                &mut nested.header
            }
        };
        *header = self::header(header.map_or(0, |header| header.revision));
    }
}
