//! Detects healthy endpoints that belong to different clusters.
//!
//! IDs follow from flags, so members that were restored separately can have the same ones. And one member
//! can have several endpoints. So equal IDs prove nothing, and linearizable reads are compared too.

use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use futures::future::join_all;

/// The comparison only adds a warning, so it must not hold up a health check for long.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// What one endpoint reports.
#[derive(Clone, Debug)]
struct View {
    cluster: u64,
    members: Vec<pb::Member>,
    /// `None` if the user may not read the key.
    revision: Option<i64>,
}

/// The warning, if two of the endpoints are proved to be in different clusters.
pub(super) async fn warning(endpoints: &[(&str, &Client)]) -> Option<String> {
    if endpoints.len() < 2 {
        return None;
    }
    let read_all = || join_all(endpoints.iter().map(|(_, client)| read(client)));
    let first = read_all().await;
    let second = read_all().await;

    let views: Vec<(&str, [View; 2])> = (endpoints.iter().zip(first).zip(second))
        .filter_map(|(((endpoint, _), first), second)| Some((*endpoint, [first?, second?])))
        .collect();
    let mut pairs = views.iter().flat_map(|one| views.iter().map(move |other| (one, other)));
    pairs.find_map(|((one, a), (other, b))| {
        let what = difference(a, b)?;
        Some(format!(
            "Warning: the endpoints belong to different clusters: {one} and {other} have \
             different {what}. Compare the output of `member list` on each endpoint. When you \
             restore a cluster, use the same --initial-cluster for all members."
        ))
    })
}

async fn read(client: &Client) -> Option<View> {
    let list = client.member_list(pb::MemberListRequest { linearizable: true });
    let range = client.range(pb::RangeRequest { key: "health".into(), ..Default::default() });
    let both = futures::future::join(list, range);
    let (list, range) = tokio::time::timeout(READ_TIMEOUT, both).await.ok()?;

    let pb::MemberListResponse { header, mut members, .. } = list.ok()?;
    // A gRPC proxy lists itself, without IDs.
    let cluster = header.map(|header| header.cluster_id).filter(|id| *id != 0)?;
    members.sort_by_key(|member| member.id);
    let revision = range.ok().and_then(|range| range.header).map(|header| header.revision);
    Some(View { cluster, members, revision })
}

/// What no concurrent change can explain. Both second reads began after both first reads had ended.
fn difference([a1, a2]: &[View; 2], [b1, b2]: &[View; 2]) -> Option<&'static str> {
    if a1.cluster != b1.cluster {
        return Some("cluster IDs");
    }
    if a1.members == a2.members && b1.members == b2.members && a1.members != b1.members {
        return Some("member lists");
    }
    (b2.revision? < a1.revision?).then_some("revisions")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_that_no_concurrent_change_explains_are_reported() {
        let view = |(cluster, id, revision)| View {
            cluster,
            members: vec![pb::Member { id, ..Default::default() }],
            revision: Some(revision),
        };
        for (a, b, expected) in [
            ([(1, 1, 5); 2], [(1, 1, 5); 2], None),
            ([(1, 1, 6), (1, 1, 9)], [(1, 1, 5), (1, 1, 6)], None),
            ([(1, 1, 5), (1, 2, 5)], [(1, 2, 5); 2], None),
            ([(1, 1, 5); 2], [(2, 1, 5); 2], Some("cluster IDs")),
            ([(1, 1, 5); 2], [(1, 2, 5); 2], Some("member lists")),
            ([(1, 1, 6); 2], [(1, 1, 5); 2], Some("revisions")),
        ] {
            assert_eq!(difference(&a.map(view), &b.map(view)), expected, "{a:?}, {b:?}");
        }
    }
}
