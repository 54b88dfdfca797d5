//! Answers a client's request for the progress of all watchers of its stream.

use super::group::Group;
use super::watcher::Place;
use drystone_api::etcdserverpb::ResponseHeader;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// First and longest pause until it is tried again, while watchers catch up.
const PAUSE: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The revision up to which all watchers have every event. Waits until none of them is catching up.
///
/// `None` where a server gives no answer either: without watchers, with one that the server has
/// cancelled, and while the latest `start` of one is in the future.
pub(super) async fn progress(places: Vec<Arc<Mutex<Place>>>, start: i64) -> Option<ResponseHeader> {
    let mut pause = PAUSE;
    loop {
        let mut members = Vec::new();
        for place in &places {
            match place.lock().clone() {
                Place::Own => {}
                Place::Ended => return None,
                Place::Group(group, id) => members.push((group, id)),
            }
        }
        if members.len() == places.len()
            && let Some(headers) = ask_groups(&members).await
        {
            let oldest = headers.into_iter().min_by_key(|header| header.revision);
            return oldest.filter(|header| header.revision >= start);
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// The progress of each shared watch; `None` if a watcher has left its watch meanwhile.
async fn ask_groups(members: &[(Arc<Group>, u64)]) -> Option<Vec<ResponseHeader>> {
    let mut groups: Vec<_> = members.iter().map(|(group, _)| group).collect();
    groups.sort_by_key(|group| Arc::as_ptr(group));
    groups.dedup_by_key(|group| Arc::as_ptr(group));
    let answers = futures::future::join_all(groups.iter().map(|group| group.progress())).await;
    // A watcher that is still in its group has all that the group delivered before the answer.
    let have_stayed = members.iter().all(|(group, id)| group.contains(*id));
    if have_stayed { answers.into_iter().collect() } else { None }
}
