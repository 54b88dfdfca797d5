//! `check perf` and `check datascale`: puts a load on the servers and judges how they take it.

mod load;
mod memory;
mod verdict;

use drystone_common::text::shell_word;
use std::future::Future;
use std::time::Duration;

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Error};
use indicatif::{ProgressBar, ProgressStyle};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::range::bounds;
use crate::context::{Context, Limit, Settings};
use crate::exit::{Exit, Failure};
use crate::print::ANY;
use crate::tree::{Cleanup, DatascaleFlags, PerfFlags};
use load::{PutSchedule, PutWorkload};

/// A size of the load, with etcdctl's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Size {
    names: [&'static str; 2],
    clients: u32,
    /// Writes per second of `check perf`.
    rate: u32,
    /// Pairs that `check datascale` writes.
    pairs: u64,
}

const SIZES: [Size; 4] = [
    Size { names: ["s", "small"], clients: 50, rate: 150, pairs: 10_000 },
    Size { names: ["m", "medium"], clients: 200, rate: 1_000, pairs: 100_000 },
    Size { names: ["l", "large"], clients: 500, rate: 8_000, pairs: 1_000_000 },
    Size { names: ["xl", "xLarge"], clients: 1_000, rate: 15_000, pairs: 3_000_000 },
];

const PERF_DURATION: Duration = Duration::from_secs(60);
const PERF_KEY_BYTES: usize = 256;
const PERF_VALUE_BYTES: usize = 1024;

const DATASCALE_KEY_BYTES: usize = 512;
const DATASCALE_VALUE_BYTES: usize = 512;

/// Timeout of deletion, compaction and defragmentation after the load.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn perf(context: &mut Context<'_>, flags: &PerfFlags) -> Result<Exit, Failure> {
    let size = size(&flags.load)?;
    let check = Check::start(context, size, &flags.prefix).await?;
    let load = PutWorkload {
        prefix: check.prefix.clone(),
        key_bytes: PERF_KEY_BYTES,
        value_bytes: PERF_VALUE_BYTES,
        schedule: PutSchedule::Rate { per_second: size.rate, duration: PERF_DURATION },
    };
    let bar = bar(context, PERF_DURATION.as_secs(), "{elapsed} {wide_bar} {pos}/{len} s");
    let results = load::run(&check.clients, load, &bar).await;
    bar.finish_and_clear();
    let deleted = limited(check.clients[0].delete_range(check.all())).await?;
    check.clean_up(context, flags.cleanup, deleted.header).await?;
    let (lines, passed) = verdict::perf(&results, size.rate);
    context.out(lines)?;
    Ok(if passed { Exit::SUCCESS } else { Exit::ERROR })
}

pub(crate) async fn datascale(
    context: &mut Context<'_>,
    flags: &DatascaleFlags,
) -> Result<Exit, Failure> {
    let size = size(&flags.load)?;
    let check = Check::start(context, size, &flags.prefix).await?;
    let first = check.settings.client(&check.endpoints[..1]).await?;
    let Some(before) = resident_bytes(context, &first, "before").await? else {
        return Ok(Exit::ERROR);
    };
    let pairs = size.pairs;
    let clients = size.clients;
    let bytes = DATASCALE_KEY_BYTES + DATASCALE_VALUE_BYTES;
    context.out(format!(
        "Start data scale check for work load [{pairs} key-value pairs, {bytes} bytes per \
         key-value, {clients} concurrent clients].\n"
    ))?;
    let load = PutWorkload {
        prefix: check.prefix.clone(),
        key_bytes: DATASCALE_KEY_BYTES,
        value_bytes: DATASCALE_VALUE_BYTES,
        schedule: PutSchedule::Count(pairs),
    };
    let bar = bar(context, pairs, "{elapsed} {wide_bar} {pos}/{len}");
    let results = load::run(&check.clients, load, &bar).await;
    bar.finish_and_clear();
    let after = resident_bytes(context, &first, "after").await?;
    // Deleting millions of keys takes as long as it takes.
    let deleted = check.clients[0].delete_range(check.all()).await?;
    check.clean_up(context, flags.cleanup, deleted.header).await?;
    let Some(after) = after else { return Ok(Exit::ERROR) };
    let (lines, passed) = verdict::datascale(&results, after - before);
    context.out(lines)?;
    Ok(if passed { Exit::SUCCESS } else { Exit::ERROR })
}

/// The size that `--load` names.
fn size(name: &str) -> Result<Size, Failure> {
    let named = SIZES.into_iter().find(|size| size.names.contains(&name));
    named.ok_or_else(|| Failure::feature(format!("unknown load option {name}")))
}

/// A bar on standard error, which is drawn only on a terminal.
fn bar(context: &Context<'_>, total: u64, template: &str) -> ProgressBar {
    let bar = if context.shows_progress { ProgressBar::new(total) } else { ProgressBar::hidden() };
    bar.with_style(ProgressStyle::with_template(template).expect("the templates are valid"))
}

async fn resident_bytes(
    context: &mut Context<'_>,
    client: &Client,
    when: &str,
) -> Result<Option<f64>, Failure> {
    match memory::resident_bytes(client).await {
        Ok(bytes) => Ok(Some(bytes)),
        Err(reason) => {
            let name = memory::RESIDENT;
            context.out(format!(
                "{reason}\nFAIL: Could not read {name} {when} the put operations.\n"
            ))?;
            Ok(None)
        }
    }
}

async fn limited<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Failure> {
    let answer = tokio::time::timeout(CLEANUP_TIMEOUT, call).await;
    answer.unwrap_or(Err(Error::Deadline)).map_err(|error| Failure::call(&error))
}

/// The connections of one check, and the keys that belong to it.
struct Check {
    settings: Settings,
    endpoints: Vec<String>,
    /// Each has connections of its own. There is at least one.
    clients: Vec<Client>,
    prefix: Bytes,
}

impl Check {
    /// Connects; fails if there are keys that the clean-up would delete.
    async fn start(context: &mut Context<'_>, size: Size, prefix: &str) -> Result<Check, Failure> {
        let settings = context.settings(ANY, Limit::None, false)?;
        let endpoints = context.endpoints(&settings).await?;
        allow_open_files();
        let mut clients = Vec::new();
        for _ in 0..size.clients {
            clients.push(settings.client(&endpoints).await?);
        }
        let check = Check { settings, endpoints, clients, prefix: prefix.to_owned().into() };
        let pb::DeleteRangeRequest { key, range_end, .. } = check.all();
        let any = pb::RangeRequest { key, range_end, limit: 1, ..Default::default() };
        let found = limited(check.clients[0].range(any)).await?;
        if found.kvs.is_empty() {
            return Ok(check);
        }
        Err(Failure::input(format!(
            "prefix {prefix:?} has keys. Delete with 'etcdctl del --prefix {}' first",
            shell_word(prefix)
        )))
    }

    /// All keys of the check.
    fn all(&self) -> pb::DeleteRangeRequest {
        let (key, range_end) = bounds(&self.prefix, None, true, false);
        pb::DeleteRangeRequest { key, range_end, prev_kv: false }
    }

    /// `--auto-compact` and `--auto-defrag`. `deleted` is the header of the deletion.
    async fn clean_up(
        &self,
        context: &mut Context<'_>,
        flags: Cleanup,
        deleted: Option<pb::ResponseHeader>,
    ) -> Result<(), Failure> {
        if flags.auto_compact {
            let revision = deleted.unwrap_or_default().revision;
            context.out(format!("Compacting with revision {revision}\n"))?;
            let request = pb::CompactionRequest { revision, physical: true };
            limited(self.clients[0].compact(request)).await?;
            context.out(format!("Compacted with revision {revision}\n"))?;
        }
        if flags.auto_defrag {
            for endpoint in &self.endpoints {
                context.out(format!("Defragmenting {endpoint:?}\n"))?;
                let client = self.settings.client(std::slice::from_ref(endpoint)).await?;
                limited(client.defragment(pb::DefragmentRequest {})).await?;
                context.out(format!("Defragmented {endpoint:?}\n"))?;
            }
        }
        Ok(())
    }
}

/// Allows as many open files as the system permits: a large load has more connections than the
/// usual limit.
fn allow_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If it fails, connecting fails, and says so.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}
