//! Opens snapshots and states of a backup. `drystone utl` converts what needs RocksDB to be read.

use crate::PrivateDir;
use crate::error::{Error, Result};
use crate::file::{StoreFile, unreadable};
use crate::identity::Identity;
use crate::point::Point;
use crate::progress::Progress;
use crate::temp_table::blocking;
use crate::time::format_time;
use drystone_snapshot::SnapshotFile;
use drystone_snapshot::checkpoint::is_archive;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::OnceLock;
use tokio::process::Command;

/// What `utl backup export --write-out=json` prints about its choice of a state.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct ExportReport {
    /// The backup is readable, but cannot give the requested state.
    pub is_missing: bool,
    /// In hexadecimal.
    pub cluster: String,
    /// The time of the state, in milliseconds since 1970.
    pub time_ms: u64,
    /// False if the state belongs to another cluster lineage than the one that was asked for.
    pub matches_lineage: bool,
    /// What else the operator may have meant.
    pub notes: Vec<String>,
}

static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Says where the program `drystone` is. By default it is looked for in `PATH`.
pub fn set_program(path: PathBuf) {
    PROGRAM.get_or_init(|| path);
}

/// A continuous backup, with the flags of `drystone utl backup`.
#[derive(Clone, Default)]
pub struct Backup {
    /// The servers' `--backup-url`.
    pub url: String,
    /// Their `--backup-key-file`, and earlier ones.
    pub key_files: Vec<String>,
    /// The id of the cluster in hexadecimal digits, for a [`Point::Backup`].
    pub cluster: Option<String>,
    /// The only timeline to look at, for a [`Point::Backup`].
    pub timeline: Option<String>,
}

/// Does not print the URL, which may have a password.
impl std::fmt::Debug for Backup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backup").finish_non_exhaustive()
    }
}

impl Backup {
    /// A command of `drystone utl backup`. With a `cluster` it reads only that cluster's history, unless
    /// the user has `chosen` the backup. Only then do [`Backup::cluster`] and [`Backup::timeline`] count.
    pub(crate) fn command(&self, name: &str, cluster: Option<Identity>, chosen: bool) -> Command {
        let mut command = utl();
        command.args(["backup", name, &self.url]);
        command.args(self.key_files.iter().map(|file| format!("--key-file={file}")));
        let keeps_ids = cluster.is_none() || chosen;
        let named = if keeps_ids { self.cluster.clone() } else { None };
        let timeline = if keeps_ids { self.timeline.clone() } else { None };
        let id = named.or(cluster.map(|cluster| format!("{:x}", cluster.id)));
        command.args(id.map(|id| format!("--cluster={id}")));
        command.args(timeline.map(|id| format!("--timeline={id}")));
        if let Some(Identity { history, .. }) = cluster.filter(|cluster| cluster.history != 0) {
            command.arg(format!("--history={history:x}")).args(chosen.then_some("--any-history"));
        }
        command
    }

    /// [`snapshot_records`] for the state that these flags of `utl backup export` choose. Sets `cluster` to the one
    /// that was read.
    ///
    /// # Errors
    /// When the backup does not have that state.
    pub async fn records(
        &mut self,
        flags: &[String],
        progress: &Progress,
    ) -> Result<(SnapshotFile, String)> {
        let mut command = self.command("export", None, true);
        command.args(flags).arg("--write-out=json");
        progress.set("reading the backup into a temporary directory", 0);
        let exported = Exported::by(command, "the backup").await?;
        let name = match &exported.report {
            ExportReport { time_ms: 0, .. } => "the backup".to_owned(),
            it => format!("the backup of cluster {} as of {}", it.cluster, format_time(it.time_ms)),
        };
        self.cluster.get_or_insert_with(|| exported.report.cluster.clone());
        exported.open(name, progress, records).await
    }

    /// A plain revision or time is always of the current history of `cluster`.
    pub(crate) async fn open(
        &self,
        point: &Point,
        cluster: Option<Identity>,
        progress: &Progress,
    ) -> Result<StoreFile> {
        let mut command = self.command("export", cluster, matches!(point, Point::Backup(_)));
        command.args(match point.within_source() {
            Point::Revision(revision) => Some(format!("--to-revision={revision}")),
            Point::Time(ms) => Some(format!("--to-time=@{}.{:03}", ms / 1_000, ms % 1_000)),
            _ => None,
        });
        progress.set("restoring the backup into a temporary directory", 0);
        command.arg("--write-out=json");
        let exported = Exported::by(command, "the backup").await?;
        let ExportReport { is_missing, matches_lineage, .. } = exported.report;
        match exported.open("the backup".to_owned(), progress, StoreFile::open).await {
            Ok(mut file) => {
                file.is_of_backup = matches_lineage;
                Ok(file)
            }
            Err(Error::Unreadable(cause)) if is_missing => Err(Error::Unreadable(format!(
                "{cause}. Run `drystone utl backup list` to see other cluster lineages. To \
                     read one, use backup:POINT with --backup-timeline or --backup-cluster"
            ))),
            Err(error) => Err(error),
        }
    }
}

pub(crate) async fn open_snapshot(path: &Path, progress: &Progress) -> Result<StoreFile> {
    open_snapshot_with(path, progress, StoreFile::open).await
}

/// Verifies a snapshot of either format, and opens its records without indexing them.
///
/// # Errors
/// When it cannot be read, or is corrupted.
pub async fn snapshot_records(path: &Path, progress: &Progress) -> Result<(SnapshotFile, String)> {
    open_snapshot_with(path, progress, records).await
}

/// Opens a file in etcd's format. The text is its name for people.
type Opener<T> = fn(&Path, String, &Progress) -> Result<T>;

fn records(path: &Path, name: String, progress: &Progress) -> Result<(SnapshotFile, String)> {
    let file = crate::file::open_verified(path, &name, progress)?;
    drystone_snapshot::version::refuse_newer(&file)
        .map_err(|error| unreadable(&name, &error.to_string()))?;
    Ok((file, name))
}

async fn open_snapshot_with<T: Send + 'static>(
    path: &Path,
    progress: &Progress,
    open: Opener<T>,
) -> Result<T> {
    let name = path.display().to_string();
    let path = path.to_owned();
    let progress = progress.clone();
    // Opening a pipe would wait for ever.
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        return Err(unreadable(
            &name,
            "it is not a regular file. Use a file created by `snapshot save`",
        ));
    }
    if !File::open(&path)
        .and_then(is_archive)
        .map_err(|error| unreadable(&name, &error.to_string()))?
    {
        return blocking(move || open(&path, name, &progress)).await;
    }
    let mut command = utl();
    command.args(["export", "--from-snapshot"]).arg(path);
    progress.set("converting the snapshot", 0);
    Exported::by(command, &name).await?.open(name, &progress, open).await
}

fn utl() -> Command {
    let mut command = Command::new(PROGRAM.get().map_or(Path::new("drystone"), |path| path));
    // The binary may be installed under another program's name.
    command.arg0("drystone").arg("utl").kill_on_drop(true);
    command
}

/// A temporary directory for the files of `command`.
pub(crate) fn private_directory(command: &mut Command) -> Result<PrivateDir> {
    let dir = PrivateDir::create(&std::env::temp_dir()).map_err(Error::temporary)?;
    command.stdin(dir.share().map_err(Error::temporary)?);
    Ok(dir)
}

pub(crate) fn does_not_start(name: &str, error: &std::io::Error) -> Error {
    unreadable(name, &format!("cannot run the drystone binary: {error}"))
}

/// Fails with the command's error, unless it has succeeded.
pub(crate) fn require_success(name: &str, status: ExitStatus, stderr: &[u8]) -> Result<()> {
    if status.success() {
        return Ok(());
    }
    let said = with_own_flags(&String::from_utf8_lossy(stderr));
    let cause = if said.is_empty() { status.to_string() } else { said };
    Err(unreadable(name, cause.trim().trim_start_matches("Error: ")))
}

/// Gives the flags in a message of `utl` the names that they have here. A path that contains such a name is left alone.
fn with_own_flags(text: &str) -> String {
    let words = text.split_inclusive([' ', '\n', '(', ')', '`', '=', ':', ',', '.', ';']);
    String::from_iter(words.map(
        |word| match word.trim_end_matches(|it: char| !it.is_alphabetic()) {
            "--key-file" | "--cluster" | "--timeline" => word.replacen("--", "--backup-", 1),
            _ => word.to_owned(),
        },
    ))
}

/// The outcome of a command that takes the name of a snapshot to write.
struct Exported {
    dir: PrivateDir,
    output: std::process::Output,
    /// The default for a command that prints none, such as an older `drystone` in `PATH`.
    report: ExportReport,
}

impl Exported {
    const FILE: &str = "snapshot.db";

    async fn by(mut command: Command, name: &str) -> Result<Self> {
        let dir = private_directory(&mut command)?;
        let output = command.arg(dir.path().join(Self::FILE)).output().await;
        let output = output.map_err(|error| does_not_start(name, &error))?;
        let report = serde_json::from_slice(&output.stdout).unwrap_or_default();
        Ok(Self { dir, output, report })
    }

    async fn open<T: Send + 'static>(
        self,
        mut name: String,
        progress: &Progress,
        open: Opener<T>,
    ) -> Result<T> {
        require_success(&name, self.output.status, &self.output.stderr)?;
        name.extend(self.report.notes.iter().map(|note| format!(" ({})", with_own_flags(note))));

        let (path, progress) = (self.dir.path().join(Self::FILE), progress.clone());
        blocking(move || open(&path, name, &progress)).await
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_whole_flags_are_renamed() {
        assert_eq!(
            super::with_own_flags(
                "/srv/a--cluster: use --cluster=1 (--timeline 2), not --clusters"
            ),
            "/srv/a--cluster: use --backup-cluster=1 (--backup-timeline 2), not --clusters"
        );
    }
}
