//! `dump`: the log and the store as text.

mod entry;
mod record;

use crate::offline::Stopped;
use crate::print::Format;
use clap::{Args, Subcommand};
use drystone_backend::{Table, try_for_each_record};
use drystone_common::text::one_line;
use drystone_types::LogIndex;
use std::io::{self, BufWriter, Write};

/// Bytes of entries that are read at once.
const READ_BYTES: usize = 8 << 20;

#[derive(Debug, Subcommand)]
pub(crate) enum Dump {
    /// Print the WAL entries, one per line. Values and passwords are omitted.
    Log(DumpLog),
    /// Print the store's records, one per line. Values and passwords are omitted.
    Store(DumpStore),
}

#[derive(Debug, Args)]
pub(crate) struct DumpLog {
    #[command(flatten)]
    stopped: Stopped,
    /// The first entry to print.
    #[arg(long, default_value_t = 0, value_name = "INDEX")]
    from: u64,
    /// The last entry to print.
    #[arg(long, default_value_t = u64::MAX, hide_default_value = true, value_name = "INDEX")]
    to: u64,
}

#[derive(Debug, Args)]
pub(crate) struct DumpStore {
    #[command(flatten)]
    stopped: Stopped,
    /// Print only this table: alarm, auth, authRoles, authUsers, cluster, key, lease, members,
    /// members_removed or meta.
    #[arg(long, value_parser = table)]
    table: Option<Table>,
}

fn table(name: &str) -> Result<Table, String> {
    Table::from_name(name).ok_or_else(|| {
        format!(
            "there is no such table; valid tables are {}",
            Table::ALL.map(Table::name).join(", ")
        )
    })
}

pub(crate) fn run(command: &Dump, format: Format) -> anyhow::Result<()> {
    let mut out = Output { out: BufWriter::new(io::stdout().lock()), format };
    let printed = match command {
        Dump::Log(args) => log(args, &mut out),
        Dump::Store(args) => store(args, &mut out),
    };
    let printed = printed.and_then(|()| Ok(out.out.flush()?));
    match printed {
        // A reader that has seen enough is no error.
        Err(error) if is_broken_pipe(&error) => Ok(()),
        printed => printed,
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<io::Error>();
    error.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

/// A line as text, and as JSON.
struct Line {
    text: String,
    json: serde_json::Value,
}

struct Output<W> {
    out: W,
    format: Format,
}

impl<W: Write> Output<W> {
    fn print(&mut self, line: &Line) -> io::Result<()> {
        match self.format {
            Format::Json => writeln!(self.out, "{}", line.json),
            _ => writeln!(self.out, "{}", one_line(&line.text)),
        }
    }
}

fn log(args: &DumpLog, out: &mut Output<impl Write>) -> anyhow::Result<()> {
    let dir = args.stopped.open()?;
    let log = dir.log(LogIndex(u64::MAX))?;
    let first = LogIndex(args.from).max(log.start.index.next());
    let last = LogIndex(args.to).min(log.last.index);
    if first > last {
        return Ok(());
    }
    let mut reader = dir.log_reader();
    let positions = reader.positions(first, last)?;
    let mut wanted = &positions[..];
    while !wanted.is_empty() {
        let entries = reader.read(wanted, READ_BYTES)?;
        if entries.is_empty() {
            anyhow::bail!("cannot read entry {}", wanted[0].index);
        }
        for entry in &entries {
            let is_committed = entry.index <= log.hard_state.commit;
            out.print(&entry::line(entry, is_committed))?;
        }
        wanted = &wanted[entries.len()..];
    }
    Ok(())
}

fn store(args: &DumpStore, out: &mut Output<impl Write>) -> anyhow::Result<()> {
    let dir = args.stopped.open()?;
    let workspace = args.stopped.workspace()?;
    let store = dir.copy_store(&dir.log(LogIndex(u64::MAX))?, &workspace.path("store"))?;
    let tables = args.table.map_or_else(|| Table::ALL.to_vec(), |table| vec![table]);
    for table in tables {
        try_for_each_record(&*store, table, |key, value| {
            anyhow::Ok(out.print(&record::line(table, key, value))?)
        })?;
    }
    Ok(())
}
