//! Asks every member of a cluster what it runs and holds.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use drystone_api::drystonepb::migration_client::MigrationClient;
use drystone_api::drystonepb::{Comparison, MigrationStatus, MigrationStatusRequest};
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Code, Error};
use drystone_common::etcd::HASHED_BYTES_MAX;
use tokio::task::JoinSet;

use super::state::{self, MemberList, Sample};
use crate::commands::exact_args;
use crate::context::{Context, Limit, Settings};
use crate::exit::{DENIALS, Failure, call_message};
use crate::print::Format;
use drystone_inspect::http_get;

/// How often hashes are compared before a difference counts.
const TRIES: usize = 3;
const PAUSE: Duration = Duration::from_millis(300);

#[derive(Debug)]
pub(super) struct Survey {
    pub(super) format: Format,
    pub(super) members: Vec<Member>,
    /// The obstacles in what members hold besides their keys.
    pub(super) unequal_state: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) listed: pb::Member,
    pub(super) reached: Result<Reached, Unreached>,
}

/// Why a member did not respond, with the URL that was tried first.
#[derive(Debug)]
pub(super) enum Unreached {
    NotStarted,
    Denied(String, String),
    OtherMember(String),
    Failed(String, String),
}

impl Unreached {
    fn of(url: &str, message: String) -> Self {
        // etcd's messages are its error codes.
        if DENIALS.contains(&message.as_str()) {
            Self::Denied(url.to_owned(), message)
        } else {
            Self::Failed(url.to_owned(), message)
        }
    }
}

impl fmt::Display for Unreached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotStarted => write!(f, "has not started, or cannot join"),
            Self::Denied(url, error) => write!(f, "rejected the request at {url} ({error})"),
            Self::OtherMember(url) => {
                write!(f, "does not respond at {url} (a different member responded at that URL)")
            }
            Self::Failed(url, error) => write!(f, "does not respond at {url} ({error})"),
        }
    }
}

#[derive(Debug)]
pub(super) struct Reached {
    pub(super) client: Client,
    pub(super) status: pb::StatusResponse,
    /// `None` for etcd.
    pub(super) migration: Option<MigrationStatus>,
    /// `None` for a member that does not serve these calls.
    pub(super) auth: Option<pb::AuthStatusResponse>,
    members: Option<MemberList>,
    /// Why a member that should serve them did not.
    read_error: Option<String>,
}

impl Reached {
    async fn ask(settings: &Settings, url: &str, id: u64) -> Result<Self, Unreached> {
        let failed = |error: Error| Unreached::of(url, call_message(&error));
        let client = settings.client(&[url.to_owned()]).await;
        let client = client.map_err(|failure| Unreached::of(url, failure.message))?;
        let status = client.status(pb::StatusRequest {}).await.map_err(failed)?;
        if status.header.as_ref().is_none_or(|header| header.member_id != id) {
            return Err(Unreached::OtherMember(url.to_owned()));
        }
        let migration = migration(&client).await.map_err(failed)?;
        let is_readable = !status.is_learner && status.leader != 0;
        let mut reached =
            Self { client, status, migration, auth: None, members: None, read_error: None };
        if is_readable {
            reached.read_error = reached.read().await.err().map(|error| call_message(&error));
        }
        Ok(reached)
    }

    /// Makes the linearizable reads.
    async fn read(&mut self) -> Result<(), Error> {
        let list = self.client.member_list(pb::MemberListRequest { linearizable: true }).await?;
        let in_raft = |it: pb::Member| (it.id, it.is_learner, it.peer_ur_ls);
        self.members = Some(list.members.into_iter().map(in_raft).collect());
        self.auth = Some(self.client.auth_status(pb::AuthStatusRequest {}).await?);
        Ok(())
    }

    /// The alarms as `memberID:1 alarm:NOSPACE`. etcd varies the spaces.
    pub(super) fn alarms(&self) -> BTreeSet<String> {
        let alarms = self.status.errors.iter().filter(|error| error.contains("alarm:"));
        alarms.map(|alarm| alarm.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    /// The version of an etcd.
    pub(super) fn etcd(&self) -> Option<[u64; 3]> {
        let mut numbers = self.status.version.split(['.', '-', '+']).map(str::parse);
        self.migration
            .is_none()
            .then(|| [(); 3].map(|()| numbers.next().and_then(Result::ok).unwrap_or(0)))
    }
}

/// `None` from an etcd.
pub(super) async fn migration(client: &Client) -> Result<Option<MigrationStatus>, Error> {
    // A call would try to connect until its deadline.
    client.transport().connect().await?;
    let attempt = |to, request| async { MigrationClient::new(to).status(request).await };
    match client.read_with("migration", MigrationStatusRequest {}, attempt).await {
        Err(error) if error.code() == Code::Unimplemented => Ok(None),
        status => status.map(Some),
    }
}

impl Member {
    /// At its client URLs, else at the `given` endpoints: those may be forwarded ports.
    async fn ask(settings: Settings, listed: pb::Member, given: Vec<String>) -> Self {
        let mut failure = None;
        let has_started = !listed.client_ur_ls.is_empty();
        let others = given.iter().filter(|url| has_started && !listed.client_ur_ls.contains(url));
        for url in listed.client_ur_ls.iter().chain(others).cloned().collect::<Vec<_>>() {
            match Reached::ask(&settings, &url, listed.id).await {
                Ok(reached) => return Self { listed, reached: Ok(reached) },
                Err(reason) => failure.get_or_insert(reason),
            };
        }
        Self { listed, reached: Err(failure.unwrap_or(Unreached::NotStarted)) }
    }

    /// etcd's error, if the member rejected the request for lack of permission.
    pub(super) fn denial(&self) -> Option<&str> {
        let Err(Unreached::Denied(_, error)) = &self.reached else { return None };
        Some(error)
    }

    pub(super) fn id(&self) -> String {
        format!("{:x}", self.listed.id)
    }

    pub(super) fn kind(&self) -> &'static str {
        match &self.reached {
            Ok(Reached { migration: Some(_), .. }) => "Drystone",
            Ok(_) => "etcd",
            Err(_) => "unknown",
        }
    }

    pub(super) fn version(&self) -> &str {
        let Ok(reached) = &self.reached else { return "" };
        reached.migration.as_ref().map_or(&reached.status.version, |status| &status.version)
    }

    pub(super) fn is_leader(&self) -> bool {
        self.reached.as_ref().is_ok_and(|reached| reached.status.leader == self.listed.id)
    }

    pub(super) fn role(&self) -> &'static str {
        match (self.is_leader(), self.listed.is_learner) {
            (true, _) => "leader",
            (_, true) => "learner",
            _ => "follower",
        }
    }

    pub(super) fn is_quarantined(&self) -> bool {
        let mut errors = self.reached.iter().flat_map(|reached| &reached.status.errors);
        errors.any(|error| error.starts_with("quarantined"))
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.listed.name.as_str() {
            "" => write!(f, "member {}", self.id()),
            name => write!(f, "member {}", drystone_common::text::escape(name.as_bytes())),
        }
    }
}

impl Survey {
    pub(super) async fn take(context: &mut Context<'_>) -> Result<Self, Failure> {
        let [] = exact_args(context, "migrate commands take no arguments")?;
        let formats = [Format::Simple, Format::Table, Format::Json];
        let settings = context.settings(&formats, Limit::Command, false)?;
        let given = context.endpoints(&settings).await?;
        let (settings, listed) = list(settings.without_retries(), &given).await?;
        // A gRPC proxy lists itself instead of the members, without an ID.
        if listed.iter().any(|member| member.id == 0) {
            return Err(Failure::arguments(
                "the endpoint is a gRPC proxy, but migrate must reach each member. Pass the members' client URLs as --endpoints",
            ));
        }

        let format = settings.printer.format;
        let mut survey = Self { format, members: Vec::new(), unequal_state: Vec::new() };
        let mut rounds = Vec::new();
        for _ in 0..state::ROUNDS {
            let ask = |it: &pb::Member| Member::ask(settings.clone(), it.clone(), given.clone());
            survey.members = listed.iter().map(ask).collect::<JoinSet<_>>().join_all().await;
            survey.members.sort_by_key(|member| (member.listed.name.clone(), member.listed.id));
            rounds.push(survey.samples());
            survey.unequal_state = state::unequal_state(&rounds);
            if survey.unequal_state.is_empty() {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(survey)
    }

    pub(super) fn reached(&self) -> impl Iterator<Item = (&Member, &Reached)> {
        self.members.iter().filter_map(|member| Some((member, member.reached.as_ref().ok()?)))
    }

    /// Whether a member's client URL leads to other members too, as a loopback address or a load balancer
    /// does. A failure there says nothing about this member.
    pub(super) fn shares_client_url(&self, member: &Member) -> bool {
        let others = self.members.iter().filter(|other| other.listed.id != member.listed.id);
        let mut urls = others.flat_map(|other| &other.listed.client_ur_ls);
        urls.any(|url| member.listed.client_ur_ls.contains(url))
            || matches!(member.reached, Err(Unreached::OtherMember(_)))
    }

    pub(super) fn drystones(&self) -> impl Iterator<Item = (&Member, &MigrationStatus)> {
        self.reached().filter_map(|(member, reached)| Some((member, reached.migration.as_ref()?)))
    }

    pub(super) fn is_open(&self) -> bool {
        self.drystones().all(|(_, status)| status.open_to_etcd)
    }

    /// The committed entries that a member has not applied.
    pub(super) fn lag(&self, member: &Member) -> Option<u64> {
        let committed = self.reached().map(|(_, reached)| reached.status.raft_index).max()?;
        Some(committed.saturating_sub(member.reached.as_ref().ok()?.status.raft_applied_index))
    }

    /// The newest comparison that found a member equal to another one.
    pub(super) fn last_equal(&self, member: &Member) -> Option<&Comparison> {
        let id = member.listed.id;
        let with_it = self.drystones().flat_map(|(asker, status)| {
            status
                .comparisons
                .iter()
                .filter(move |it| [asker.listed.id, it.member_id].contains(&id))
        });
        with_it.filter(|it| it.equal_revision > 0).min_by_key(|it| it.equal_seconds_ago)
    }

    fn samples(&self) -> Vec<Sample> {
        let sample = |(member, reached): (&Member, &Reached)| {
            let local = reached.migration.as_ref().map(|status| status.auth_revision);
            Sample {
                id: member.listed.id,
                name: member.to_string(),
                committed: reached.status.raft_index,
                applied: reached.status.raft_applied_index,
                auth_revision: reached.auth.as_ref().map(|auth| auth.auth_revision).or(local),
                alarms: reached.alarms(),
                members: reached.members.clone(),
            }
        };
        self.reached().map(sample).collect()
    }

    /// An obstacle for each voter that has a leader, but did not give what members are compared by.
    pub(super) fn uncompared(&self) -> Vec<String> {
        let unread = self.reached().filter(|(member, _)| !member.is_quarantined());
        let obstacle = |(member, reached): (&Member, &Reached)| {
            let error = reached.read_error.as_ref()?;
            Some(format!(
                "{member} cannot be compared ({error}): make sure that it can reach the leader \
                 and that you have the root role, then run the check again"
            ))
        };
        unread.filter_map(obstacle).collect()
    }

    /// Whether hashing would pause an etcd for too long.
    pub(super) fn is_large(&self) -> bool {
        self.reached().any(|(_, it)| it.status.db_size_in_use.unsigned_abs() > HASHED_BYTES_MAX)
    }

    /// The obstacle that hashes show. A compaction between two members spoils a try.
    pub(super) async fn unequal_keys(&self, context: &mut Context<'_>) -> Option<String> {
        let mut found = None;
        for _ in 0..if self.is_large() { 1 } else { TRIES } {
            found = Some(self.compare_hashes(context).await.err()?);
        }
        found
    }

    /// An obstacle for each member that serves the v2 API.
    pub(super) async fn v2_apis(&self) -> Vec<String> {
        let mut obstacles = Vec::new();
        for (member, reached) in
            self.reached().filter(|(_, it)| it.etcd().is_some_and(|it| it[1] < 6))
        {
            let asked = reached
                .client
                .with_deadline(async { Ok(http_get(&reached.client, "/v2/stats/store").await) });
            if matches!(asked.await, Ok(Ok(_))) {
                obstacles.push(format!(
                    "{member} serves the v2 API, which Drystone does not support: copy the v2 \
                     keys to v3, delete the v2 keys, and restart the member without --enable-v2"
                ));
            }
        }
        obstacles
    }

    /// One voter at a time: etcd applies nothing while it hashes.
    async fn compare_hashes(&self, context: &mut Context<'_>) -> Result<(), String> {
        let mut revision = 0;
        let mut hashes = Vec::new();
        let mut last = None;
        for (member, Reached { client, .. }) in
            self.reached().filter(|(_, it)| it.members.is_some())
        {
            if context.shows_progress {
                context.err(format!("hashing the keys of {member}"));
            }
            let hash = async |revision| {
                // After this it has the revision of the first member.
                client.member_list(pb::MemberListRequest { linearizable: true }).await?;
                let newest = client.hash_kv(pb::HashKvRequest { revision }).await?;
                Ok((newest.revision(), newest.hash, newest.compact_revision))
            };
            let failed = |error: Error| {
                let error = call_message(&error);
                format!(
                    "{member} did not return a hash ({error}): retry as a user with the root \
                     role, and with a longer --command-timeout"
                )
            };
            // For the revision of a compaction members answer differently, unless none is named.
            let is_idle = client
                .status(pb::StatusRequest {})
                .await
                .map_err(failed)?
                .header
                .is_some_and(|it| it.revision == revision);
            let mut answer = hash(if is_idle { 0 } else { revision }).await.map_err(failed)?;
            if revision == 0 {
                revision = answer.0;
            } else if is_idle && answer.0 != revision {
                answer = hash(revision).await.map_err(failed)?;
            }
            hashes.push((member.to_string(), (answer.1, answer.2)));
            last = Some(client);
        }
        let compacted = hashes.iter().map(|(_, (_, compacted))| compacted);
        if compacted.collect::<BTreeSet<_>>().len() > 1 {
            return Err(
                "the members' hashes cannot be compared because their compacted revisions \
                 differ: run the check again when no compaction is in progress"
                    .to_owned(),
            );
        }
        let Some((groups, client)) = state::unequal_groups(hashes.into_iter()).zip(last) else {
            return Ok(());
        };
        let key = "\0".into();
        let range_end = "\0".into();
        let count =
            pb::RangeRequest { key, range_end, revision, count_only: true, ..Default::default() };
        if client.range(count).await.is_ok_and(|keys| keys.count == 0) {
            let text = "the hashes differ, which is expected while etcd compacts a store that \
                        has no keys";
            return Err(format!("{text}: write a key, then run the check again"));
        }
        Err(state::difference("hash", &groups))
    }
}

/// The members, and settings with a token, from the first endpoint that gives them. Learners and
/// quarantined members do not.
async fn list(
    settings: Settings,
    endpoints: &[String],
) -> Result<(Settings, Vec<pb::Member>), Failure> {
    let mut listed = Err(Failure::arguments("no endpoints were specified"));
    for endpoint in endpoints {
        listed = async {
            let client = settings.client(std::slice::from_ref(endpoint)).await?;
            let list = client.member_list(pb::MemberListRequest { linearizable: false }).await?;
            Ok((settings.clone().with_token(client.token()), list.members))
        }
        .await;
        if listed.is_ok() {
            break;
        }
    }
    listed
}
