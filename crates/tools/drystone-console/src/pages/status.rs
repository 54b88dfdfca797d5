//! The top of every page: which cluster this is, and how it is. No page waits for it.

use crate::findings::{self, tone};
use crate::health::Health;
use crate::visit::Visit;
use drystone_admin::findings::{Check, Severity};
use drystone_admin::survey::cluster_id;
use maud::{Html, html};
use std::time::{Duration, Instant};

/// So long a page opens with the last status.
const SHOWN_MAX: Duration = Duration::from_secs(10);
/// So long several tabs get the same.
const REUSED_MAX: Duration = Duration::from_secs(2);

fn kept(visit: &Visit, age_max: Duration) -> Option<Html> {
    let status = visit.session.status.lock();
    status.as_ref().filter(|(made, _)| made.elapsed() < age_max).map(|(_, content)| content.clone())
}

pub(crate) fn part(visit: &Visit) -> Html {
    if visit.client().is_err() {
        return html! { p.status { strong { (name(visit, 0)) } span.tag { "snapshot" } } };
    }
    html! { p #status.status { (kept(visit, SHOWN_MAX).unwrap_or_else(|| html! { strong { (name(visit, 0)) } })) } }
}

pub(crate) async fn refresh(visit: &Visit) -> Html {
    if let Some(content) = kept(visit, REUSED_MAX) {
        return content;
    }
    match async { Health::of(visit.inspector().cluster()?, visit.session.permissions()).await }
        .await
    {
        Ok(health) => keep(visit, &health),
        Err(error) => {
            html! { strong { (name(visit, 0)) } a.tag.bad href="./" title=(error) { "no status" } }
        }
    }
}

pub(super) fn keep(visit: &Visit, health: &Health) -> Html {
    let found = findings::of(health);
    let (tone, words) = match found.iter().filter(|it| it.severity > Severity::Notice).count() {
        0 if found.iter().any(|it| it.check == Check::StatusUnknown) => {
            ("info", "health partly unknown".to_owned())
        }
        0 => ("good", "healthy".to_owned()),
        1 => (tone(found[0].severity), "1 problem".to_owned()),
        problems => (tone(found[0].severity), format!("{problems} problems")),
    };
    let content = html! {
        strong { (name(visit, cluster_id(&health.survey))) }
        a.tag.(tone) href="./" { (words) }
        @match findings::failures_tolerated(health) {
            Some(0) => span.muted { "tolerates no failures" },
            Some(1) => span.muted { "tolerates 1 failure" },
            Some(left) => span.muted { "tolerates " (left) " failures" },
            None => {}
        }
    };
    *visit.session.status.lock() = Some((Instant::now(), content.clone()));
    content
}

/// An ID of 0 is unknown.
fn name(visit: &Visit, id: u64) -> String {
    let name = &visit.settings.cluster_name;
    if name.is_empty() && id != 0 { format!("Cluster {id:x}") } else { name.to_string() }
}
