//! Runs stories with `etcdctl`.

use super::script::{Case, Step, Story};
use crate::transcript::protobuf::is_binary;
use crate::transcript::{Mask, Output};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Cluster, HarnessError, Limits, ProgramError};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

/// Why a command could not be run. That it failed is no such reason: that is its transcript.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError {
    /// The client cannot be started, or its output cannot be read.
    #[error("cannot run {}", path.display())]
    Io {
        /// The client.
        path: PathBuf,
        /// The system's answer.
        #[source]
        source: std::io::Error,
    },
    /// The cluster does not answer.
    #[error(transparent)]
    Harness(#[from] HarnessError),
}

/// Runs commands of one `etcdctl`.
#[derive(Clone, Debug)]
pub struct Runner {
    etcdctl: PathBuf,
    /// Values for `{NAME}` in arguments.
    values: BTreeMap<String, String>,
    hides_new_ids: bool,
}

/// What a case knows while it runs.
struct Run<'a> {
    cluster: &'a Cluster,
    mask: &'a mut Mask,
    values: &'a mut BTreeMap<String, String>,
    hides_new_ids: bool,
    started: Option<(String, Child)>,
    lines: Vec<String>,
}

impl Runner {
    /// With `$ETCDCTL_BIN`, else the `etcdctl` that Go builds, Debian's, or the first in `PATH`.
    pub fn find() -> Result<Runner, ProgramError> {
        Ok(Runner::at(drystone_cluster::etcdctl()?))
    }

    /// With the client at `path`.
    #[must_use]
    pub fn at(path: PathBuf) -> Runner {
        Runner { etcdctl: path, values: BTreeMap::new(), hides_new_ids: false }
    }

    /// Replaces `{name}` in arguments by `value`, which is hidden in transcripts.
    pub(crate) fn with_value(mut self, name: &str, value: String) -> Runner {
        self.values.insert(name.to_owned(), value);
        self
    }

    /// Also hides the ids of leases and members that no case has remembered.
    pub(crate) fn hiding_new_ids(self) -> Runner {
        Runner { hides_new_ids: true, ..self }
    }

    /// Runs the cases in order; the transcript of each.
    pub async fn story(
        &self,
        cluster: &Cluster,
        story: &Story,
    ) -> Result<Vec<Vec<String>>, CommandError> {
        let mut mask = Mask::of(cluster);
        let mut values = self.values.clone();
        values.iter().for_each(|(name, value)| mask.hide(value, name));
        let mut transcripts = Vec::new();
        for case in &story.cases {
            let run = Run {
                cluster,
                mask: &mut mask,
                values: &mut values,
                hides_new_ids: self.hides_new_ids,
                started: None,
                lines: Vec::new(),
            };
            transcripts.push(self.case(run, case).await?);
        }
        Ok(transcripts)
    }

    async fn case(&self, mut run: Run<'_>, case: &Case) -> Result<Vec<String>, CommandError> {
        for step in &case.steps {
            match step {
                Step::Run { args, stdin, lease, sorted } => {
                    let args = run.args(args);
                    let output = self.run(run.cluster, &args, stdin).await?;
                    if let Some(name) = lease {
                        run.remember(name, &output);
                    }
                    run.hide_new_ids().await;
                    let mut lines = run.mask.output(&output);
                    if *sorted {
                        lines.sort();
                    }
                    run.add_command(&args);
                    run.lines.extend(lines);
                    // The next command may go to another member, which must not lag behind.
                    run.cluster.settle().await?;
                }
                Step::Start { args } => {
                    let args = run.args(args);
                    let child = self.command(run.cluster, &args).spawn();
                    let child = child.map_err(|source| self.io(source))?;
                    run.started = Some((args.join(" "), child));
                }
                Step::Until { text } => run.until(text).await,
            }
        }
        Ok(run.lines)
    }

    fn command(&self, cluster: &Cluster, args: &[String]) -> Command {
        let mut endpoints = cluster.endpoints();
        if args.iter().any(|arg| arg == "--user") {
            // etcd's other members may not know the token yet that one has just given.
            endpoints.truncate(1);
        }
        let mut command = Command::new(&self.etcdctl);
        command
            .arg(format!("--endpoints={}", endpoints.join(",")))
            // The defaults are too short for a busy machine. The dial timeout also limits a login. A flag of
            // the case comes later and wins.
            .arg(format!("--dial-timeout={}s", cluster.limits().command.as_secs()))
            .arg(format!("--command-timeout={}s", cluster.limits().command.as_secs()))
            .args(args)
            // It names the client, which warns of variables that it does not know.
            .env_remove("ETCDCTL_BIN")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    async fn run(
        &self,
        cluster: &Cluster,
        args: &[String],
        stdin: &[u8],
    ) -> Result<Output, CommandError> {
        let limits: &Limits = cluster.limits();
        let mut child = self.command(cluster, args).spawn().map_err(|source| self.io(source))?;
        let pipe = child.stdin.take();
        let feed = async move {
            if let Some(mut pipe) = pipe {
                // A client that ends before it has read everything is part of the case.
                let _ = pipe.write_all(stdin).await;
            }
        };
        let both = async { tokio::join!(feed, child.wait_with_output()).1 };
        match tokio::time::timeout(limits.command, both).await {
            Ok(output) => {
                let output = output.map_err(|source| self.io(source))?;
                Ok(Output {
                    stdout: output.stdout,
                    stderr: output.stderr,
                    code: output.status.code(),
                })
            }
            Err(_) => Ok(Output::default()),
        }
    }

    fn io(&self, source: std::io::Error) -> CommandError {
        CommandError::Io { path: self.etcdctl.clone(), source }
    }
}

impl Run<'_> {
    /// The arguments, with the ids of remembered leases filled in.
    fn args(&self, args: &[String]) -> Vec<String> {
        let fill = |arg: &String| {
            self.values
                .iter()
                .fold(arg.clone(), |arg, (name, id)| arg.replace(&format!("{{{name}}}"), id))
        };
        args.iter().map(fill).collect()
    }

    /// Adds the line of a command to the transcript.
    fn add_command(&mut self, args: &[String]) {
        let line = args.join(" ");
        self.lines.push(format!("$ {}", self.mask.text(&line)));
    }

    fn remember(&mut self, name: &str, output: &Output) {
        let text = String::from_utf8_lossy(&output.stdout);
        let id_text = text.split_whitespace().nth(1).unwrap_or_default();
        if let Ok(id) = u64::from_str_radix(id_text, 16) {
            self.mask.hide_id(id, &format!("LEASE-{name}"));
            self.values.insert(name.to_owned(), id_text.to_owned());
        }
    }

    /// Asks the cluster for ids, since each format prints them in another way. Without permission
    /// nothing is hidden.
    async fn hide_new_ids(&mut self) {
        if !self.hides_new_ids {
            return;
        }
        let client = self.cluster.client();
        let members = client.member_list(pb::MemberListRequest::default()).await;
        for member in members.unwrap_or_default().members {
            self.mask.hide_id(member.id, "MEMBER");
        }
        let leases = client.lease_leases(pb::LeaseLeasesRequest {}).await;
        for pb::LeaseStatus { id } in leases.unwrap_or_default().leases {
            self.mask.hide_id(id.cast_unsigned(), "LEASE");
            // Keys of elections end with their lease, and JSON has them in base64.
            let lease = client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true });
            for key in lease.await.unwrap_or_default().keys {
                if key.ends_with(format!("/{id:x}").as_bytes()) {
                    self.mask.hide(&BASE64_STANDARD.encode(key), "KEY-OF-LEASE");
                }
            }
        }
    }

    /// Reads the started command up to the line that holds `text`, then ends it.
    async fn until(&mut self, text: &str) {
        let Some((args, mut child)) = self.started.take() else {
            self.lines.push("nothing was started".to_owned());
            return;
        };
        let Some(mut stdout) = child.stdout.take() else { return };
        let mut printed = Vec::with_capacity(4096);
        let read = async {
            while stdout.read_buf(&mut printed).await.is_ok_and(|bytes| bytes > 0) {
                if let Some(end) = end_of_line_with(&printed, text) {
                    printed.truncate(end);
                    return true;
                }
            }
            false
        };
        let found = tokio::time::timeout(self.cluster.limits().command, read).await;
        // Fails only when it has ended already.
        let _ = child.kill().await;
        self.add_command(&[args]);
        self.hide_new_ids().await;
        let lines = self.mask.stdout(&printed);
        self.lines.extend(lines);
        match found {
            Ok(true) => {}
            Ok(false) => self.lines.push("ended by itself".to_owned()),
            Err(_) => self.lines.push(format!("no line with {text}")),
        }
    }
}

/// Where the first line ends that holds `text`. Binary output has no lines, and comes in one write.
fn end_of_line_with(printed: &[u8], text: &str) -> Option<usize> {
    let at = printed.windows(text.len()).position(|part| part == text.as_bytes())?;
    let rest = printed[at..].iter().position(|byte| *byte == b'\n');
    rest.map(|rest| at + rest + 1).or_else(|| is_binary(printed).then_some(printed.len()))
}
