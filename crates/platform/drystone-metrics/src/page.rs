//! The metrics page for operators, generated from the table.

use crate::{Bounds, Family, Here, Section, TABLE};
use std::fmt::Write as _;

const HEAD: &str = "\
# Metrics

Each member serves metrics in the Prometheus text format at `/metrics`, on its client URLs and on
its `--listen-metrics-urls`. `deploy/monitoring` contains alerts and a dashboard.

Metrics that start with `etcd_`, `grpc_`, `os_`, `process_`, `promhttp_` or `go_` have the same
names, types, labels and buckets as in etcd 3.7. They also have the same meaning, unless the
description says otherwise. Drystone-specific metrics start with `drystone_`.

<!-- Generated from crates/platform/drystone-metrics/src/table. Run `UPDATE=1 cargo test -p drystone-metrics` to update. -->

## How to read the tables

- Metrics without labels are exported from startup. A labeled series appears when it is first used.
- The gRPC series for the KV, Watch, Lease, Cluster, Auth, Maintenance and health services are an
  exception: every method and status code is exported from startup, with the value 0. The series for
  Lock and Election appear on first use, as in etcd.
- Metrics marked *Idle* never change, and their description says why. They exist because dashboards query them.
- The bucket notation `a × 2, n` means `n` buckets. The first upper bound is `a`, and each
  following bound is twice the previous bound.
- If a metric's label values come from external input (members, client versions or errors), the
  metric is limited to 128 series. Additional values are counted under `other`. etcd has no such limit.
- Values that reflect the server's current state are sampled at each scrape.

Drystone has no Go runtime, but it exports etcd's `go_` metrics because dashboards query them. Each
`go_` metric reports the closest equivalent. If there is no equivalent, as for the garbage collector,
the metric is *idle* at 0. Of the metrics that `--metrics=extensive` adds in etcd, Drystone exports
only `grpc_server_handling_seconds`.
";

/// `docs/reference/metrics.md`.
#[must_use]
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    for section in TABLE {
        let Some(first) = section.first() else { continue };
        let _ = write!(page, "\n## {}\n\n", title(first.section));
        page.push_str("| Name | Type | Labels | Buckets | Description |\n|---|---|---|---|---|\n");
        for family in *section {
            row(&mut page, family);
        }
    }
    page
}

fn title(section: Section) -> &'static str {
    match section {
        Section::Server => "Member and consensus",
        Section::Disk => "WAL, store and snapshots",
        Section::Store => "Keys, watchers and leases",
        Section::Network => "Peer and client traffic",
        Section::Grpc => "gRPC requests",
        Section::Process => "Process",
        Section::Legacy => "Legacy etcd metrics",
        Section::Own => "Drystone-specific metrics",
    }
}

fn row(page: &mut String, family: &Family) {
    let labels: Vec<String> = family.labels.iter().map(|label| format!("`{label}`")).collect();
    let buckets = match family.bounds {
        Bounds::None => String::new(),
        Bounds::Exponential { start, factor, count } => format!("{start} × {factor}, {count}"),
        Bounds::Listed(bounds) => {
            bounds.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        }
    };
    let here = match family.here {
        Here::Same => String::new(),
        Here::Nearest(what) => format!(" In Drystone: {what}."),
        Here::Idle(why) => format!(" *Idle*: {why}."),
    };
    let name = family.name;
    let kind = family.kind.type_name();
    let help = family.help;
    let labels = labels.join(", ");
    let _ = writeln!(page, "| `{name}` | {kind} | {labels} | {buckets} | {help}{here} |");
}
