//! The results as a table, and what is wrong with them.

use super::Config;
use super::attacker::Seen;
use crate::report::mib;
use std::fmt;
use std::time::Duration;

/// The measurements of one attack.
#[derive(Default)]
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) connections: usize,
    pub(super) requests: usize,
    /// The p50 and p99 without the attack, and with it.
    pub(super) baseline: [Option<Duration>; 2],
    pub(super) attacked: [Option<Duration>; 2],
    pub(super) failed: Vec<String>,
    /// The attacker's counters of the last period.
    pub(super) seen: Seen,
    /// Resident bytes before it, their peak during it, and the limit.
    pub(super) before: u64,
    pub(super) peak: u64,
    pub(super) bound: u64,
    pub(super) counted: String,
    /// The share of a processor that the attacker used in the last period.
    pub(super) share: f64,
}

impl Row {
    /// The p99 under attack over the baseline's; `None` when either is missing.
    fn ratio(&self) -> Option<f64> {
        let baseline = self.baseline[1]?;
        let attacked = self.attacked[1]?;
        Some(attacked.as_secs_f64() / baseline.as_secs_f64())
    }

    pub(super) fn faults(&self, config: &Config) -> Vec<String> {
        let Row { name, peak, bound, failed, .. } = self;
        let mut faults = Vec::new();
        if let Some(first) = failed.first() {
            faults.push(format!("{name}: {} requests failed: {first}", failed.len()));
        }
        if peak > bound {
            faults.push(format!("{name}: {} resident, bound {}", mib(*peak), mib(*bound)));
        }
        if let Some(most) = config.ratio_max {
            match self.ratio() {
                Some(ratio) if ratio < most => {}
                Some(ratio) => {
                    faults.push(format!("{name}: p99 is {ratio:.2} times the baseline's"));
                }
                None => faults.push(format!("{name}: there is no p99")),
            }
        }
        faults
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row { name, connections, requests, seen, counted, share, .. } = self;
        let ([baseline50, baseline99], [p50, p99]) = (self.baseline.map(ms), self.attacked.map(ms));
        let ratio = self.ratio().map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.2}"));
        let [before, peak, bound] = [self.before, self.peak, self.bound].map(mib);
        let Seen { opened, refused, ended, goaways, sent, .. } = seen;
        write!(
            f,
            "| {name} | {connections} | {requests} | {baseline50} / {baseline99} | {p50} / {p99} | {ratio} \
             | {before} | {peak} | {bound} | {opened} / {refused} / {ended} / {goaways} \
             | {sent} | {busy:.0} % | {counted} |",
            sent = mib(*sent),
            busy = 100.0 * share,
        )
    }
}

fn ms(time: Option<Duration>) -> String {
    time.map_or_else(|| "-".to_owned(), |time| format!("{:.1}", time.as_secs_f64() * 1e3))
}

pub(super) fn heading(program: &str, config: &Config) -> String {
    let Config { rate, rounds, .. } = config;
    let seconds = config.seconds.as_secs_f64();
    format!(
        "{program}: {rate} requests a second; {rounds} times {seconds} s of each attack\n\n\
         | attack | connections | requests | baseline p50 / p99, ms | p50 / p99, ms | ratio \
         | resident before | peak | bound | opened / not / ended / with GOAWAY | sent \
         | attacker's processor | ended by the server for |\n\
         |---|---|---|---|---|---|---|---|---|---|---|---|---|"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    fn reported(attacked: u64, peak: u64) -> Row {
        let time = |ms| Some(Duration::from_millis(ms));
        let attacked = [time(1), time(attacked)];
        Row { baseline: [time(1), time(10)], attacked, peak, bound: 2 << 20, ..Row::default() }
    }

    #[test]
    fn what_is_beyond_its_bound_is_a_fault() {
        let config = Config::parse_from(["siege"]);
        assert_eq!(reported(19, 2 << 20).faults(&config), Vec::<String>::new());
        assert_eq!(reported(20, 2 << 20).faults(&config).len(), 1);
        assert_eq!(reported(20, 3 << 20).faults(&config).len(), 2);
        let unheld = Config { ratio_max: None, ..config };
        assert_eq!(reported(20, 2 << 20).faults(&unheld).len(), 0);
        let failed = Row { failed: vec![String::new()], ..reported(10, 2 << 20) };
        assert_eq!(failed.faults(&unheld).len(), 1);
    }
}
