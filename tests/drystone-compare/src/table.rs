//! The table that is printed.

use super::Measure;
use std::fmt;

/// A row, with the ratio of its costs that must not be exceeded and the one that is aimed at.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) name: &'static str,
    pub(super) unit: &'static str,
    pub(super) floor: f64,
    pub(super) goal: f64,
}

#[derive(Clone, Debug)]
struct Row {
    target: Target,
    /// The medians of all rounds.
    ours: Measure,
    theirs: Measure,
    /// The ratio in each round, ascending.
    ratios: Vec<f64>,
}

/// All rows with both measurements; [`fmt::Display`] prints markdown.
#[derive(Clone, Debug)]
pub(super) struct Table {
    ours: String,
    theirs: String,
    quick: bool,
    rows: Vec<Row>,
    /// Sentences below the table, for figures that have no floor.
    pub(super) notes: Vec<String>,
}

impl Table {
    pub(super) fn new(ours: String, theirs: String, quick: bool) -> Table {
        Table { ours, theirs, quick, rows: Vec::new(), notes: Vec::new() }
    }

    /// Adds a row, from our measurement and theirs in each round.
    pub(super) fn add(&mut self, target: Target, rounds: &[[Measure; 2]]) {
        let [ours, theirs] = [0, 1].map(|side| Measure::median(rounds.iter().map(|it| it[side])));
        let mut ratios = Vec::from_iter(rounds.iter().map(|[ours, theirs]| ratio(ours, theirs)));
        ratios.sort_by(f64::total_cmp);
        self.rows.push(Row { target, ours, theirs, ratios });
    }

    /// Describes the missed floors, higher latencies, and errors.
    pub(super) fn missed(&self) -> Vec<String> {
        let mut missed = Vec::new();
        for Row { target: Target { name, floor, .. }, ours, theirs, .. } in &self.rows {
            let ratio = ratio(ours, theirs);
            let faults = [
                (ratio > *floor, format!("{ratio:.3}, not {floor}")),
                (ours.p50_us > theirs.p50_us, "higher p50".to_owned()),
                (ours.p99_us > theirs.p99_us, "higher p99".to_owned()),
                (ours.errors > 0.0, format!("{} errors", ours.errors)),
            ];
            missed
                .extend(faults.iter().filter(|it| it.0).map(|(_, what)| format!("{name}: {what}")));
        }
        missed
    }
}

fn ratio(ours: &Measure, theirs: &Measure) -> f64 {
    if theirs.cost > 0.0 { ours.cost / theirs.cost } else { f64::INFINITY }
}

/// Two figures with about three significant digits; nothing if they were not measured.
fn both(ours: f64, theirs: f64) -> String {
    let [one, other] = [ours, theirs].map(|figure| match figure {
        ..10.0 => format!("{figure:.2}"),
        ..100.0 => format!("{figure:.1}"),
        _ => format!("{figure:.0}"),
    });
    if ours + theirs > 0.0 { format!("{one} / {other}") } else { String::new() }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} and {}, each figure ours / theirs.", self.ours, self.theirs)?;
        writeln!(f, "Rows with \"against\" compare two runs of ours.")?;
        if self.quick {
            writeln!(f, "A quick look with small counts: no measurement.")?;
        }
        writeln!(
            f,
            "\n| workload | ops/s | p50 ms | p99 ms | cost | ratio | floor | goal | reached |"
        )?;
        writeln!(f, "|---|---|---|---|---|---|---|---|---|")?;
        for Row { target: Target { name, unit, floor, goal }, ours, theirs, ratios } in &self.rows {
            let ratio = ratio(ours, theirs);
            let reached = match () {
                () if ratio <= *goal => "goal",
                () if ratio <= *floor => "floor",
                () => "no",
            };
            let range = match ratios[..] {
                [lowest, .., highest] => format!(" ({lowest:.3} to {highest:.3})"),
                _ => String::new(),
            };
            writeln!(
                f,
                "| {name} | {} | {} | {} | {} {unit} | **{ratio:.3}**{range} | {floor} | {goal} | {reached} |",
                both(ours.per_second, theirs.per_second),
                both(ours.p50_us / 1e3, theirs.p50_us / 1e3),
                both(ours.p99_us / 1e3, theirs.p99_us / 1e3),
                both(ours.cost, theirs.cost),
            )?;
        }
        for note in &self.notes {
            writeln!(f, "\n{note}")?;
        }
        let missed = self.missed();
        if !missed.is_empty() {
            writeln!(f, "\nMissed: {}.", missed.join("; "))?;
        }
        Ok(())
    }
}
