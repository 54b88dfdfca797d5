//! `docs/use/compatibility.md`.

use crate::comparison::{Finding, Verdict};
use crate::fields::{self, Exercise};
use crate::random::{Config, KNOWN_DIFFERENCES, Outcome, Treatment};
use crate::rpcs::Presence;
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// Everything a page is made of.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Drystone's name and version.
    pub drystone: String,
    /// etcd's name and version.
    pub etcd: String,
    /// The command-line table: findings with one member, and with three.
    pub commands: Vec<(usize, Vec<Finding>)>,
    /// The table of the tools.
    pub tools: Vec<Finding>,
    /// The gRPC table.
    pub rows: Vec<Finding>,
    /// The JSON table.
    pub gateway: Vec<Finding>,
    /// Headers, trailers, endings and signals.
    pub raw: Vec<Finding>,
    /// The sequences.
    pub sequences: Vec<Finding>,
    /// The random stream.
    pub random: Option<(Config, Outcome)>,
    /// Which calls there are.
    pub rpcs: Vec<(String, Presence, Presence)>,
}

impl Report {
    /// Everything that is wrong, a text each.
    pub fn faults(&self) -> Vec<String> {
        let commands = self.commands.iter().flat_map(|(members, findings)| {
            findings.iter().map(move |finding| (format!("etcdctl, {members} member(s), "), finding))
        });
        let rest = self
            .tools
            .iter()
            .chain(&self.rows)
            .chain(&self.gateway)
            .chain(&self.raw)
            .chain(&self.sequences);
        let rest = rest.map(|finding| (String::new(), finding));
        let mut faults: Vec<String> = commands
            .chain(rest)
            .filter_map(|(place, finding)| match &finding.verdict {
                Verdict::Differs { what } => {
                    Some(format!("{place}{}: {}: {what}", finding.group, finding.name))
                }
                Verdict::Same | Verdict::Otherwise { .. } => None,
            })
            .collect();
        let random = self.random.as_ref().and_then(|(_, outcome)| outcome.difference.clone());
        faults.extend(random.map(|what| format!("random: {what}")));
        faults
    }

    /// The page, without anything that changes from run to run.
    pub fn page(&self) -> String {
        let mut page = String::new();
        self.head(&mut page);
        self.calls(&mut page);
        self.fields(&mut page);
        self.deviations(&mut page);
        self.command_table(&mut page);
        findings(&mut page, "Tools", &self.tools, TOOLS);
        findings(&mut page, "gRPC", &self.rows, GRPC);
        findings(&mut page, "JSON over HTTP", &self.gateway, JSON);
        self.raw(&mut page);
        findings(&mut page, "Requests that crash etcd", &self.sequences, SEQUENCES);
        self.random(&mut page);
        page
    }

    fn head(&self, page: &mut String) {
        let _ = writeln!(
            page,
            "# Compatibility\n\n\
             Written by `cargo run -p drystone-conformance -- --write docs/use/compatibility.md`; do \
             not edit.\n\nCompared: **Drystone {}** with **{}**. \
             The reference is etcd 3.7: where the installed etcd is older and answers otherwise, \
             the row gives the reason.\n",
            env!("CARGO_PKG_VERSION"),
            self.etcd
        );
        let count = |findings: &mut dyn Iterator<Item = &Finding>| {
            let mut counts = [0_usize; 3];
            for finding in findings {
                counts[match finding.verdict {
                    Verdict::Same => 0,
                    Verdict::Otherwise { .. } => 1,
                    Verdict::Differs { .. } => 2,
                }] += 1;
            }
            counts
        };
        page.push_str("| table | same | explained | wrong |\n|---|---|---|---|\n");
        let mut line = |name: String, [same, otherwise, wrong]: [usize; 3]| {
            let _ = writeln!(page, "| {name} | {same} | {otherwise} | {wrong} |");
        };
        for (members, table) in &self.commands {
            line(format!("etcdctl, {members} member(s)"), count(&mut table.iter()));
        }
        line("tools".into(), count(&mut self.tools.iter()));
        line("gRPC".into(), count(&mut self.rows.iter()));
        line("JSON over HTTP".into(), count(&mut self.gateway.iter()));
        line("bytes and signals".into(), count(&mut self.raw.iter()));
        line("sequences".into(), count(&mut self.sequences.iter()));
        page.push('\n');
    }

    fn calls(&self, page: &mut String) {
        if self.rpcs.is_empty() {
            return;
        }
        page.push_str(
            "## Calls\n\nEach was made once with an empty request; one that is not implemented \
             answers `UNIMPLEMENTED`.\n\n| call | Drystone | this etcd |\n|---|---|---|\n",
        );
        for (name, ours, theirs) in &self.rpcs {
            let text = |presence: &Presence| match presence {
                Presence::There => "yes",
                Presence::Absent => "**not implemented**",
                Presence::Silent => "no answer",
            };
            let _ = writeln!(page, "| `{name}` | {} | {} |", text(ours), text(theirs));
        }
        page.push('\n');
    }

    /// One row for the places at which a case has the same result.
    fn raw(&self, page: &mut String) {
        if self.raw.is_empty() {
            return;
        }
        let mut rows: Vec<(&Finding, Vec<&str>)> = Vec::new();
        for finding in &self.raw {
            let is_same =
                |first: &Finding| first.name == finding.name && first.verdict == finding.verdict;
            match rows.iter_mut().find(|(first, _)| is_same(first)) {
                Some((_, places)) => places.push(&finding.group),
                None => rows.push((finding, vec![&finding.group])),
            }
        }
        rows.sort_by_key(|(finding, _)| self.raw.iter().position(|it| it.name == finding.name));
        let _ = writeln!(
            page,
            "## Bytes and signals\n\n{RAW}\n| case | where | result |\n|---|---|---|"
        );
        for (finding, places) in rows {
            let result = match &finding.verdict {
                Verdict::Otherwise { reason } => reason.clone(),
                _ => cell(finding),
            };
            let _ = writeln!(page, "| {} | {} | {result} |", finding.name, places.join("; "));
        }
        page.push('\n');
    }

    /// The result of a case.
    fn result(&self, case: &str) -> &'static str {
        let verdict = |finding: &Finding| match &finding.verdict {
            Verdict::Same => "same",
            Verdict::Otherwise { .. } => "as 3.7",
            Verdict::Differs { .. } => "**differs**",
        };
        if case == "random" {
            return match &self.random {
                None => "not run",
                Some((_, outcome)) if outcome.difference.is_none() => "same",
                Some(_) => "**differs**",
            };
        }
        if case == "calls" {
            return "see Calls";
        }
        if let Some(story) = case.strip_prefix("etcdctl ") {
            let findings = self.commands.iter().flat_map(|(_, findings)| findings);
            return worst_of(findings.filter(|finding| finding.group == story).map(verdict));
        }
        if let Some(name) = case.strip_prefix("sequence ") {
            let found = self.sequences.iter().find(|finding| finding.name == name);
            return found.map_or("not run", |finding| match &finding.verdict {
                Verdict::Differs { .. } => "**differs**",
                Verdict::Same | Verdict::Otherwise { .. } => "survives",
            });
        }
        let (group, name) = case.split_once(": ").unwrap_or(("", case));
        let found = self.rows.iter().filter(|found| found.group == group && found.name == name);
        worst_of(found.map(verdict))
    }

    fn fields(&self, page: &mut String) {
        page.push_str(FIELDS);
        page.push_str("\n| call | field | exercised by | result |\n|---|---|---|---|\n");
        for Exercise { field, cases } in fields::exercises() {
            let results: BTreeSet<&str> = cases.iter().map(|case| self.result(case)).collect();
            let results: Vec<&str> = results.into_iter().collect();
            let call = field.call;
            let path = field.path;
            let _ = writeln!(
                page,
                "| `{call}` | `{path}` | {} | {} |",
                cases.join("; "),
                results.join(", ")
            );
        }
        page.push('\n');
    }

    fn deviations(&self, page: &mut String) {
        page.push_str("## Known deviations\n\n");
        let faults = self.faults();
        page.push_str(DEVIATIONS);
        if faults.is_empty() {
            page.push_str("\nThe tables show no other.\n\n");
        } else {
            page.push_str("\nFound by the tables, and wrong:\n\n");
        }
        for fault in faults {
            let _ = writeln!(page, "- {}", fault.replace('\n', "\n  "));
        }
        let absent = self.rpcs.iter().filter(|(_, ours, _)| *ours == Presence::Absent);
        let absent: Vec<String> = absent.map(|(name, ..)| format!("`{name}`")).collect();
        if !absent.is_empty() {
            let _ = writeln!(page, "Not implemented, so not compared: {}.\n", absent.join(", "));
        }
    }

    fn command_table(&self, page: &mut String) {
        page.push_str("## etcdctl\n\n");
        page.push_str(COMMANDS);
        page.push_str("\n| story | case |");
        for (members, _) in &self.commands {
            let _ = write!(page, " {members} member(s) |");
        }
        page.push_str("\n|---|---|");
        page.push_str(&"---|".repeat(self.commands.len()));
        page.push('\n');
        let Some((_, first)) = self.commands.first() else { return };
        for finding in first {
            let _ = write!(page, "| {} | {} |", finding.group, finding.name);
            for (_, table) in &self.commands {
                let same =
                    |other: &&Finding| other.group == finding.group && other.name == finding.name;
                let cell = table.iter().find(same).map_or("not run".into(), cell);
                let _ = write!(page, " {cell} |");
            }
            page.push('\n');
        }
        page.push('\n');
    }

    fn random(&self, page: &mut String) {
        page.push_str("## One random stream\n\n");
        page.push_str(RANDOM);
        if let Some((config, outcome)) = &self.random {
            let _ = match &outcome.difference {
                None => writeln!(
                    page,
                    "\nResult of {} operations from seed {}: all answers, {} hashes and {} \
                     events of {} watches equal, over {} compactions, up to revision {}.",
                    outcome.operations,
                    config.seed,
                    outcome.hashes,
                    outcome.watched.events,
                    outcome.watched.watches,
                    outcome.compactions,
                    outcome.revision
                ),
                Some(what) => writeln!(page, "\nResult: **different**: {what}"),
            };
        }
        page.push_str("\n| difference | treatment | against | reason |\n|---|---|---|---|\n");
        for known in KNOWN_DIFFERENCES {
            let treatment = match known.treatment {
                Treatment::Masked => "not compared",
                Treatment::Awaited => "repeated until both agree",
                Treatment::Alone => "only Drystone is checked",
                Treatment::KeptOut => "not in the stream",
            };
            let versions = match known.before {
                Some([major, minor, patch]) => format!("etcd before {major}.{minor}.{patch}"),
                None => "every etcd".to_owned(),
            };
            let what = known.what;
            let why = known.reason;
            let _ = writeln!(page, "| {what} | {treatment} | {versions} | {why} |");
        }
    }
}

const RANDOM: &str = "\
`cargo xtask conform --random --seed N` has Drystone and etcd do the same random requests in step: \
reads with every option, writes, deletions, nested transactions, leases, compactions, hashes, \
locks, elections, users, roles and permissions, watches of every kind, and wrong requests of every \
kind, made by root, by users with some permissions, and with invalid tokens. Answers are compared \
field by field, revisions and hashes included, and each watch's events with all that happened. \
Drystone is restarted now and then, which must not change any answer. Only what this table lists \
may differ:\n";

/// The worst of several verdicts.
fn worst_of(verdicts: impl Iterator<Item = &'static str>) -> &'static str {
    let worst = verdicts.max_by_key(|it| (*it == "**differs**", *it == "as 3.7"));
    worst.unwrap_or("not run")
}

const FIELDS: &str = "\
## Requests, field by field

Every field of every request, and the cases that exercise it: rows of the table below, commands of \
etcdctl, sequences, or the random stream. Results: *same* as this etcd; *as 3.7*, unlike this \
etcd, for the reason in the case's row; *survives*, where etcd may crash.
";
const DEVIATIONS: &str = "[differences.md](differences.md) lists the deliberate ones.\n";
const COMMANDS: &str = "\
etcd's `etcdctl` runs the same commands against both: output, errors and exit codes are compared \
line by line. Not compared, because servers choose them: ids, addresses, terms, log positions, \
sizes, versions and durations. The cases are text, in \
`tests/drystone-conformance/testdata/commands/`.\n";
const TOOLS: &str = "\
`drystone ctl` and etcd's `etcdctl` run the same commands, each on a Drystone member of its own: those \
of the table above, and every command with each of its flags in each format. `drystone utl` \
and `etcdutl` run on the same snapshot. Output, \
errors and exit codes are compared. The logs of etcd's tools are not, nor the spaces with which \
etcdctl pads short ids in `Member … added`. The table has no TLS connection, no DNS lookup and no \
full run of `check`. The additional cases are in \
`tests/drystone-conformance/testdata/tools/`.\n";
const GRPC: &str = "\
Calls whose answers are known from etcd 3.7.5. Drystone must answer exactly those; so must the \
installed etcd, unless the row gives a reason.\n";
const JSON: &str = "\
Requests under `/v3/`, each path's wrong methods, refusals and streams among them, whose answers \
are known from etcd 3.7.5. Drystone must answer the same bytes, except for numbers that change \
with time; so must the installed etcd, unless the row gives a reason. The shapes of refusals \
before etcd 3.6 are translated. The cases are text, in \
`tests/drystone-conformance/testdata/gateway/`.\n";
const RAW: &str = "\
What client libraries hide, and some clients depend on: the bytes and the order of gRPC's status, the \
other headers, how streams, connections and WebSockets end, and what a signal does. Each program is \
behind its own proxies.\n";
const SEQUENCES: &str = "\
Sequences of requests, on three Drystone members. Afterwards every member must be alive, all must \
answer the same and have equal hashes, and must still do so after each was stopped and started, \
and killed and started. The installed etcd runs as a separate process, which may crash.\n";

fn cell(finding: &Finding) -> String {
    match &finding.verdict {
        Verdict::Same => "same".into(),
        Verdict::Otherwise { reason } => format!("as 3.7: {reason}"),
        Verdict::Differs { .. } => "**differs**".into(),
    }
}

fn findings(page: &mut String, title: &str, findings: &[Finding], text: &str) {
    if findings.is_empty() {
        return;
    }
    let _ = writeln!(page, "## {title}\n\n{text}\n| group | row | result |\n|---|---|---|");
    for finding in findings {
        let cell = match (&finding.verdict, finding.group.as_str()) {
            (Verdict::Otherwise { reason }, "sequence") => format!("survives; {reason}"),
            (Verdict::Otherwise { reason }, _) if title == "Tools" => format!("differs: {reason}"),
            (Verdict::Same, "sequence") => "survives, as this etcd does".into(),
            _ => cell(finding),
        };
        let _ = writeln!(page, "| {} | {} | {cell} |", finding.group, finding.name);
    }
    page.push('\n');
}

#[cfg(test)]
mod tests;
