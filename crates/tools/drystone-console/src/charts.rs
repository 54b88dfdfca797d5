//! The data of the charts, which `charts.js` draws.

use crate::counters::{Counters, Means};
use drystone_inspect::{Mark, Moment, Recent};
use maud::{Html, html};
use serde_json::{Value, json};

/// A line of a chart: its label, and its value at a point.
type Line<P> = (&'static str, fn(&P) -> Option<f64>);

struct Chart<P: 'static> {
    title: &'static str,
    unit: &'static str,
    /// The newest value of the first stands beside the title.
    lines: &'static [Line<P>],
}

const OF_RECENT: [Chart<Moment>; 4] = [
    Chart {
        title: "Latency",
        unit: " ms",
        lines: &[("p99", |it| it.p99_ms), ("median", |it| it.p50_ms)],
    },
    Chart { title: "Requests", unit: "/s", lines: &[("requests", |it| Some(it.calls_per_second))] },
    Chart {
        title: "Failed requests",
        unit: "/s",
        lines: &[("failed", |it| Some(it.failures_per_second))],
    },
    Chart {
        title: "WAL sync",
        unit: " ms",
        lines: &[("p99 of the slowest member", |it| it.sync_p99_ms)],
    },
];

const OF_COUNTERS: [Chart<Means>; 3] = [
    Chart { title: "Latency", unit: " ms", lines: &[("mean", |it| Some(it.call_ms))] },
    Chart { title: "Requests", unit: "/s", lines: &[("requests", |it| Some(it.calls_per_second))] },
    Chart {
        title: "WAL sync",
        unit: " ms",
        lines: &[("mean of the slowest member", |it| Some(it.sync_ms))],
    },
];

/// The last hour as the members have kept it.
pub(crate) fn of_recent(recent: &Recent, reverts_ms: &[u64]) -> Html {
    let kind = |mark| if let Mark::Election(_) = mark { "election" } else { "compaction" };
    let marks = recent.marks.iter().map(|(time_ms, mark)| (*time_ms, kind(*mark)));
    let marks =
        json!(Vec::from_iter(marks.chain(reverts_ms.iter().map(|time_ms| (*time_ms, "revert")))));
    html! {
        .columns { @for chart in &OF_RECENT { (chart.render(&recent.moments, |it| it.time_ms, Some(&marks))) } }
        p.muted.legend {
            "Click a spike to see which clients and prefixes caused it. Drag across a chart to see what changed in that period."
            @for kind in ["election", "compaction", "revert"] { span.mark.(kind) { (kind) } }
        }
    }
}

pub(crate) fn of_counters(counters: &Counters) -> Html {
    let points = Vec::from_iter(counters.points.iter().copied());
    html! {
        .columns.narrow { @for chart in &OF_COUNTERS { (chart.render(&points, |it| it.time_ms, None)) } }
        p.muted.legend { "These charts start when you open the console. To see the last hour, the members must run Drystone and your user must have the root role." }
    }
}

impl<P> Chart<P> {
    /// There are `marks` if the members have recorded the points, and so know their load too.
    fn render(&self, points: &[P], time_ms: fn(&P) -> u64, marks: Option<&Value>) -> Html {
        let values = |(_, value): &Line<P>| {
            Vec::from_iter(points.iter().map(|point| {
                value(point).filter(|it| it.is_finite()).map(|it| (it * 1e3).round() / 1e3)
            }))
        };
        let newest = values(&self.lines[0]).pop().flatten();
        let data = json!({
            "unit": self.unit,
            "times": Vec::from_iter(points.iter().map(time_ms)),
            "labels": Vec::from_iter(self.lines.iter().map(|(label, _)| label)),
            "lines": Vec::from_iter(self.lines.iter().map(values)),
            "marks": marks.unwrap_or(&json!([])),
            "hasLoad": marks.is_some(),
        });
        html! {
            section.card.chart {
                .bar {
                    h2 { (self.title) }
                    @match newest {
                        Some(value) if value < 100.0 && self.unit == " ms" => strong { (format!("{value:.2}")) (self.unit) },
                        Some(value) => strong { (format!("{value:.0}")) (self.unit) },
                        None => strong { "–" },
                    }
                }
                .plot data-name=(self.title) data-chart=(data.to_string()) {}
            }
        }
    }
}
