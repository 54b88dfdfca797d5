//! The tenants, with their quotas and limits.

use crate::parts::{count, facts, key, notice, table};
use crate::visit::{Visit, link, prefix_link};
use drystone_admin::findings::nearly_used_quota;
use drystone_api::drystonepb::Tenant;
use drystone_go::format_bytes;
use drystone_inspect::tenancy::Tenancy;
use drystone_inspect::{Error, Result};
use maud::{Html, html};

const ROWS_MAX: usize = 100;

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let tenancy = match visit.inspector().cluster()?.tenancy().await {
        Err(Error::Invalid(_)) if visit.session.permissions().is_restricted => {
            return Err(Error::NeedsRoot);
        }
        tenancy => tenancy?,
    };
    let start = visit.number::<usize>("start")?.unwrap_or(0);
    let mut tenants = Vec::from_iter(&tenancy.0.tenants);
    tenants.sort_by(|a, b| {
        fullness(&tenancy, b).total_cmp(&fullness(&tenancy, a)).then(a.name.cmp(&b.name))
    });

    let uses = || tenants.iter().map(|tenant| tenancy.use_of(tenant.prefix.as_bytes()));
    let quotas = uses().fold(0, |sum, it| it.quota_bytes.saturating_add(sum));
    let rows = html! { @for tenant in tenants.iter().skip(start).take(ROWS_MAX) { (row(&tenancy, tenant)) } };
    let titles = ["Tenant", "State", "#Live", "#History", "#Quota", "Limits", "#Show"];
    Ok(html! {
        @if let Some(reason) = tenancy.overcommitted() { (notice("warn", "The cluster's quota is overcommitted", &reason)) }
        (facts(&[
            ("Tenants", count(tenants.len())),
            ("Live data", format_bytes(uses().map(|it| it.live_bytes).sum())),
            ("Total quota", format_bytes(quotas)),
        ]))
        (table("Tenants by quota usage", &titles, "There are no tenants. Add one with drystone ctl tenant add.", rows))
        @if let Some(next) = start.checked_add(ROWS_MAX).filter(|next| *next < tenants.len()) {
            .actions { a.button rel="next" href=(visit.with(&[("start", &next.to_string())])) { "Next tenants" } }
        }
    })
}

fn fullness(tenancy: &Tenancy, tenant: &Tenant) -> f64 {
    let used = tenancy.use_of(tenant.prefix.as_bytes());
    used.live_bytes as f64 / used.quota_bytes.max(1) as f64
}

fn row(tenancy: &Tenancy, tenant: &Tenant) -> Html {
    let prefix = tenant.prefix.as_bytes();
    let used = tenancy.use_of(prefix);
    let state = tenancy.status(tenant);
    // Below that, the cluster makes room for a write by compacting the tenant's history.
    let is_full = nearly_used_quota(used.live_bytes, used.quota_bytes).is_some();
    let sizes = [
        ("live", used.live_bytes),
        ("history", used.used_bytes.saturating_sub(used.live_bytes)),
        ("quota", used.quota_bytes),
    ];
    html! {
        tr.stacked {
            td.wide {
                p { strong.key { (tenant.name) } }
                p { (key("keys", prefix, 0)) }
                progress value=(fullness(tenancy, tenant)) aria-label="quota used by live data" {}
            }
            td.short {
                span.tag.(if state == "active" && !is_full { "good" } else { "warn" }) { (state) }
                @if is_full { " " span.tag.bad { "over 90% full" } }
            }
            @for (name, bytes) in sizes { td.number data-name=(name) { (format_bytes(bytes)) } }
            td.short.muted {
                p { (count(tenant.max_leases)) " leases, " (count(tenant.max_watches)) " watches" }
                p { (count(tenant.max_write_rate)) " writes/s, " (format_bytes(tenant.max_read_rate.into())) "/s read" }
            }
            td.number {
                a.button href=(prefix_link("space", prefix)) { "Space" } " "
                a.button href=(prefix_link("deleted", prefix)) { "Deleted" } " "
                a.button href=(link("audit", &[("user", &tenant.name)])) { "Audit" }
            }
        }
    }
}
