//! The backup as a log: each change with its author and its values, from `drystone utl backup log`.

use crate::backup::{does_not_start, private_directory, require_success};
use crate::error::{Error, Result};
use crate::file::unreadable;
use crate::inspector::Inspector;
use bytes::Bytes;
use drystone_api::activitypb::{Authorship, LoggedChange};
use drystone_api::mvccpb::KeyValue;
use drystone_common::KeySelection;
use prost::Message as _;
use std::ops::RangeInclusive;
use std::process::Stdio;
use tokio::io::{AsyncRead, AsyncReadExt as _, BufReader};

const NAME: &str = "the backup";
/// Two values and three copies of a key are shorter.
const CHANGE_BYTES_MAX: usize = 1 << 30;
const MESSAGES_BYTES_MAX: u64 = 64 << 10;

/// The log begins at the newest base image before this, or at the oldest.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogStart {
    Revision(i64),
    TimeMs(u64),
}

/// What a log has covered.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogSpan {
    /// The revision of the base image. The log has the changes after it.
    pub(crate) after_revision: i64,
    pub(crate) last_revision: i64,
    pub(crate) has_older_images: bool,
    /// The revisions that it may lack.
    pub(crate) gaps: Vec<RangeInclusive<i64>>,
}

/// One change of one key.
#[derive(Clone, Debug)]
pub(crate) struct Logged {
    pub(crate) author: Authorship,
    pub(crate) key: Bytes,
    pub(crate) before: Option<KeyValue>,
    pub(crate) after: Option<KeyValue>,
}

impl Logged {
    pub(crate) fn decode(bytes: Bytes) -> Result<Self> {
        let damaged = |error: prost::DecodeError| unreadable(NAME, &error.to_string());
        let LoggedChange { author, key, before, after } =
            LoggedChange::decode(bytes).map_err(damaged)?;
        let pair = |bytes: Bytes| {
            (!bytes.is_empty()).then(|| KeyValue::decode(bytes)).transpose().map_err(damaged)
        };
        Ok(Self {
            author: author.unwrap_or_default(),
            key,
            before: pair(before)?,
            after: pair(after)?,
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let [before, after] = [&self.before, &self.after]
            .map(|pair| pair.as_ref().map(|it| it.encode_to_vec()).unwrap_or_default().into());
        LoggedChange { author: Some(self.author.clone()), key: self.key.clone(), before, after }
            .encode_to_vec()
    }
}

impl Inspector {
    /// Passes on the changes of the selected keys up to `last_revision`, in their order.
    pub(crate) async fn read_log(
        &self,
        selection: &KeySelection,
        start: LogStart,
        last_revision: i64,
        mut visit: impl FnMut(Logged) -> Result<()>,
    ) -> Result<LogSpan> {
        let backup = self
            .backup()
            .ok_or_else(|| Error::Invalid("this operation requires --backup URL".into()))?;
        let mut command = backup.command("log", self.cluster_in_backup(selection).await?, false);
        let prefix: String = selection.prefix().iter().map(|byte| format!("{byte:02x}")).collect();
        command.arg(format!("--values-of={prefix}")).arg(match start {
            LogStart::Revision(revision) => format!("--from-revision={revision}"),
            LogStart::TimeMs(ms) => format!("--from-time=@{}.{:03}", ms / 1_000, ms % 1_000),
        });
        let hides_authors = match self.cluster() {
            Ok(cluster) if self.protects_authors => {
                cluster.introduce().await?.is_some_and(|caller| !caller.restricted_user.is_empty())
            }
            _ => false,
        };

        let _one_at_a_time = self.reading_log.lock().await;
        // The command may be killed, so its files are in a directory that is removed here.
        let dir = private_directory(&mut command)?;
        command.env("TMPDIR", dir.path()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| does_not_start(NAME, &error))?;
        let mut changes = BufReader::new(child.stdout.take().expect("it is a pipe"));
        self.progress().set("restoring the backup into a temporary directory", 0);
        let mut span = LogSpan::default();
        let mut count = 0;
        let mut previous = 0;
        while let Some(mut change) = next_change(&mut changes).await? {
            if hides_authors {
                change.author.user.clear();
                change.author.address.clear();
            }
            let revision = change.author.revision;
            if change.key.is_empty() {
                span.mark(&change.author.operation, previous, revision.min(last_revision));
            }
            previous = revision;
            if revision > last_revision {
                drop(child.kill().await);
                return Ok(LogSpan { last_revision, ..span });
            }
            if !change.key.is_empty() && selection.contains(&change.key) {
                count += 1;
                self.progress().set("changes read from the backup", count);
                visit(change)?;
            }
        }
        let mut stderr = Vec::new();
        let said = child
            .stderr
            .take()
            .expect("it is a pipe")
            .take(MESSAGES_BYTES_MAX)
            .read_to_end(&mut stderr)
            .await;
        let status =
            said.and(child.wait().await).map_err(|error| unreadable(NAME, &error.to_string()))?;
        require_success(NAME, status, &stderr).map(|()| span)
    }
}

impl LogSpan {
    fn mark(&mut self, name: &str, previous: i64, revision: i64) {
        match name {
            "start" | "oldest" => {
                (self.after_revision, self.has_older_images) = (revision, name == "start")
            }
            "gap" => self.gaps.push(previous + 1..=revision),
            _ => self.last_revision = revision,
        }
    }
}

/// `None` at the end, also within a change: the command's exit code says why.
async fn next_change(input: &mut (impl AsyncRead + Unpin)) -> Result<Option<Logged>> {
    let mut length = 0;
    for shift in (0..35).step_by(7) {
        let Ok(byte) = input.read_u8().await else { return Ok(None) };
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            break;
        }
    }
    if length > CHANGE_BYTES_MAX {
        return Err(unreadable(NAME, "unexpected output from `drystone utl backup log`"));
    }
    let mut bytes = vec![0; length];
    match input.read_exact(&mut bytes).await {
        Ok(_) => Logged::decode(bytes.into()).map(Some),
        Err(_) => Ok(None),
    }
}
