//! `--join`: how a member without data enters a running cluster.

use crate::replace::{is_awaited, will_vote};
use crate::survey::{has_started, has_urls, label};
use drystone_api::adminpb::Member;
use drystone_common::text::shell_word;
use drystone_probe::mutant;

/// What a member without data does next in order to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Add a learner at this member's address, and decide again.
    AddLearner,
    /// Start under this ID. If it `votes`, ask for a promotion after catching up.
    Start {
        /// The member ID.
        id: u64,
        /// Whether the member is to become a voter.
        votes: bool,
    },
    /// This member has run under that ID and lost its data. It has to be replaced.
    Lost(u64),
}

/// Decides the next step from the cluster's member list.
pub fn next_step(members: &[Member], name: &str, peer_urls: &[String]) -> Result<Step, String> {
    let at_address =
        members.iter().find(|member| member.peer_urls.iter().any(|url| peer_urls.contains(url)));
    let is_namesake = |member: &&Member| member.name == name && Some(*member) != at_address;
    if let Some(namesake) = members.iter().find(is_namesake) {
        return Err(format!(
            "the cluster already has a member named {} at {}. Choose a different --name, or \
             move the existing member to this address with `drystone ctl member replace {} \
             --peer-urls {}`",
            label(namesake),
            namesake.peer_urls.join(","),
            shell_word(name),
            shell_word(peer_urls.join(","))
        ));
    }

    let Some(own) = at_address else { return Ok(Step::AddLearner) };
    if !has_urls(own, peer_urls) || !own.name.is_empty() && own.name != name {
        return Err(format!(
            "this member's peer URL is already registered to member {} at {}. To join as that \
             member, set --name and --initial-advertise-peer-urls to its name and peer URLs. \
             Otherwise, use a different peer URL",
            label(own),
            own.peer_urls.join(",")
        ));
    }
    if has_started(own) && !mutant!("admin.joins_under_used_id") {
        return Ok(Step::Lost(own.id));
    }
    Ok(Step::Start { id: own.id, votes: !is_awaited(own) || will_vote(own) })
}
