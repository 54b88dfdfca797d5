//! Reduces the samples of an interval to a few groups, which still show who caused its load and where.

use bytes::Bytes;
use drystone_api::drystonepb::CallSample;
use drystone_common::text::leading_folders;
use std::collections::BTreeMap;

const GROUPS_PER_PASS: usize = 6;
/// As the console shows prefixes.
const FOLDER_DEPTH: usize = 2;
/// In place of an address.
pub const OTHER_CLIENTS: &str = "others:";

/// The sums of calls, bytes and time stay the same.
pub(super) fn top_calls(samples: Vec<CallSample>) -> Vec<CallSample> {
    let total = samples.iter().fold(CallSample::default(), |mut total, sample| {
        add(&mut total, sample);
        total
    });
    let share = |it: &CallSample| {
        (it.calls / total.calls)
            .max(it.bytes / total.bytes)
            .max(it.seconds / total.seconds)
            .max(0.0)
    };

    // A cause may be one client with many prefixes, or many clients with one prefix. So what one pass leaves over is
    // added up more coarsely in the next.
    let mut rest = samples;
    let mut top = Vec::new();
    for (by_client, by_folder) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut groups = BTreeMap::<_, (CallSample, Vec<CallSample>)>::new();
        for sample in rest {
            let group = group_of(&sample, by_client, by_folder);
            let name = (
                group.user.clone(),
                group.address.clone(),
                group.method.clone(),
                group.key.clone(),
            );
            let (sum, members) = groups.entry(name).or_insert((group, Vec::new()));
            add(sum, &sample);
            members.push(sample);
        }

        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by(|(a, _), (b, _)| share(b).total_cmp(&share(a)));
        let smaller = groups.split_off(groups.len().min(GROUPS_PER_PASS));
        top.extend(groups.into_iter().map(|(sum, _)| sum));
        rest = smaller.into_iter().flat_map(|(_, members)| members).collect();
    }
    top
}

/// The group of a sample, without figures.
fn group_of(sample: &CallSample, by_client: bool, by_folder: bool) -> CallSample {
    let mut group = CallSample { address: OTHER_CLIENTS.to_owned(), ..CallSample::default() };
    if by_client {
        group.user.clone_from(&sample.user);
        group.address = sample.address.trim_end_matches(|it: char| it.is_ascii_digit()).to_owned();
    }
    if by_folder {
        group.key = match leading_folders(&sample.key, FOLDER_DEPTH) {
            // All keys without a slash are one group.
            [] if !sample.key.is_empty() => Bytes::from_static(b"*"),
            folders => Bytes::copy_from_slice(folders),
        };
    }
    group.method = if by_client || by_folder { &sample.method } else { "others" }.to_owned();
    group
}

fn add(sum: &mut CallSample, sample: &CallSample) {
    sum.calls += sample.calls;
    sum.bytes += sample.bytes;
    sum.seconds += sample.seconds;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_with_many_prefixes_and_a_prefix_with_many_clients_both_stay_visible() {
        let call = |user: &str, key: String| CallSample {
            user: user.to_owned(),
            address: "10.0.0.7:4000".to_owned(),
            key: key.into(),
            calls: 1.0,
            ..CallSample::default()
        };
        let scanner = (0..300).map(|n| call("scanner", format!("/app{n}/a/b")));
        let nodes = (0..300).map(|n| call(&format!("node{n}"), format!("/registry/leases/{n}")));
        let top = top_calls(scanner.chain(nodes).collect());

        let calls = |is_counted: fn(&CallSample) -> bool| -> f64 {
            top.iter().filter(|it| is_counted(it)).map(|it| it.calls).sum()
        };
        assert!(top.len() <= 4 * GROUPS_PER_PASS && (calls(|_| true) - 600.0).abs() < 0.5);
        assert!(calls(|it| it.user == "scanner" && it.address == "10.0.0.7:") > 280.0);
        assert!(calls(|it| it.key == "/registry/leases/") > 299.0);
    }
}
