//! Is it healthy?

use super::{reverts, status};
use crate::health::Health;
use crate::parts::{count, facts, failure, live, notice, table};
use crate::visit::{Visit, link};
use crate::{charts, findings};
use drystone_admin::findings::{busiest_client, describe_backup, format_ms};
use drystone_admin::survey::{cluster_id, is_basic, last_contact_ms};
use drystone_go::format_bytes;
use drystone_inspect::{Member, Result};
use drystone_types::KeyRange;
use maud::{Html, html};

pub(super) const REFRESH_MS: u32 = 2_000;

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let Ok(cluster) = visit.inspector().cluster() else { return snapshot(visit).await };
    let content = match Health::of(cluster, visit.session.permissions()).await {
        Ok(health) => {
            let reverts_ms = reverts::recent_times_ms(visit, cluster_id(&health.survey)).await;
            content(visit, &health, &reverts_ms)
        }
        Err(error) => failure(&error),
    };
    Ok(live(visit, REFRESH_MS, content))
}

async fn snapshot(visit: &Visit) -> Result<Html> {
    let view = visit.inspector().now(b"").await?;
    let keys = view.count(KeyRange::all()).await?;
    let oldest = view.oldest_revision(b"").await?;
    Ok(html! {
        (notice("info", &format!("You are viewing {view}"), "The console is not connected to a cluster, so nothing can be changed."))
        (facts(&[("Keys", count(keys)), ("Revision", view.revision.to_string()), ("Oldest revision", oldest.to_string())]))
    })
}

fn content(visit: &Visit, health: &Health, reverts_ms: &[u64]) -> Html {
    visit.session.counters.lock().add(&health.metrics);
    status::keep(visit, health);
    let counters = visit.session.counters.lock();
    let is_restricted = health.permissions.is_restricted;
    let found = &findings::of(health);
    let titles = [
        "Name",
        "Role",
        "Version",
        "ID",
        "#Last contact",
        "#Lag in entries",
        "#In use",
        "#Database size",
        "#Quota used",
    ];
    html! {
        @for finding in found { (findings::show(health, finding)) }
        @if found.is_empty() { (notice("good", "The cluster is healthy", "All members are responding and following the leader. There are no alarms.")) }
        (summary(health))
        (table("Members", &titles, "", html! { @for member in &health.members { (row(health, member)) } }))
        (whose_sizes(health))
        @if let Some(client) = busiest_client(&health.survey) {
            p { "Busiest client: " @if is_restricted { (client) } @else { a href="load" { (client) } } }
        }
        @if let Some(recent) = &health.recent { (charts::of_recent(recent, reverts_ms)) }
        @else if health.metrics.is_empty() && is_restricted { p.muted { "On this cluster, charts require the root role." } }
        @else if health.metrics.is_empty() { p.muted { "Charts are unavailable because no member serves /metrics on its client URL." } }
        @else { (charts::of_counters(&counters)) }
    }
}

pub(super) fn whose_sizes(health: &Health) -> Html {
    html! { @if health.permissions.is_tenant { p.muted { "The sizes and the quota are your own, not those of the whole member." } } }
}

fn summary(health: &Health) -> Html {
    let kinds = Vec::from_iter(health.members.iter().filter_map(|it| health.is_drystone(it.id)));
    let drystones = kinds.iter().filter(|it| **it).count();
    let is_etcd = drystones == 0 && !kinds.is_empty();
    let is_mixed = (!is_basic(&health.survey)).then_some(health.survey.is_mixed);
    let migration = match is_mixed.or(health.metric("drystone_migration_open").map(|it| it > 0.0)) {
        Some(true) => format!("{drystones} of {} replaced", health.members.len()),
        Some(false) => "none".to_owned(),
        None => if is_etcd { "not started" } else { "unknown" }.to_owned(),
    };
    let revision = health.statuses().map(|(_, it)| it.revision()).max();
    facts(&[
        ("Leader", health.leader().map_or("–", |it| &it.name).to_owned()),
        ("Revision", revision.map_or("–".to_owned(), |it| it.to_string())),
        ("Keys", health.metric("etcd_debugging_mvcc_keys_total").map_or("–".to_owned(), count)),
        ("Continuous backup", if is_etcd { "off".into() } else { describe_backup(&health.survey) }),
        ("Migration", migration),
    ])
}

pub(super) fn role(health: &Health, member: &Member) -> Html {
    html! {
        @if health.is_down(member) { span.tag.bad { "down" } }
        @else if health.leader().is_some_and(|leader| leader.id == member.id) { span.tag.good { "leader" } }
        @else if member.reached.is_err() { span.tag { "no status" } }
        @else if member.is_learner { span.tag { "learner" } }
        @else { span.tag { "follower" } }
    }
}

pub(super) fn program(health: &Health, member: &Member) -> Html {
    html! {
        @match (health.is_drystone(member.id), &member.reached) {
            (Some(true), _) => { "Drystone " (health.detailed_report(member.id).map_or("", |it| &it.version)) }
            (kind, Ok(reached)) => { @if kind.is_some() { "etcd " } (reached.status.version) }
            _ => {}
        }
    }
}

fn row(health: &Health, member: &Member) -> Html {
    let status = member.reached.as_ref().ok().map(|reached| &reached.status);
    html! {
        tr {
            td { a href=(link("member", &[("id", &format!("{:x}", member.id))])) { strong { (member.name) } } }
            td { (role(health, member)) }
            td.short { (program(health, member)) }
            td.short { code { (format!("{:x}", member.id)) } }
            td.number { @if let Some(ms) = last_contact_ms(&health.survey, member.id) { (format_ms(ms)) " ago" } }
            @if let Some(status) = status {
                td.number { (count(health.lag(status))) }
                @for bytes in [status.db_size_in_use, status.db_size] { td.number { (format_bytes(bytes.unsigned_abs())) } }
                td.number { @if let Some(share) = health.quota_share(member.id, status) { (format!("{:.1} %", 100.0 * share)) } }
            } @else { td colspan="4" {} }
        }
    }
}
