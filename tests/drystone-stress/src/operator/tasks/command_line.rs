//! Generates the flags of a command.

use crate::operator::catalog::Value;
use crate::operator::cluster::Operator;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

pub(super) const KEEP_USERS: &str = "--keep-users";
pub(super) const RESTORE_USERS: &str = "--restore-users";

/// A command line that owns its words.
#[derive(Clone, Debug)]
pub(super) struct CommandLine(Vec<String>);

impl CommandLine {
    pub(super) fn args(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.0.iter().any(|arg| arg.split('=').next() == Some(flag))
    }

    pub(super) fn chooses_accounts(&self) -> bool {
        self.has(KEEP_USERS) || self.has(RESTORE_USERS)
    }

    pub(super) fn extend(&mut self, args: impl IntoIterator<Item = impl Into<String>>) {
        self.0.extend(args.into_iter().map(Into::into));
    }

    /// A run that has failed may have created the file, and no run overwrites it.
    pub(super) fn rename_new_file(&mut self) {
        self.0.iter_mut().filter(|arg| arg.starts_with("--save-to=")).for_each(|arg| arg.push('_'));
    }

    pub(super) fn remove(&mut self, switch: &str) {
        self.0.retain(|arg| arg != switch);
    }
}

impl Operator {
    /// Tosses a coin for each of the command's optional flags.
    pub(super) async fn draw(&mut self, args: &[&str]) -> anyhow::Result<CommandLine> {
        let mut line = CommandLine(args.iter().map(ToString::to_string).collect());
        for (flag, value) in self.setup.coverage.catalog.optional_flags(args) {
            if !self.coin() {
                continue;
            }

            let value = match value {
                None => String::new(),
                Some(Value::OneOf(values)) => format!("={}", self.choose(values)),
                Some(Value::ClusterId) => format!("={}", self.cluster_id().await?),
                Some(Value::NewFile) => format!("={:x}.db", self.dice.random::<u64>()),
            };
            line.extend([flag + &value]);
        }

        if line.has(KEEP_USERS) && line.has(RESTORE_USERS) {
            line.remove(self.choose(&[KEEP_USERS, RESTORE_USERS]));
        }
        Ok(line)
    }

    /// Decides about an optional flag or command. A sweep takes them all.
    pub(super) fn coin(&mut self) -> bool {
        self.dice.random::<bool>() || self.setup.options.is_sweep
    }

    pub(super) fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.dice).expect("there are choices")
    }

    pub(super) async fn cluster_id(&mut self) -> anyhow::Result<String> {
        let header = self.status(self.started()[0]).await?.header.unwrap_or_default();
        Ok(format!("{:x}", header.cluster_id))
    }

    /// The flags that a command needs or may have beside the URL of the archive.
    pub(super) async fn archive_flags(&mut self) -> anyhow::Result<Vec<String>> {
        let key = format!("--backup-key-file={}", self.path("key"));
        let cluster = format!("--backup-cluster={}", self.cluster_id().await?);
        let flags = [self.setup.options.has_key.then_some(key), self.coin().then_some(cluster)];
        Ok(flags.into_iter().flatten().collect())
    }

    /// May let a command read compacted history from the archive.
    pub(super) async fn offer_archive(&mut self, line: &mut CommandLine) -> anyhow::Result<()> {
        if self.setup.options.has_archive && self.coin() {
            line.extend([format!("--backup={}", self.archive_url())]);
            line.extend(self.archive_flags().await?);
        }
        // That flag is only for a point in the archive.
        if let Some(at) =
            line.0.iter().position(|it| it == "--to").filter(|_| line.has("--backup-cluster"))
        {
            line.0[at + 1].insert_str(0, "backup:");
        }
        Ok(())
    }
}
