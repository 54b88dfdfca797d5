//! Lays out a KV response as a sequence of parts, so that its deferred pairs can be read while it is
//! sent. The bytes are the same as those of the generated encoder.

use crate::range::pieces::{FRAME_HEADER_BYTES, begin_field, frame};
use crate::range::streamed::framed_bytes;
use bytes::Bytes;
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_api::raw::{self, response_op::Response as Op};
use drystone_machine::tenancy::ToTenant;
use drystone_mvcc::deferred::DeferredPairs;
use prost::Message;
use std::mem::take;
use tonic::Status;

/// A part of a message. Pairs come with the protobuf key of their field.
pub(crate) enum Part {
    Encoded(Bytes),
    Pairs(u8, Vec<Bytes>),
    Deferred(u8, DeferredPairs),
}

/// Knows the pairs as the caller gets them.
pub(crate) trait Measure {
    /// Converts a stored pair.
    fn translate(&self, pair: &mut Bytes) -> Result<(), Status>;

    /// The size of these pairs in a message.
    fn framed_bytes(&self, pairs: &DeferredPairs) -> Result<usize, Status>;
}

pub(crate) struct Layout<'a> {
    measure: &'a dyn Measure,
    parts: Vec<Part>,
    bytes: usize,
}

/// The parts of a response, beginning with gRPC's header. Blocks on the store.
pub(crate) fn parts(response: impl KvResponse, measure: &dyn Measure) -> Result<Vec<Part>, Status> {
    let mut layout = Layout { measure, parts: Vec::new(), bytes: 0 };
    response.lay_out(&mut layout)?;

    let mut head = Vec::with_capacity(FRAME_HEADER_BYTES);
    frame(layout.bytes, &mut head)?;
    layout.parts.insert(0, Part::Encoded(head.into()));
    Ok(layout.parts)
}

/// The protobuf key of a length-delimited field.
const fn key(field: u8) -> u8 {
    field << 3 | 2
}

impl Layout<'_> {
    fn fields(&mut self, fields: &impl Message) {
        let encoded = fields.encode_to_vec();
        if !encoded.is_empty() {
            self.bytes += encoded.len();
            self.parts.push(Part::Encoded(encoded.into()));
        }
    }

    fn pairs(
        &mut self,
        field: u8,
        elements: impl IntoIterator<Item = Bytes>,
    ) -> Result<(), Status> {
        let first = self.parts.len();
        for mut element in elements {
            // The response will be refused, so there is no point in measuring the rest.
            if self.bytes > RESPONSE_BYTES_MAX {
                break;
            }
            if let Some(deferred) = DeferredPairs::of(&element) {
                self.bytes += self.measure.framed_bytes(&deferred)?;
                self.parts.push(Part::Deferred(key(field), deferred));
                continue;
            }
            self.measure.translate(&mut element)?;
            self.bytes += framed_bytes(element.len());
            match &mut self.parts[first..] {
                [.., Part::Pairs(_, pairs)] => pairs.push(element),
                _ => self.parts.push(Part::Pairs(key(field), vec![element])),
            }
        }
        Ok(())
    }

    fn nested(
        &mut self,
        field: u8,
        content: impl FnOnce(&mut Self) -> Result<(), Status>,
    ) -> Result<(), Status> {
        let at = self.parts.len();
        let before = self.bytes;
        content(self)?;

        let mut head = Vec::new();
        begin_field(key(field), self.bytes - before, &mut head);
        self.bytes += head.len();
        self.parts.insert(at, Part::Encoded(head.into()));
        Ok(())
    }
}

/// A response with pairs.
pub(crate) trait KvResponse: Message + ToTenant + Default + Send + 'static {
    /// The sum of `weigh` over its pairs and placeholders.
    fn sum(&self, weigh: fn(&[u8]) -> usize) -> usize;

    fn lay_out(self, layout: &mut Layout<'_>) -> Result<(), Status>;
}

impl KvResponse for raw::RangeResponse {
    fn sum(&self, weigh: fn(&[u8]) -> usize) -> usize {
        self.kvs.iter().map(|pair| weigh(pair)).sum()
    }

    fn lay_out(mut self, layout: &mut Layout<'_>) -> Result<(), Status> {
        layout.fields(&Self { header: self.header.take(), ..Self::default() });
        layout.pairs(2, take(&mut self.kvs))?;
        layout.fields(&self);
        Ok(())
    }
}

impl KvResponse for raw::PutResponse {
    fn sum(&self, weigh: fn(&[u8]) -> usize) -> usize {
        self.prev_kv.as_deref().map_or(0, weigh)
    }

    fn lay_out(mut self, layout: &mut Layout<'_>) -> Result<(), Status> {
        let pair = self.prev_kv.take();
        layout.fields(&self);
        layout.pairs(2, pair)
    }
}

impl KvResponse for raw::DeleteRangeResponse {
    fn sum(&self, weigh: fn(&[u8]) -> usize) -> usize {
        self.prev_kvs.iter().map(|pair| weigh(pair)).sum()
    }

    fn lay_out(mut self, layout: &mut Layout<'_>) -> Result<(), Status> {
        let pairs = take(&mut self.prev_kvs);
        layout.fields(&self);
        layout.pairs(3, pairs)
    }
}

impl KvResponse for raw::TxnResponse {
    fn sum(&self, weigh: fn(&[u8]) -> usize) -> usize {
        let ops = self.responses.iter().map(|op| match &op.response {
            Some(Op::ResponseRange(range)) => range.sum(weigh),
            Some(Op::ResponsePut(put)) => put.sum(weigh),
            Some(Op::ResponseDeleteRange(delete)) => delete.sum(weigh),
            Some(Op::ResponseTxn(txn)) => txn.sum(weigh),
            None => 0,
        });
        ops.sum()
    }

    fn lay_out(mut self, layout: &mut Layout<'_>) -> Result<(), Status> {
        let ops = take(&mut self.responses);
        layout.fields(&self);
        ops.into_iter().try_for_each(|op| {
            layout.nested(3, |layout| match op.response {
                Some(Op::ResponseRange(range)) => layout.nested(1, |it| range.lay_out(it)),
                Some(Op::ResponsePut(put)) => layout.nested(2, |it| put.lay_out(it)),
                Some(Op::ResponseDeleteRange(delete)) => layout.nested(3, |it| delete.lay_out(it)),
                Some(Op::ResponseTxn(txn)) => layout.nested(4, |it| txn.lay_out(it)),
                None => Ok(()),
            })
        })
    }
}
