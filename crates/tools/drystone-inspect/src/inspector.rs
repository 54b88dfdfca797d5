//! Finds the view that a point means.

use crate::backup::{Backup, open_snapshot};
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::file::StoreFile;
use crate::identity::Identity;
use crate::point::Point;
use crate::progress::Progress;
use crate::times::Times;
use crate::view::{Source, View};
use drystone_client::Client;
use drystone_common::KeySelection;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;

/// States of the backup that stay open: the two sides of a difference.
const OPEN_STATES_MAX: usize = 2;

/// A cluster or a snapshot, and a backup for the history that it no longer has.
#[derive(Debug)]
pub struct Inspector {
    source: Source,
    backup: Option<Backup>,
    progress: Progress,
    quorum_wait: Option<Duration>,
    /// The last used first. The lock allows one restore at a time.
    open_states: Mutex<Vec<OpenState>>,
    /// Held while the backup is read as a log, which restores it too.
    pub(crate) reading_log: Mutex<()>,
    /// Whether the backup shows its authors only to root, as the members do.
    pub(crate) protects_authors: bool,
    is_backup_hidden: AtomicBool,
}

/// A state of the backup, with its point and the cluster that it was opened for.
type OpenState = (Point, Option<Identity>, Arc<StoreFile>);

impl Inspector {
    fn new(source: Source, backup: Option<Backup>, progress: Progress) -> Self {
        Self {
            source,
            backup,
            progress,
            quorum_wait: None,
            open_states: Mutex::default(),
            reading_log: Mutex::default(),
            protects_authors: false,
            is_backup_hidden: AtomicBool::new(false),
        }
    }

    /// Inspects a running cluster. Nothing is sent yet.
    #[must_use]
    pub fn of_cluster(client: Client, backup: Option<Backup>, progress: Progress) -> Self {
        Self::new(Source::Cluster(Cluster { client, connected: Arc::default() }), backup, progress)
    }

    /// Inspects a snapshot or a state of the backup, without a cluster.
    ///
    /// # Errors
    /// If `point` is neither, or cannot be read.
    pub async fn of_snapshot(
        point: &Point,
        backup: Option<Backup>,
        progress: Progress,
    ) -> Result<Self> {
        let file = match point {
            Point::File(path) => open_snapshot(path, &progress).await?,
            Point::Backup(_) => required(backup.as_ref())?.open(point, None, &progress).await?,
            _ => {
                return Err(Error::Invalid(
                    "--snapshot must be a file, backup:now, backup:REVISION or backup:TIME".into(),
                ));
            }
        };
        Ok(Self::new(Source::File(Arc::new(file)), backup, progress))
    }

    /// Makes [`Inspector::now`] take one member's state if no quorum confirms it within this time.
    #[must_use]
    pub fn with_quorum_wait(self, wait: Duration) -> Self {
        Self { quorum_wait: Some(wait), ..self }
    }

    /// For a user who cannot read the backup's files: it then shows authors only to root.
    #[must_use]
    pub fn protecting_authors(self) -> Self {
        Self { protects_authors: true, ..self }
    }

    /// Makes this act as if it had no backup. A tenant could not use it anyway.
    pub fn hide_backup(&self, is_hidden: bool) {
        self.is_backup_hidden.store(is_hidden, Ordering::Relaxed);
    }

    /// The cluster.
    ///
    /// # Errors
    /// If a snapshot is inspected.
    pub fn cluster(&self) -> Result<&Cluster> {
        match &self.source {
            Source::Cluster(cluster) => Ok(cluster),
            Source::File(file) => Err(Error::Invalid(format!(
                "this operation requires a running cluster, but the source is {}",
                file.name
            ))),
        }
    }

    /// The backup.
    #[must_use]
    pub fn backup(&self) -> Option<&Backup> {
        self.backup.as_ref().filter(|_| !self.is_backup_hidden.load(Ordering::Relaxed))
    }

    /// What is being done.
    #[must_use]
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// The times of revisions, as far as they can be had.
    pub async fn times(&self) -> Times {
        async { self.cluster()?.times().await }.await.unwrap_or_default()
    }

    /// When a view's state was current or began, if that is known.
    pub async fn time_of(&self, view: &View) -> Option<u64> {
        if view.time_ms.is_some() || !self.has_history_of(view) {
            return view.time_ms;
        }
        self.times().await.began(view.revision)
    }

    /// The newest state. The user must be allowed to read `key`.
    ///
    /// # Errors
    /// Those of a read.
    pub async fn now(&self, key: &[u8]) -> Result<View> {
        let wait = self.quorum_wait.unwrap_or(Duration::MAX);
        match tokio::time::timeout(wait, self.confirmed(key)).await {
            // A member answers, but has no quorum.
            Ok(Err(Error::Unreadable(_))) if self.quorum_wait.is_some() => {}
            Ok(view) => return view,
            Err(_) => {}
        }
        let revision = self.cluster()?.header(key, true).await?.revision;
        Ok(View { may_be_stale: true, ..View::new(self.source.clone(), revision, &self.progress) })
    }

    /// The prefix of a tenant, if the source is a snapshot that has that tenant.
    ///
    /// # Errors
    /// If the snapshot cannot be read.
    pub fn prefix_in_snapshot(&self, tenant: &str) -> Result<Option<String>> {
        let Source::File(file) = &self.source else { return Ok(None) };
        Ok(file.tenants()?.into_iter().find(|it| it.name == tenant).map(|it| it.prefix))
    }

    /// The newest state, however long a quorum takes.
    pub(crate) async fn confirmed(&self, key: &[u8]) -> Result<View> {
        let revision = match &self.source {
            Source::Cluster(cluster) => match cluster.header(key, false).await {
                Err(Error::Call(error))
                    if error.is_transient() && cluster.header(key, true).await.is_ok() =>
                {
                    return Err(Error::Unreadable(format!(
                        "a member is responding, but the read could not be confirmed by a quorum \
                         ({error}). Check the members with `drystone ctl endpoint status \
                         --cluster`"
                    )));
                }
                header => header?.revision,
            },
            Source::File(file) => file.revision,
        };
        Ok(View::new(self.source.clone(), revision, &self.progress))
    }

    /// The state at a point, for reading the selected keys and no others.
    ///
    /// # Errors
    /// [`Error::NotKept`] if only a backup could have it.
    pub async fn view(&self, point: &Point, selection: &KeySelection) -> Result<View> {
        let kept = match point {
            Point::Now => return self.now(selection.prefix()).await,
            Point::File(path) => return self.in_snapshot(path, selection).await,
            Point::Backup(_) => return self.in_backup(point, selection).await,
            Point::Revision(revision) => self.at_revision(*revision, selection.prefix()).await,
            Point::Time(time_ms) => self.at_time(*time_ms, selection.prefix()).await,
        };
        match kept {
            Err(Error::NotKept(_)) if self.backup().is_some() => {
                self.in_backup(point, selection).await
            }
            Err(Error::NotKept(reason)) => Err(Error::NotKept(format!(
                "{reason}. Use a revision that is still available or a snapshot file, or read \
                 from the continuous backup with --backup URL"
            ))),
            kept => kept,
        }
    }

    async fn at_revision(&self, revision: i64, key: &[u8]) -> Result<View> {
        let now = self.now(key).await?;
        if revision > now.revision {
            let advice = match drystone_go::read::time(&revision.to_string()) {
                Ok(Some(_)) => format!("If you meant a Unix timestamp, use @{revision}"),
                _ => {
                    format!("If you meant a revision from before a restore, use backup:{revision}")
                }
            };
            return Err(Error::Invalid(format!(
                "revision {revision} does not exist: the newest is {now}. {advice}"
            )));
        }
        let oldest = now.oldest_revision_below(key).await?;
        if revision < oldest {
            return Err(Error::NotKept(format!(
                "revision {revision} is compacted: only revisions {oldest} to {} are available",
                now.revision
            )));
        }
        Ok(now.at(revision))
    }

    async fn at_time(&self, time_ms: u64, key: &[u8]) -> Result<View> {
        let cluster = self.cluster().map_err(|_| {
            Error::NotKept("a snapshot does not record when its revisions were written".into())
        })?;
        let times = cluster.times().await?;
        let (revision, until_ms) = times.revision_at(time_ms)?;
        Ok(View {
            time_ms: Some(until_ms),
            clock_offset_ms: times.offset_ms,
            ..self.at_revision(revision, key).await?
        })
    }

    /// Whether a view's revisions are those of the members' trails and of the backup's log. A snapshot file
    /// may be of any cluster, and a backup of any history if one was chosen.
    pub(crate) fn has_history_of(&self, view: &View) -> bool {
        let is_chosen =
            self.backup().is_some_and(|it| it.cluster.is_some() || it.timeline.is_some());
        match &view.source {
            Source::Cluster(_) => true,
            Source::File(file) => file.is_of_backup && (!is_chosen || self.cluster().is_err()),
        }
    }

    /// A file has the keys as the members store them.
    async fn check_same_keys(&self) -> Result<()> {
        if let Source::Cluster(cluster) = &self.source {
            cluster
                .members_unless_proxy(
                    "may strip a namespace prefix from keys, so its keys cannot be compared with \
                     snapshots or backups",
                )
                .await?;
        }
        Ok(())
    }

    /// Checks that the selected keys may be read from the backup, which knows nothing of the user's
    /// permissions. Returns which cluster this is, since several clusters may share a backup.
    pub(crate) async fn cluster_in_backup(
        &self,
        selection: &KeySelection,
    ) -> Result<Option<Identity>> {
        self.check_same_keys().await?;
        match &self.source {
            Source::Cluster(cluster) => {
                let id = cluster.check_readable(&selection.range()).await?.cluster_id;
                let identity = cluster.identify(id).await?;
                refuse_tenant(identity, "the backup")?;
                Ok(Some(identity))
            }
            Source::File(_) => Ok(None),
        }
    }

    async fn in_snapshot(&self, path: &Path, selection: &KeySelection) -> Result<View> {
        self.check_same_keys().await?;
        let file = open_snapshot(path, &self.progress).await?;
        if let Source::Cluster(cluster) = &self.source
            && !file.tenants()?.is_empty()
        {
            refuse_tenant(cluster.identity(selection.prefix()).await?, &file.name)?;
        }
        Ok(self.newest_of(Arc::new(file)))
    }

    async fn in_backup(&self, point: &Point, selection: &KeySelection) -> Result<View> {
        let backup = required(self.backup())?;
        let id = self.cluster_in_backup(selection).await?;
        let mut open = self.open_states.lock().await;
        let found = open.iter().position(|(its, cluster, _)| {
            *cluster == id && *point.within_source() != Point::Now && its == point
        });
        let state = match found {
            Some(at) => open.remove(at),
            None => {
                open.truncate(OPEN_STATES_MAX - 1);
                (point.clone(), id, Arc::new(backup.open(point, id, &self.progress).await?))
            }
        };
        let time_ms =
            if let Point::Time(time_ms) = point.within_source() { Some(*time_ms) } else { None };
        let view = View { time_ms, ..self.newest_of(state.2.clone()) };
        open.insert(0, state);
        Ok(view)
    }

    fn newest_of(&self, file: Arc<StoreFile>) -> View {
        View::new(Source::File(file.clone()), file.revision, &self.progress)
    }
}

/// A tenant passes the permission check for any range, because the cluster adds its prefix. Reads of `source`
/// add no prefix, and would return the keys of others.
fn refuse_tenant(identity: Identity, source: &str) -> Result<()> {
    if identity.tenant == 0 {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "a tenant cannot use {source}, because it contains the keys of the whole cluster. An \
         operator can extract the tenant's keys with `drystone ctl tenant export` or `tenant \
         restore`"
    )))
}

fn required(backup: Option<&Backup>) -> Result<&Backup> {
    backup.ok_or_else(|| Error::Invalid("backup:POINT requires --backup URL".into()))
}
