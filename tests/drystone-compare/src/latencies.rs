//! Percentiles of the requests of several runs together.

use super::driver::Measure;
use anyhow::Context as _;
use serde_json::Value;
use std::collections::BTreeMap;

/// The latencies and errors of several runs together.
#[derive(Debug, Default)]
pub(super) struct Latencies {
    /// Requests by microseconds.
    buckets: BTreeMap<u64, u64>,
    /// The p50 and p99 of the runs without a histogram, from an older generator. Those of all
    /// requests are not higher.
    highest_us: [f64; 2],
    errors: f64,
}

impl Latencies {
    pub(super) fn add(&mut self, report: &Value) -> anyhow::Result<()> {
        let load = &report["load"];
        if let Some(buckets) = load.get("latency_buckets_us") {
            for (micros, count) in serde_json::from_value::<Vec<(u64, u64)>>(buckets.clone())? {
                *self.buckets.entry(micros).or_default() += count;
            }
        } else {
            for (highest, name) in self.highest_us.iter_mut().zip(["p50", "p99"]) {
                let micros = load["latency_us"][name].as_f64();
                *highest = highest.max(micros.with_context(|| format!("no {name} in the report"))?);
            }
        }
        self.errors += load["errors"].as_f64().context("no errors in the report")?;
        Ok(())
    }

    /// The p99 in milliseconds, as the figure that is compared.
    pub(super) fn p99(&self) -> Measure {
        Measure { errors: self.errors, ..Measure::of(self.p99_us() / 1e3) }
    }

    pub(super) fn p50_us(&self) -> f64 {
        self.percentile_us(50).unwrap_or(self.highest_us[0])
    }

    pub(super) fn p99_us(&self) -> f64 {
        self.percentile_us(99).unwrap_or(self.highest_us[1])
    }

    fn percentile_us(&self, percent: u64) -> Option<f64> {
        let slower = self.buckets.values().sum::<u64>() * (100 - percent) / 100;
        let mut seen = 0;
        let bucket = self.buckets.iter().rev().find(|(_, count)| {
            seen += **count;
            seen > slower
        });
        bucket.map(|(micros, _)| *micros as f64)
    }
}

/// The results of one load on two clusters.
#[derive(Debug, Default)]
pub(super) struct Turns {
    pub(super) measures: Vec<[Measure; 2]>,
    pub(super) latencies: [Latencies; 2],
}

impl Turns {
    /// The median turn, with the latencies of all turns: one turn has too few lists for a p99.
    pub(super) fn row(self) -> [Measure; 2] {
        let median = Measure::median_turn(self.measures);
        [0, 1].map(|side| {
            let all = &self.latencies[side];
            Measure { p50_us: all.p50_us(), p99_us: all.p99_us(), ..median[side] }
        })
    }
}
