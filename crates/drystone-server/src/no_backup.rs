//! Replaces `backup.rs` without the feature `backup`: `--backup-url` is refused.
#![allow(clippy::unused_async, reason = "the signatures are those of backup.rs")]

use crate::member::cluster::Cluster;
use crate::member::reader::Reader;
use crate::member::threads::OnAppend;
use std::sync::Arc;
use tokio::sync::watch;

#[derive(Debug)]
pub(crate) enum Backup {}

pub(crate) fn open_archive(config: &drystone_config::Config) -> anyhow::Result<()> {
    anyhow::ensure!(
        config.backup.is_none(),
        "--backup-url needs a build with the feature `backup`"
    );
    Ok(())
}

impl Backup {
    pub(crate) fn open(
        reader: &Reader,
        _: drystone_member::LogReader,
    ) -> anyhow::Result<Option<Self>> {
        open_archive(&reader.cluster.config).map(|()| None)
    }

    pub(crate) fn push(&self, _: &[drystone_types::Entry], _: &drystone_machine::Machine) {}

    pub(crate) async fn flush(&self) {}
}

impl OnAppend for Backup {
    fn appending(&self, _: &[drystone_types::Entry], _: drystone_types::Term) {}
}

pub(crate) async fn archive(_: Arc<Cluster>, _: Option<Arc<Backup>>, _: watch::Receiver<bool>) {}
