//! What one watcher wants, and its place in the client's queue.

use super::broadcast::Member;
use super::feed::Encoded;
use super::queue::Queue;
use drystone_api::etcdserverpb::ResponseHeader;
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_api::etcdserverpb::watch_create_request::FilterType;
use drystone_api::limits::WATCH_FRAGMENT_BYTES;
use drystone_api::raw::WatchResponse;
use tokio::sync::oneshot;

/// The options of a watcher.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) watch_id: i64,
    pub(crate) progress_notify: bool,
    no_put: bool,
    no_delete: bool,
    previous: bool,
    fragment: bool,
}

impl Options {
    pub(crate) fn new(create: &WatchCreateRequest, watch_id: i64) -> Self {
        let filters = |kind: FilterType| create.filters.contains(&(kind as i32));
        Self {
            watch_id,
            progress_notify: create.progress_notify,
            no_put: filters(FilterType::Noput),
            no_delete: filters(FilterType::Nodelete),
            previous: create.prev_kv,
            fragment: create.fragment,
        }
    }

    /// The responses with these events. None if the watcher wants none of them.
    pub(crate) fn responses(
        &self,
        header: Option<ResponseHeader>,
        events: &[Encoded],
    ) -> Vec<WatchResponse> {
        let wanted = events.iter().filter(|event| match event.is_delete {
            true => !self.no_delete,
            false => !self.no_put,
        });
        let mut parts = Vec::new();
        let mut part = Vec::new();
        let mut bytes = 0;
        for event in wanted {
            let event = if self.previous { &event.with_previous } else { &event.plain };
            if self.fragment && !part.is_empty() && bytes + event.len() > WATCH_FRAGMENT_BYTES {
                parts.push(std::mem::take(&mut part));
                bytes = 0;
            }
            bytes += event.len();
            part.push(event.clone());
        }
        if !part.is_empty() {
            parts.push(part);
        }
        let last = parts.len().saturating_sub(1);
        let response = |(n, events)| WatchResponse {
            header,
            watch_id: self.watch_id,
            fragment: n != last,
            events,
            ..WatchResponse::default()
        };
        parts.into_iter().enumerate().map(response).collect()
    }
}

/// A watcher in the broadcast of a shared watch.
#[derive(Debug)]
pub(crate) struct Subscriber {
    pub(crate) options: Options,
    pub(crate) queue: Queue,
    /// The header of the response that is delivered now.
    pub(crate) header: Option<ResponseHeader>,
    /// Gets the revision up to which it has all events when it has to leave.
    pub(crate) detached: oneshot::Sender<i64>,
}

impl Member<Encoded> for Subscriber {
    fn offer(&mut self, events: &[Encoded]) -> bool {
        let responses = self.options.responses(self.header, events);
        responses.is_empty() || self.queue.try_send(responses).is_ok()
    }

    fn detach(self, at: i64) {
        // Fails when the watcher was cancelled.
        let _ = self.detached.send(at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::namespace::Namespace;
    use drystone_api::mvccpb::{Event, KeyValue};

    fn event(is_delete: bool, bytes: usize) -> Encoded {
        let pair =
            |value| KeyValue { key: "a".into(), value, mod_revision: 2, ..KeyValue::default() };
        let previous = pair(vec![1; bytes].into());
        let kv = Some(pair(bytes::Bytes::new()));
        let event = Event { r#type: i32::from(is_delete), kv, prev_kv: Some(previous) };
        Encoded::new(event, &Namespace::default())
    }

    #[test]
    fn filters_previous_values_and_fragments() {
        let events = [event(false, 1 << 20), event(true, 1 << 20)];
        let of = |create: WatchCreateRequest| Options::new(&create, 7).responses(None, &events);
        let base = WatchCreateRequest::default();
        let found = of(base.clone());
        assert_eq!((found.len(), found[0].events.len(), found[0].watch_id), (1, 2, 7));
        assert!(found[0].events[0].len() < 100);
        assert_eq!(of(WatchCreateRequest { filters: vec![0], ..base.clone() })[0].events.len(), 1);
        assert!(of(WatchCreateRequest { filters: vec![0, 1], ..base.clone() }).is_empty());
        let found = of(WatchCreateRequest { fragment: true, prev_kv: true, ..base });
        assert_eq!(found.iter().map(|part| part.fragment).collect::<Vec<_>>(), [true, false]);
    }
}
