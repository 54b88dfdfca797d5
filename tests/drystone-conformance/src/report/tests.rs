use super::*;

fn finding(name: &str, verdict: Verdict) -> Finding {
    Finding { group: "put".into(), name: name.into(), verdict }
}

fn report() -> Report {
    let differs = Verdict::Differs { what: "answers 1\nexpected 2".into() };
    let otherwise = Verdict::Otherwise { reason: "newer".into() };
    Report {
        drystone: "Drystone 1".into(),
        etcd: "etcd 2".into(),
        commands: vec![
            (1, vec![finding("a", Verdict::Same), finding("b", otherwise)]),
            (3, vec![finding("a", differs)]),
        ],
        rpcs: vec![("KV/Put".into(), Presence::Absent, Presence::There)],
        ..Report::default()
    }
}

#[test]
fn a_difference_is_a_fault_and_a_version_is_none() {
    let faults = report().faults();
    assert_eq!(faults, ["etcdctl, 3 members, put: a: answers 1\nexpected 2"]);
}

#[test]
fn the_page_counts_equal_cases_and_lists_the_others() {
    let mut report = report();
    report.rpcs.push(("KV/Range".into(), Presence::There, Presence::There));
    report.rows = vec![finding("unremarkable", Verdict::Same), finding("plain", Verdict::Same)];
    let page = report.page();
    for text in [
        "| etcdctl, 1 member | 1 | 1 | 0 |",
        "| etcdctl, 3 members | 0 | 0 | 1 |",
        "| **unexpected difference** | a (put, 3 members) |",
        "- etcdctl, 3 members, put: a: answers 1\n  expected 2\n",
        "| newer | b (put, 1 member) |",
        "| gRPC | 2 | 0 | 0 |",
        "Cases per group: `put` (2).\n\nNo case differs.\n",
        "RPCs per service: `KV` (2).",
        "both implement 1 of the 2 RPCs",
        "| `KV/Put` | **not implemented** | yes |",
    ] {
        assert!(page.contains(text), "{text}\n{page}");
    }
    assert!(!page.contains("unremarkable"), "{page}");
    assert!(!page.contains("| `KV/Range` | yes"), "{page}");
    assert_eq!(page, report.page());
}

#[test]
fn cases_that_share_a_reason_share_a_row() {
    let known = |group: &str, name: &str, reason: &str| Finding {
        group: group.into(),
        name: name.into(),
        verdict: Verdict::Otherwise { reason: reason.into() },
    };
    let findings = [
        known("peer", "b", "Newer. Drystone: `3`; etcd: `4`"),
        known("peer", "a", "Newer. Drystone: `1`; etcd: `2`"),
        known("client", "a", "Newer. Drystone: `1`; etcd: `2`"),
        known("sequence", "c", "etcd crashes"),
        finding("d", Verdict::Same),
    ];
    let mut page = String::new();
    differences(&mut page, &findings);
    assert_eq!(
        page,
        "| Difference | Cases |\n|---|---|\n\
         | Newer. Drystone: `1`; etcd: `2` | a (client; peer); b (peer) |\n\
         | etcd crashes | c |\n\n"
    );
}

#[test]
fn a_field_has_a_row_unless_all_of_its_cases_are_the_same() {
    let row = "| `KV/Range` | `serializable` |";
    let mut report = complete();
    report.random = Some((Config::default(), Outcome::default()));
    assert!(!report.page().contains(row));
    let case = report.commands[0].1.iter_mut().find(|it| it.group == "get").unwrap();
    case.verdict = Verdict::Otherwise { reason: "newer".into() };
    let line = format!("{row} etcdctl get; random requests | known difference, same |");
    assert!(report.page().contains(&line));
}

#[test]
fn every_known_difference_of_the_random_test_is_listed_with_its_reason() {
    let page = report().page();
    for known in KNOWN_DIFFERENCES {
        let is_listed = |line: &str| line.contains(known.what) && line.ends_with(known.reason);
        assert!(page.lines().any(is_listed), "{}", known.what);
    }
}

/// The report as it would be, had every table been run without a difference.
fn complete() -> Report {
    let same = |group: &str, name: &str| Finding {
        group: group.into(),
        name: name.into(),
        verdict: Verdict::Same,
    };
    let stories = crate::commands::stories().unwrap();
    let cases = |story: &crate::commands::Story| {
        let cases = story.cases.iter().map(|case| same(&story.name, &case.name));
        cases.collect::<Vec<_>>()
    };
    let rows = crate::rows::all().into_iter().map(|row| {
        let (group, name) = row.name.split_once(": ").unwrap_or(("", row.name));
        same(group, name)
    });
    let gateway = crate::gateway::stories().unwrap();
    let gateway = gateway.iter().flat_map(|story| {
        let group = format!("gateway, {}", story.name);
        story.cases.iter().map(move |case| same(&group, &case.name))
    });
    let sequences = crate::sequences::SEQUENCES.iter().map(|row| same("sequence", row.name));
    let rpcs =
        crate::rpcs::names().into_iter().map(|name| (name, Presence::There, Presence::There));
    let tools = tools::stories().unwrap();
    Report {
        commands: vec![(1, stories.iter().flat_map(cases).collect())],
        tools: tools.iter().flat_map(cases).collect(),
        rows: rows.collect(),
        gateway: gateway.collect(),
        sequences: sequences.collect(),
        rpcs: rpcs.collect(),
        ..Report::default()
    }
}

/// The lines that depend only on which cases there are, and not on what a run finds.
fn structure(page: &str) -> BTreeSet<String> {
    let (page, workloads) = page.split_once("\n## Client workloads\n").unwrap();
    let (suites, random) = page.split_once("\n## Random requests\n").unwrap();
    let starts = ["#", "RPCs per service: ", "Fields per service: ", "Cases per group: "];
    let mut lines = BTreeSet::new();
    for line in suites.lines() {
        if starts.iter().any(|start| line.starts_with(*start)) {
            lines.insert(line.to_owned());
        } else if let Some(rest) = line.strip_prefix("Drystone and etcd both survive ") {
            lines.insert(rest.split_once(" of the ").unwrap().1.to_owned());
        }
    }
    lines.extend(random.lines().filter(|line| line.starts_with(['#', '-'])).map(str::to_owned));
    // A workload is either a row of the table or an item of a list.
    for line in workloads.lines() {
        if let Some(rest) = line.strip_prefix("| `").or_else(|| line.strip_prefix("- `")) {
            let (name, rest) = rest.split_once("` ").unwrap();
            let text = rest.trim_start_matches("| ").split(" | ").next().unwrap();
            lines.insert(format!("{name} {text}"));
        }
    }
    lines
}

/// The page in the docs, without the section whose cases only a run can name.
fn written() -> String {
    let page = include_str!("../../../../docs/reference/compatibility.md");
    let (before, rest) = page.split_once("\n## Wire behavior and signals\n").unwrap();
    let after = &rest[rest.find("\n## ").unwrap()..];
    format!("{before}{after}")
}

#[test]
fn the_page_in_the_docs_counts_the_cases_of_the_tables() {
    let written = structure(&written());
    let expected = complete().page() + &crate::habits::section(crate::habits::NETWORKS, &[]);
    let expected = structure(&expected);
    let missing: Vec<_> = expected.difference(&written).collect();
    let excess: Vec<_> = written.difference(&expected).collect();
    assert!(
        missing.is_empty() && excess.is_empty(),
        "docs/reference/compatibility.md is stale: run `cargo xtask conform`, or `conform habits`\n\
         {missing:#?}\n{excess:#?}"
    );
}

#[test]
fn the_page_in_the_docs_names_only_cases_that_exist() {
    let report = complete();
    let tables = [&report.commands[0].1, &report.tools, &report.rows, &report.gateway];
    let mut known = Vec::new();
    for finding in tables.into_iter().flatten() {
        known.push(format!("{} (", finding.name));
    }
    let page = written();
    let mut checked = 0;
    for table in page.split("| Difference | Cases |\n|---|---|\n").skip(1) {
        for row in table.lines().take_while(|line| !line.is_empty()) {
            let (_, mut rest) = row.strip_suffix(" |").unwrap().rsplit_once(" | ").unwrap();
            while !rest.is_empty() {
                let sequence = report.sequences.iter().find(|it| rest.starts_with(&it.name));
                let end = match (known.iter().find(|it| rest.starts_with(it.as_str())), sequence) {
                    (Some(start), _) => start.len() + rest[start.len()..].find(')').unwrap() + 1,
                    (None, Some(sequence)) => sequence.name.len(),
                    (None, None) => panic!("compatibility.md is stale: there is no case {rest}"),
                };
                rest = rest[end..].trim_start_matches("; ");
                checked += 1;
            }
        }
    }
    assert!(checked > 0);
}
