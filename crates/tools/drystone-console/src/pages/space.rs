//! What fills it?

use crate::parts::{count, crumbs, facts, key, staleness, table};
use crate::visit::{Visit, key_link, prefix_link};
use drystone_api::drystonepb::QuotaUse;
use drystone_go::format_bytes;
use drystone_inspect::tenancy::Tenancy;
use drystone_inspect::text::escape;
use drystone_inspect::{Result, Space, Usage};
use maud::{Html, html};
use std::cmp::Reverse;
use std::collections::BTreeMap;

const TILES_MAX: usize = 40;
const KEYS_MAX: usize = 10;
const QUOTAS_MAX: usize = 20;
/// The usual width of the treemap over its height.
const ASPECT: f64 = 2.5;

/// A prefix or a key, with the page that shows it.
type Part<'a> = (&'static str, &'a Space);

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let selection = visit.selection()?;
    let view = visit.inspector().now(selection.prefix()).await?;
    let usage = view.usage(selection).await?;
    let total = &usage.total;
    let parts = parts(&usage);
    // Only root of a Drystone can read them, and the read needs a quorum.
    let tenancy = match view.cluster() {
        Some(cluster) if !view.may_be_stale => cluster.tenancy().await.unwrap_or_default(),
        _ => Tenancy::default(),
    };
    let keys = |list: &[Space]| {
        html! {
            @for space in list.iter().take(KEYS_MAX) {
                tr { td.wide { (key("key", &space.name, total.name.len())) } (sizes(space)) }
            }
        }
    };
    let rows = html! {
        @for (page, space) in &parts {
            tr { td.wide { (key(page, &space.name, total.name.len())) } td.number { (count(space.keys)) } (sizes(space)) }
        }
    };
    let titles = ["Key", "#Live", "#History", "#Versions"];
    Ok(html! {
        (staleness(&view))
        .bar { (crumbs("space", &total.name)) a.button href=(prefix_link("keys", &total.name)) { "Keys" } }
        (facts(&[
            ("Keys", count(total.keys)),
            ("Live", format_bytes(total.live_bytes)),
            ("History (freed by compaction)", format_bytes(total.history_bytes)),
            ("Versions", count(total.versions)),
        ]))
        (quotas(&tenancy, &total.name))
        @if total.versions > 0 { (treemap(total, &parts)) }
        (table("Largest prefixes and keys", &["Name", "#Keys", "#Live", "#History", "#Versions"], "No keys have this prefix.", rows))
        .columns {
            (table("Largest keys", &titles, "There are no keys.", keys(&usage.largest_keys)))
            (table("Most rewritten keys", &titles, "No key has more than one version.", keys(&usage.most_rewritten_keys)))
        }
    })
}

/// The fullest quotas of the keys with a prefix.
fn quotas(tenancy: &Tenancy, prefix: &[u8]) -> Html {
    let tenants =
        BTreeMap::from_iter(tenancy.0.tenants.iter().map(|it| (it.prefix.as_bytes(), it)));
    let overlaps = |it: &&QuotaUse| it.prefix.starts_with(prefix) || prefix.starts_with(&it.prefix);
    let percent =
        |it: &QuotaUse| u128::from(it.live_bytes) * 100 / u128::from(it.quota_bytes.max(1));
    let mut uses = Vec::from_iter(tenancy.0.uses.iter().filter(overlaps));
    uses.sort_by_key(|it| Reverse(percent(it)));
    let rows = html! {
        @for used in uses.iter().take(QUOTAS_MAX) {
            @let tenant = tenants.get(&used.prefix[..]);
            tr {
                td.wide { (key("space", &used.prefix, 0)) }
                td { (tenant.map_or("", |it| &it.name)) }
                td { (tenant.map_or("", |it| tenancy.status(it))) }
                @for bytes in [used.live_bytes, used.used_bytes.saturating_sub(used.live_bytes), used.quota_bytes] {
                    td.number { (format_bytes(bytes)) }
                }
                td.number { (percent(used)) " %" }
            }
        }
    };
    let title = match uses.len() {
        ..=QUOTAS_MAX => "Quotas and tenants".to_owned(),
        all => format!("The {QUOTAS_MAX} fullest of {all} quotas and tenants"),
    };
    let titles = ["Prefix", "Tenant", "State", "#Live", "#History", "#Quota", "#Quota used (live)"];
    html! { @if !uses.is_empty() { (table(&title, &titles, "", rows)) } }
}

fn sizes(space: &Space) -> Html {
    html! { @for text in [format_bytes(space.live_bytes), format_bytes(space.history_bytes), count(space.versions)] { td.number { (text) } } }
}

/// The largest parts, which do not overlap. A prefix with most of the bytes is replaced by its own parts.
fn parts(usage: &Usage) -> Vec<Part<'_>> {
    let keys = usage
        .largest_keys
        .iter()
        .chain(usage.most_rewritten_keys.iter().filter(|it| !usage.largest_keys.contains(it)));
    let is_below = |space: &Space, prefix: &Space| space.name.starts_with(&prefix.name);
    // A prefix with many small children would mostly vanish among "all others".
    let is_split = |prefix: &Space| {
        let is_child = |it: &&Space| {
            let rest = it.name.strip_prefix(&prefix.name[..]).unwrap_or_default();
            rest.iter().filter(|byte| **byte == b'/').count() == 1
        };
        let children = usage.prefixes.iter().filter(is_child).take(TILES_MAX / 2);
        prefix.bytes() > usage.total.bytes() / 2
            && children.map(Space::bytes).sum::<u64>() > prefix.bytes() / 4 * 3
    };
    let prefixes = usage.prefixes.iter().filter(|it| !is_split(it)).map(|it| ("space", it));
    let mut all: Vec<Part<'_>> = prefixes.chain(keys.map(|it| ("key", it))).collect();
    // The sort is stable, so a prefix stays before all that it contains.
    all.sort_by_key(|(_, space)| Reverse(space.bytes()));
    all.into_iter().fold(Vec::new(), |mut parts: Vec<Part<'_>>, part| {
        if parts.len() < TILES_MAX
            && !parts.iter().any(|(page, prefix)| *page == "space" && is_below(part.1, prefix))
        {
            parts.push(part);
        }
        parts
    })
}

fn treemap(total: &Space, parts: &[Part<'_>]) -> Html {
    let mut sizes: Vec<u64> = parts.iter().map(|(_, space)| space.bytes()).collect();
    sizes.extend(total.bytes().checked_sub(sizes.iter().sum()).filter(|rest| *rest > 0));
    let percent = |number: f64| format!("{number:.3}%");
    let tile = |[x, y, width, height]: [f64; 4], name: &str, bytes: u64, history_bytes: u64| {
        html! {
            svg x=(percent(x)) y=(percent(y)) width=(percent(width)) height=(percent(height)) {
                title { (name) ": " (format_bytes(bytes)) }
                rect width="100%" height="100%" {}
                rect.history y=(percent(100.0 - 100.0 * history_bytes as f64 / bytes as f64)) width="100%" height="100%" {}
                @if width > 6.0 && height > 12.0 {
                    text x="10" y="22" { (last_names(name, width)) }
                    text.size x="10" y="40" { (format_bytes(bytes)) }
                }
                rect.frame width="100%" height="100%" {}
            }
        }
    };
    html! {
        section.card {
            .bar.top { h2 { "Bytes by prefix" } p.legend { span { "live" } span.history { "history" } } }
            // The table below has the same links for the keyboard and for screen readers.
            svg.treemap aria-hidden="true" {
                @for (at, area) in areas(&sizes, [0.0, 0.0, 100.0, 100.0]).into_iter().enumerate() {
                    @if let Some((page, space)) = parts.get(at) {
                        a tabindex="-1" href=(if *page == "key" { key_link(page, &space.name) } else { prefix_link(page, &space.name) }) {
                            (tile(area, &escape(&space.name), sizes[at], space.history_bytes))
                        }
                    } @else { (tile(area, "all others", sizes[at], 0)) }
                }
            }
        }
    }
}

/// The longest end of a name that fits a tile, and at least its last part.
fn last_names(name: &str, width: f64) -> &str {
    let starts = name.trim_end_matches('/').match_indices('/').map(|(at, _)| at + 1);
    starts.fold(name, |end, start| if end.len() as f64 > width { &name[start..] } else { end })
}

/// Divides a rectangle in proportion to the sizes, by halves across its longer side.
fn areas(sizes: &[u64], area @ [x, y, width, height]: [f64; 4]) -> Vec<[f64; 4]> {
    let sum = |sizes: &[u64]| sizes.iter().sum::<u64>();
    let halves = (1..sizes.len()).map(|at| sizes.split_at(at));
    let Some((first, second)) = halves.min_by_key(|(a, b)| sum(a).abs_diff(sum(b))) else {
        return vec![area; sizes.len()];
    };
    let share = sum(first) as f64 / sum(sizes) as f64;
    let (a, b) = match width * ASPECT > height {
        true => {
            ([x, y, width * share, height], [x + width * share, y, width * (1.0 - share), height])
        }
        false => {
            ([x, y, width, height * share], [x, y + height * share, width, height * (1.0 - share)])
        }
    };
    [areas(first, a), areas(second, b)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_prefix_is_split_only_if_its_parts_would_be_visible() {
        let largest = |namespaces: u64| {
            let space = |name: String, live_bytes| Space {
                name: name.into(),
                live_bytes,
                ..Space::default()
            };
            let mut prefixes = vec![space("/pods/".into(), 900)];
            prefixes
                .extend((0..namespaces).map(|n| space(format!("/pods/{n}/"), 900 / namespaces)));
            let usage = Usage { total: space(String::new(), 1_000), prefixes, ..Usage::default() };
            escape(&parts(&usage)[0].1.name)
        };
        assert_eq!(largest(3), "/pods/0/");
        assert_eq!(largest(300), "/pods/");
    }
}
