//! Asks etcd's tools for their commands and flags, and finds those that no case uses.

use super::COVERAGE;
use crate::commands::{Step, Story};
use crate::comparison::{Finding, Verdict};
use std::path::Path;
use tokio::process::Command;

/// Checks that `story` has every command of `tool` with each of its flags.
pub(super) async fn check(tool: &Path, story: &Story) -> anyhow::Result<Finding> {
    let steps = story.cases.iter().flat_map(|case| &case.steps);
    let lines: Vec<&[String]> = steps
        .filter_map(|step| match step {
            Step::Run { args, .. } | Step::Start { args } => Some(&args[..]),
            Step::Until { .. } => None,
        })
        .collect();
    let has = |command: &[String], flag: &str| {
        let lines = lines.iter().filter(|line| line.starts_with(command));
        lines.flat_map(|line| line.iter()).any(|arg| arg.split('=').next() == Some(flag))
    };

    // etcdctl hides its global flags from completion, and lists them in `options`.
    let mut global = complete(tool, &[], "--").await?;
    let options = Command::new(tool).arg("options").output().await?.stdout;
    let options = String::from_utf8_lossy(&options);
    let listed = options
        .lines()
        .filter_map(|line| line.split([' ', '=', '[', '\t']).find(|word| word.starts_with("--")));
    global.extend(listed.map(str::to_owned));
    global.retain(|flag| flag != "--help");
    global.sort();
    global.dedup();

    let mut missing: Vec<String> = global.iter().filter(|flag| !has(&[], flag)).cloned().collect();
    let mut commands = 0;
    let mut flags = global.len();
    let mut waiting = vec![Vec::new()];
    while let Some(command) = waiting.pop() {
        // `help` completes to all other commands.
        let children =
            if command == ["help"] { Vec::new() } else { complete(tool, &command, "").await? };
        let children: Vec<_> = children.into_iter().filter(|name| !name.starts_with('-')).collect();
        if !children.is_empty() {
            waiting.extend(children.into_iter().map(|name| [&command[..], &[name]].concat()));
            continue;
        }
        commands += 1;
        if !lines.iter().any(|line| line.starts_with(&command)) {
            missing.push(command.join(" "));
        }
        let mut own = complete(tool, &command, "--").await?;
        own.retain(|flag| flag != "--help" && !global.contains(flag));
        flags += own.len();
        own.retain(|flag| !has(&command, flag));
        missing.extend(own.iter().map(|flag| format!("{} {flag}", command.join(" "))));
    }
    anyhow::ensure!(commands > 1, "{} does not list its commands", tool.display());
    let verdict = match missing.is_empty() {
        true => Verdict::Same,
        false => Verdict::Differs { what: format!("no case has: {}", missing.join(", ")) },
    };
    let name = format!("{COVERAGE} {commands} commands and {flags} flags of etcd's tool");
    Ok(Finding { group: story.name.clone(), name, verdict })
}

/// The commands or flags that shell completion offers for a word after `command`.
async fn complete(tool: &Path, command: &[String], word: &str) -> anyhow::Result<Vec<String>> {
    let output = Command::new(tool).arg("__complete").args(command).arg(word).output().await?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().filter_map(|line| Some(line.split_once('\t')?.0.to_owned())).collect())
}
