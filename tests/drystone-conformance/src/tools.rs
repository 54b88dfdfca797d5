//! The command-line tools: etcd's and Drystone's run the same commands, on the same server and the
//! same files, and their output is compared.
//!
//! `etcdctl` runs the stories of [`crate::commands`] and those of `testdata/tools/etcdctl.txt`, each
//! on a fresh Drystone member. `etcdutl` runs `testdata/tools/etcdutl.txt` in a folder with a
//! snapshot, without a server. `testdata/tools/formats.txt` has every command and flag of `etcdctl`,
//! and runs in every output format.

mod coverage;

use crate::commands::{self, Case, CommandError, Runner, ScriptError, Step, Story};
use crate::comparison::{Finding, Verdict};
use crate::transcript::{Mask, Output};
use anyhow::Context as _;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use drystone_cluster::{Cluster, Launch, Program};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::process::Command;

/// What the snapshot contains.
const CONTENT: &str = "\
== content
$ put a 1
$ put b 2
$ del a
$ put a 3
@L lease grant 3000
$ put c 4 --lease={L}
$ role add r
$ role grant-permission r readwrite a
$ compaction 4
";
/// Cases of [`crate::commands`] in which the tools differ by choice: story, case, reason.
const EXPLAINED: [(&str, &str, &str); 3] = [
    ("errors", "missing and extra arguments", "the help texts are worded differently"),
    (
        "cluster",
        "invalid membership changes are rejected",
        "for a URL without a scheme, etcdctl prints an error message from Go's URL parser",
    ),
    (
        "cluster",
        "`move-leader` with a missing or invalid member ID",
        "Drystone accepts names, so its error lists the members",
    ),
];
/// What etcd's client logs when a call fails, and while it saves a snapshot.
const CLIENT_LOG: [&str; 7] = [
    "! retrying of unary invoker failed",
    "! created temporary db file",
    "! opened snapshot stream",
    "! fetching snapshot",
    "! completed snapshot read",
    "! fetched snapshot",
    "! saved",
];
/// The digest at the end of a snapshot.
const DIGEST_BYTES: usize = 32;

/// The story of the tool that needs no server.
const ETCDUTL: &str = "etcdutl";
/// How the name of a finding starts if it reports which commands and flags the cases use.
pub(crate) const COVERAGE: &str = "the cases cover all";

const FORMATS: [&str; 5] = ["simple", "json", "fields", "table", "protobuf"];

/// Every story of the table.
///
/// # Errors
/// When a file of the table does not have the format of [`Story::parse`].
pub fn stories() -> Result<Vec<Story>, ScriptError> {
    let mut stories = commands::stories()?;
    stories.iter_mut().for_each(leave_out_refused_formats);
    stories.push(Story::parse("etcdctl", include_str!("../testdata/tools/etcdctl.txt"))?);
    let all = all_commands()?;
    stories.extend(FORMATS.map(|format| in_format(&all, format)));
    stories.push(Story::parse(ETCDUTL, include_str!("../testdata/tools/etcdutl.txt"))?);
    Ok(stories)
}

fn all_commands() -> Result<Story, ScriptError> {
    Story::parse("etcdctl -w", include_str!("../testdata/tools/formats.txt"))
}

/// The story with an output format before the arguments of each command.
fn in_format(story: &Story, format: &str) -> Story {
    let mut story = Story { name: format!("{} {format}", story.name), ..story.clone() };
    for case in &mut story.cases {
        for (scope, _) in case.otherwise.iter_mut().filter(|(scope, _)| scope == format) {
            *scope = "tool".to_owned();
        }
        for step in &mut case.steps {
            match step {
                Step::Run { args, .. } | Step::Start { args } => {
                    args.insert(0, format!("-w={format}"))
                }
                Step::Until { text } if format == "json" => *text = BASE64_STANDARD.encode(&text),
                Step::Until { .. } => {}
            }
        }
    }
    story
}

/// etcd's tools and Drystone's.
#[derive(Debug)]
pub struct Tools {
    etcdctl: PathBuf,
    etcdutl: PathBuf,
    /// Links to Drystone with the names of etcd's tools.
    links: TempDir,
}

impl Tools {
    /// Finds etcd's tools beside each other, and gives `drystone` their names.
    ///
    /// # Errors
    /// When one is missing; the message includes how to get it.
    pub fn find(drystone: &Program) -> anyhow::Result<Self> {
        let etcdctl = drystone_cluster::etcdctl()?;
        let etcdutl = etcdctl.with_file_name("etcdutl");
        anyhow::ensure!(etcdutl.exists(), "{} does not exist", etcdutl.display());
        let links = tempfile::tempdir()?;
        let binary = fs::canonicalize(drystone.path())?;
        for name in ["etcdctl", "etcdutl"] {
            symlink(&binary, links.path().join(name))?;
        }
        Ok(Self { etcdctl, etcdutl, links })
    }

    /// Compares both tools in all cases whose story's name contains `only`.
    ///
    /// # Errors
    /// When a server or a tool does not start.
    pub async fn compare(&self, drystone: &Program, only: &str) -> anyhow::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for story in stories()?.into_iter().filter(|story| story.name.contains(only)) {
            findings.extend(match story.name.as_str() {
                ETCDUTL => self.etcdutl(drystone, &story).await?,
                _ => self.etcdctl(drystone, &story).await?,
            });
        }
        let all = all_commands()?;
        if all.name.contains(only) {
            findings.push(coverage::check(&self.etcdctl, &all).await?);
        }
        Ok(findings)
    }

    async fn etcdctl(&self, drystone: &Program, story: &Story) -> anyhow::Result<Vec<Finding>> {
        let transcripts = async |path: PathBuf| {
            let cluster = Cluster::start(drystone, &Launch::of(1)).await?;
            let member = &cluster.members()[0];
            let folder = tempfile::tempdir()?;
            // The address of members that are added, and never answer.
            let idle = std::net::TcpListener::bind("127.0.0.1:0")?;
            let runner = Runner::at(path)
                .with_value("CLIENT", member.client_address().to_owned())
                .with_value("ID", format!("{:x}", member.id()))
                .with_value("IDLE", idle.local_addr()?.to_string())
                .with_value("DIR", folder.path().display().to_string());
            anyhow::Ok(runner.hiding_new_ids().story(&cluster, story).await?)
        };
        let ours = transcripts(self.links.path().join("etcdctl"));
        let (ours, theirs) = tokio::join!(ours, transcripts(self.etcdctl.clone()));
        let compared_lines = |transcripts: Vec<Vec<String>>| -> Vec<Vec<String>> {
            transcripts.into_iter().map(without_logs_and_usage).collect()
        };
        Ok(compared(story, &compared_lines(ours?), &compared_lines(theirs?)))
    }

    async fn etcdutl(&self, drystone: &Program, story: &Story) -> anyhow::Result<Vec<Finding>> {
        let folder = tempfile::tempdir()?;
        let snapshot = folder.path().join("s.db");
        let cluster = Cluster::start(drystone, &Launch::of(1)).await?;
        let save = format!("$ snapshot save {}\n", snapshot.display());
        let content = Story::parse("content", &(CONTENT.to_owned() + &save))?;
        Runner::at(self.etcdctl.clone()).story(&cluster, &content).await?;
        drop(cluster);
        let own = self.links.path().join("etcdutl");
        let ours = run_all(&own, &snapshot, story);
        let (ours, theirs) = tokio::join!(ours, run_all(&self.etcdutl, &snapshot, story));
        let mut findings = compared(story, &ours?, &theirs?);
        findings.push(coverage::check(&self.etcdutl, story).await?);
        Ok(findings)
    }
}

/// Leaves out changes in a format that they do not have. Drystone's client refuses them before it
/// changes anything, etcd's afterwards, and all later revisions would differ.
fn leave_out_refused_formats(story: &mut Story) {
    const CHANGES: [&str; 3] = ["put", "del", "txn"];
    for case in &mut story.cases {
        case.steps.retain(|step| match step {
            Step::Run { args, .. } => {
                let is_change = args.first().is_some_and(|name| CHANGES.contains(&name.as_str()));
                !(is_change && args.iter().any(|arg| arg.ends_with("table")))
            }
            Step::Start { .. } | Step::Until { .. } => true,
        });
    }
}

/// Runs the cases in a new folder with copies of the snapshot: `s.db`, `copied.db` without its
/// digest, and `changed.db` with a changed byte.
async fn run_all(tool: &Path, snapshot: &Path, story: &Story) -> anyhow::Result<Vec<Vec<String>>> {
    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name);
    let bytes = fs::read(snapshot).context("the snapshot was not saved")?;
    let (database, digest) = bytes.split_at(bytes.len() - DIGEST_BYTES);
    let mut changed = bytes.clone();
    changed[database.len()] = !digest[0];
    let mut transcripts = Vec::new();
    for case in &story.cases {
        // `etcdutl hashkv` changes the file that it reads.
        fs::write(path("s.db"), &bytes)?;
        fs::write(path("copied.db"), database)?;
        fs::write(path("changed.db"), &changed)?;
        fs::write(path("text.db"), "this is no database\n")?;
        transcripts.push(run(tool, folder.path(), case).await?);
    }
    Ok(transcripts)
}

async fn run(tool: &Path, folder: &Path, case: &Case) -> Result<Vec<String>, CommandError> {
    let mask = Mask::new(1);
    let mut lines = Vec::new();
    for step in &case.steps {
        let Step::Run { args, .. } = step else { continue };
        let output = Command::new(tool).args(args).current_dir(folder).output().await;
        let output = output.map_err(|source| CommandError::Io { path: tool.to_owned(), source })?;
        // Only errors: the rest of this output is a log.
        let errors = String::from_utf8_lossy(&output.stderr);
        let errors = errors.lines().find(|line| line.starts_with("Error:")).unwrap_or_default();
        lines.push(format!("$ {}", args.join(" ")));
        lines.extend(mask.output(&Output {
            stdout: output.stdout,
            stderr: errors.as_bytes().to_vec(),
            code: output.status.code(),
        }));
    }

    // Drystone keeps reporting the patch version that it was released with (`docs/reference/differences.md`).
    for line in lines.iter_mut().filter(|line| line.starts_with("etcdutl version: ")) {
        line.truncate(line.rfind('.').unwrap_or(line.len()));
    }
    Ok(lines)
}

/// Leaves out the log of etcd's client, and the usage texts after errors.
fn without_logs_and_usage(lines: Vec<String>) -> Vec<String> {
    let mut is_usage = false;
    let is_compared = |line: &String| {
        is_usage = line.starts_with("! Usage:") || (is_usage && line.starts_with('!'));
        !is_usage && !CLIENT_LOG.iter().any(|log| line.starts_with(log))
    };
    lines.into_iter().filter(is_compared).map(without_order_of_members).collect()
}

/// Members are listed by id, and that of an added one is random. So the words of such a line are sorted.
fn without_order_of_members(line: String) -> String {
    if !(line.contains("IDLE") && line.contains("PEER1")) {
        return line;
    }
    let mut words: Vec<&str> = line.split([' ', ',', '"', '[', ']', '{', '}']).collect();
    words.sort_unstable();
    words.join(" ")
}

fn compared(story: &Story, ours: &[Vec<String>], theirs: &[Vec<String>]) -> Vec<Finding> {
    let cases = story.cases.iter().zip(ours).zip(theirs);
    let findings = cases.map(|((case, ours), theirs)| {
        let explained = case.otherwise.iter().find(|(version, _)| version == "tool");
        let explained = explained.map(|(_, reason)| reason.as_str()).or_else(|| {
            let is_case =
                |(of, name, _): &&(&str, &str, &str)| *of == story.name && *name == case.name;
            EXPLAINED.iter().find(is_case).map(|(_, _, reason)| *reason)
        });
        let verdict = Verdict::against(ours, "etcd", theirs, explained.map(str::to_owned));
        Finding { group: story.name.clone(), name: case.name.clone(), verdict }
    });
    findings.collect()
}
