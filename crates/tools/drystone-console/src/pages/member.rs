//! One member.

use super::load::slow_calls;
use super::overview::{REFRESH_MS, program, role, whose_sizes};
use crate::health::{ANSWER_MAX, Health};
use crate::parts::{count, facts, live_through_outage};
use crate::visit::Visit;
use crate::{charts, findings};
use drystone_go::format_bytes;
use drystone_inspect::{Error, Member, Reached, Recent, Result};
use maud::{Html, html};

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    live_through_outage(visit, REFRESH_MS, content(visit).await)
}

async fn content(visit: &Visit) -> Result<Html> {
    let health = Health::of(visit.inspector().cluster()?, visit.session.permissions()).await?;
    let is_wanted =
        |it: &&Member| format!("{:x}", it.id) == visit.text("id") || it.name == visit.text("name");
    let member = health.members.iter().find(is_wanted);
    let member =
        member.ok_or_else(|| Error::Invalid("this member does not exist in the cluster".into()))?;
    let recent = Recent::of(std::slice::from_ref(member)).await.ok();
    let offset_ms = tokio::time::timeout(ANSWER_MAX, member.clock_offset_ms()).await.ok().flatten();
    let own = findings::of(&health).into_iter().filter(|it| it.member == Some(member.id));
    Ok(html! {
        p { strong { (member.name) } " " (role(&health, member)) " " (program(&health, member)) " " code.muted { (format!("{:x}", member.id)) } }
        @for finding in own { (findings::show(&health, &finding)) }
        @if let Ok(reached) = &member.reached { (figures(&health, member.id, reached, offset_ms)) (whose_sizes(&health)) }
        @if let Some(recent) = &recent { (charts::of_recent(recent, &[])) (slow_calls(recent)) }
    })
}

fn figures(health: &Health, id: u64, reached: &Reached, clock_offset_ms: Option<i64>) -> Html {
    let Reached { client, status, .. } = reached;
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
    let metric = |name| health.metrics.get(&id)?.value(name, &[]);
    #[expect(clippy::cast_possible_truncation, reason = "the metric counts whole bytes")]
    let memory = metric("process_resident_memory_bytes").map(|bytes| format_bytes(bytes as u64));
    html! {
        (facts(&[
            ("Endpoint", or_dash(client.config().endpoints.first().map(|it| it.as_str().to_owned()))),
            ("Leader priority", or_dash(metric("drystone_leader_priority").map(count))),
            ("Term", status.raft_term.to_string()),
            ("Applied index", status.raft_applied_index.to_string()),
            ("Lag in entries", count(health.lag(status))),
            ("Revision", status.revision().to_string()),
        ]))
        (facts(&[
            ("In use", format_bytes(status.db_size_in_use.unsigned_abs())),
            ("Database size", format_bytes(status.db_size.unsigned_abs())),
            ("Quota used", or_dash(health.quota_share(id, status).map(|share| format!("{:.1} %", 100.0 * share)))),
            ("Memory", or_dash(memory)),
            ("Watchers", or_dash(metric("etcd_debugging_mvcc_watcher_total").map(count))),
            ("Clock offset from console", or_dash(clock_offset_ms.map(|ms| format!("{ms:+} ms")))),
        ]))
    }
}
