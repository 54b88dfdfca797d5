//! Who made a revision, and when. The members' audit trails know that, and so does the backup.

use crate::backup_log::LogStart;
use crate::diff::Change;
use crate::error::Result;
use crate::index::Index;
use crate::inspector::Inspector;
use crate::members::{Member, ask_each};
use crate::temp_table::{Messages, TableWriter};
use crate::times::Times;
use crate::view::View;
use drystone_api::activitypb::activity_client::ActivityClient;
use drystone_api::activitypb::{AuthorsRequest, Authorship};
use drystone_common::KeySelection;
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};

/// What a member takes in one call.
const REVISIONS_PER_CALL: usize = 1_000;

/// Such as `by alice from 10.0.0.7:41524`; empty if that is unknown.
#[must_use]
pub fn by_whom(author: &Authorship) -> String {
    match (&*author.user, &*author.address) {
        _ if author.operation == "lease_expire" => "by lease expiry".to_owned(),
        ("", "") => String::new(),
        (user, "") => format!("by {user}"),
        ("", address) => format!("from {address}"),
        (user, address) => format!("by {user} from {address}"),
    }
}

/// [`by_whom`] without the port, which differs for each run of a command.
#[must_use]
pub fn client_of(author: &Authorship) -> String {
    let host = author.address.rsplit_once(':').map_or(&*author.address, |(host, _)| host);
    by_whom(&Authorship { address: host.to_owned(), ..author.clone() })
}

/// What the members know of authors.
#[derive(Debug, Default)]
pub(crate) struct MemberAuthors {
    members: Vec<Member>,
    pub(crate) times: Times,
}

impl MemberAuthors {
    /// Knows nothing if there is no cluster, or the user may not ask.
    pub(crate) async fn of(inspector: &Inspector) -> Self {
        let members = async { inspector.cluster()?.members().await };
        let (members, times) = tokio::join!(members, inspector.times());
        Self { members: members.unwrap_or_default(), times }
    }

    /// Each of the revisions. One that no trail has may have its time, and has no operation.
    pub(crate) async fn find(&self, revisions: BTreeSet<i64>) -> BTreeMap<i64, Authorship> {
        let with_time = |revision| Authorship {
            revision,
            time_ms: self.times.of(revision).unwrap_or(0),
            ..Authorship::default()
        };
        let mut found =
            BTreeMap::from_iter(revisions.iter().map(|revision| (*revision, with_time(*revision))));
        let attempt = |transport, request| async move {
            ActivityClient::new(transport).authors(request).await
        };
        for some in Vec::from_iter(revisions).chunks(REVISIONS_PER_CALL) {
            let Ok(answered) =
                ask_each(&self.members, AuthorsRequest { revisions: some.to_vec() }, attempt).await
            else {
                break;
            };
            let authors = answered.answers.into_iter().flat_map(|(_, response)| response.authors);
            found.extend(authors.map(|author| (author.revision, author)));
        }
        found
    }
}

impl Inspector {
    /// What the members know of some revisions of the cluster. An unknown time is 0.
    pub async fn authors(&self, revisions: BTreeSet<i64>) -> BTreeMap<i64, Authorship> {
        if revisions.is_empty() {
            return BTreeMap::new();
        }
        MemberAuthors::of(self).await.find(revisions).await
    }
}

/// Who made the last change of each key in a difference.
#[derive(Debug, Default)]
pub struct DiffAuthors {
    members: MemberAuthors,
    /// The later state, unless its revisions are not those of the cluster.
    revision: Option<i64>,
    /// The deletions that the cluster still has.
    deletions: Option<Index>,
    /// Encoded [`Authorship`]s from the backup, by key.
    logged: Option<Messages>,
}

impl DiffAuthors {
    /// Asks the members. Nothing is known unless `to` is of the cluster's history and follows `from`.
    ///
    /// # Errors
    /// If the cluster's deletions cannot be read.
    pub async fn new(
        inspector: &Inspector,
        from: &View,
        to: &View,
        selection: &KeySelection,
    ) -> Result<Self> {
        if from.revision >= to.revision || !inspector.has_history_of(to) {
            return Ok(Self::default());
        }
        let members = MemberAuthors::of(inspector).await;
        let mut deletions = None;
        // etcd knows neither authors nor times, and would be read for nothing.
        if let Ok(cluster) = inspector.cluster()
            && members.times.is_known()
        {
            deletions = Some(cluster.deletions(selection, from.revision, to.revision).await?);
        }
        Ok(Self { members, revision: Some(to.revision), deletions, logged: None })
    }

    /// Reads the backup too, which takes as long as a restore.
    ///
    /// # Errors
    /// If it cannot be read.
    pub async fn add_backup(
        &mut self,
        inspector: &Inspector,
        from: &View,
        selection: &KeySelection,
    ) -> Result<()> {
        let Some(last_revision) = self.revision else { return Ok(()) };
        let table = TableWriter::<&[u8], &[u8]>::new()?;
        let read = inspector.read_log(
            selection,
            LogStart::Revision(from.revision + 1),
            last_revision,
            |change| {
                let is_between = change.author.revision > from.revision;
                table.insert(
                    is_between.then_some((&change.key[..], &change.author.encode_to_vec()[..])),
                )
            },
        );
        read.await?;
        self.logged = Some(table.finish()?);
        Ok(())
    }

    /// One for each change. What is unknown is 0 or empty.
    ///
    /// # Errors
    /// If a temporary file cannot be read.
    pub async fn of(&self, changes: &[Change]) -> Result<Vec<Authorship>> {
        let mut authors = Vec::new();
        for change in changes {
            let revision = self.revision_of(change)?;
            // The backup may end before a key's last change.
            let logged =
                self.logged(&change.key)?.filter(|it| revision == 0 || it.revision == revision);
            authors.push(logged.unwrap_or(Authorship { revision, ..Authorship::default() }));
        }
        let is_open = |author: &Authorship| author.revision > 0 && author.operation.is_empty();
        let found = self
            .members
            .find(authors.iter().filter(|it| is_open(it)).map(|it| it.revision).collect())
            .await;
        for author in authors.iter_mut().filter(|it| is_open(it)) {
            *author = found[&author.revision].clone();
        }
        Ok(authors)
    }

    /// Whether the backup may know more of this author, and was not read yet.
    #[must_use]
    pub fn may_know_more(&self, author: &Authorship) -> bool {
        self.revision.is_some() && self.logged.is_none() && author.operation.is_empty()
    }

    fn revision_of(&self, change: &Change) -> Result<i64> {
        match (self.revision, &change.after, &self.deletions) {
            (Some(_), Some(pair), _) => Ok(pair.mod_revision),
            (Some(_), None, Some(deletions)) => deletions.last_revision(&change.key),
            _ => Ok(0),
        }
    }

    fn logged(&self, key: &[u8]) -> Result<Option<Authorship>> {
        self.logged.as_ref().map_or(Ok(None), |table| table.get(key))
    }
}
