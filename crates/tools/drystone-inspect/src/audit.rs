//! Searches the audit trail of a member.

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::members::Member;
use crate::text::escape;
use crate::time::format_time;
use drystone_api::activitypb::activity_client::ActivityClient;
use drystone_api::activitypb::{AuditPage, AuditRequest};
use drystone_client::{Code, Error as CallError, ErrorKind};
use serde_json::{Map, Value};
use tonic::Streaming;

/// A search in progress.
#[derive(Debug)]
pub struct AuditSearch {
    /// The member whose trail is read.
    pub member: String,
    from_ms: u64,
    /// The time of the first line of the trail; 0 if it is not known.
    begins_ms: u64,
    pages: Streaming<AuditPage>,
}

impl Cluster {
    /// Asks the member with this name, or else the first that has a trail. Each trail has the changes of all members.
    ///
    /// # Errors
    /// If no member has a trail, or the user is not root.
    pub async fn search_audit(
        &self,
        request: &AuditRequest,
        name: Option<&str>,
    ) -> Result<AuditSearch> {
        if (1..request.from_ms).contains(&request.to_ms) {
            return Err(Error::Invalid("the start time is after the end time".to_owned()));
        }

        let mut members = self.members().await?;
        if let Some(name) = name {
            members.retain(|member| member.name == name || format!("{:x}", member.id) == name);
            if members.is_empty() {
                return Err(Error::Invalid(format!(
                    "member {name:?} not found. Run `drystone ctl member list` to see the members"
                )));
            }
        }
        // The leader is the least likely to be behind.
        members.sort_by_key(|member| {
            !member.reached.as_ref().is_ok_and(|it| it.status.leader == member.id)
        });

        let mut reasons = Vec::new();
        for member in members {
            let reason = match open(&member, request).await {
                Ok(pages) => {
                    return Ok(AuditSearch {
                        member: member.name,
                        from_ms: request.from_ms,
                        begins_ms: 0,
                        pages,
                    });
                }
                Err(error) if error.kind() == ErrorKind::Denied => return Err(Error::NeedsRoot),
                Err(error) if error.code() == Code::InvalidArgument => {
                    return Err(Error::Invalid(error.to_string()));
                }
                Err(error) if error.code() == Code::Unimplemented => {
                    "runs etcd or an older Drystone version".to_owned()
                }
                Err(error) if error.code() == Code::FailedPrecondition => {
                    "is running without --audit-log-path".to_owned()
                }
                Err(error) => format!("failed ({error})"),
            };
            reasons.push(format!("{} {reason}", member.name));
        }
        let other = if name.is_some() { "Try another member. " } else { "" };
        Err(Error::Unreadable(format!(
            "cannot search the audit log: {}. {other}If you have a continuous backup, `drystone \
             utl backup log` prints the same entries",
            reasons.join("; ")
        )))
    }
}

async fn open(
    member: &Member,
    request: &AuditRequest,
) -> std::result::Result<Streaming<AuditPage>, CallError> {
    let attempt = |transport, mut request: tonic::Request<AuditRequest>| async move {
        // The search may take longer than a call.
        request.metadata_mut().remove("grpc-timeout");
        ActivityClient::new(transport).max_decoding_message_size(usize::MAX).audit(request).await
    };
    member.reached.clone()?.client.read_with("audit", request.clone(), attempt).await
}

impl AuditSearch {
    /// `None` at the end. The warnings of a page name what could not be searched.
    ///
    /// # Errors
    /// If the member fails.
    pub async fn next_page(&mut self) -> Result<Option<AuditPage>> {
        let member = &self.member;
        let page = self.pages.message().await.map_err(|status| {
            Error::Unreadable(format!(
                "the audit log search on {member} ended early: {}",
                status.message()
            ))
        })?;

        self.begins_ms = self.begins_ms.max(page.as_ref().map_or(0, |page| page.begins_ms));
        Ok(page)
    }

    /// After the first page: a note if the trail begins later than the requested period.
    #[must_use]
    pub fn late_start(&self) -> Option<String> {
        (1..self.begins_ms).contains(&self.from_ms).then(|| {
            let time = format_time(self.begins_ms);
            format!("the audit log of {} only goes back to {time}", self.member)
        })
    }
}

/// One line of a trail. Its texts have escapes.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(default)]
pub struct AuditLine {
    time: String,
    /// Identifies the entry, together with `index`.
    pub trail: String,
    /// The log index.
    pub index: u64,
    /// The revision that the entry made, if any.
    pub revision: Option<i64>,
    after_revision: i64,
    /// Such as `put`.
    pub operation: String,
    /// Empty if there is none.
    pub user: String,
    /// Empty if it is unknown.
    pub address: String,
    automatic: bool,
    /// The keys that were put.
    pub put: Vec<String>,
    /// The keys that were deleted.
    pub deleted: Vec<String>,
    /// Counts the lines of an entry that has several, from 1.
    pub part: u32,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl AuditLine {
    /// Keeps only the keys with `prefix`. `None` if the line is corrupted.
    #[must_use]
    pub fn parse(text: &[u8], prefix: &[u8]) -> Option<Self> {
        let mut line: Self = serde_json::from_slice(text).ok()?;
        let prefix = escape(prefix);
        line.put.retain(|key| key.starts_with(&prefix));
        line.deleted.retain(|key| key.starts_with(&prefix));

        // A member escapes control characters, which must not reach a terminal.
        let texts = [&line.operation, &line.user, &line.address]
            .into_iter()
            .chain(&line.put)
            .chain(&line.deleted);
        let is_printable = !texts.chain(line.others.keys()).any(|it| it.contains(char::is_control));
        is_printable.then_some(line)
    }

    /// Whether its revision is known to belong to the cluster with this history ID, and not to the time before a restore.
    #[must_use]
    pub fn is_from(&self, history: u64) -> bool {
        self.others.get("history").is_some_and(|id| *id == format!("{history:x}"))
    }

    /// In milliseconds since 1970.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        chrono::DateTime::parse_from_rfc3339(&self.time)
            .unwrap_or_default()
            .timestamp_millis()
            .unsigned_abs()
    }

    /// Such as `alice@10.0.0.7:51234`.
    #[must_use]
    pub fn client(&self) -> String {
        match (&*self.user, &*self.address) {
            ("", "") => if self.automatic { "(automatic)" } else { "-" }.to_owned(),
            (one, "") | ("", one) => one.to_owned(),
            (user, address) => format!("{user}@{address}"),
        }
    }

    /// The fields of its operation, such as `role=admin target_user=bob`.
    #[must_use]
    pub fn details(&self) -> String {
        if self.operation == "gap" {
            let first = self.others.get("first_index").unwrap_or(&Value::Null);
            return format!(
                "log entries {first} to {} (up to revision {}) are missing from this member's audit log",
                self.index, self.after_revision
            );
        }

        let own = self
            .others
            .iter()
            .filter(|(name, _)| !["cluster", "history", "more"].contains(&name.as_str()));
        let words = own.map(|(name, value)| {
            match value.as_str().filter(|it| it.chars().all(|it| it.is_ascii_graphic())) {
                Some(word) => format!("{name}={word}"),
                None => format!("{name}={value}"),
            }
        });
        Vec::from_iter(words).join(" ")
    }
}
