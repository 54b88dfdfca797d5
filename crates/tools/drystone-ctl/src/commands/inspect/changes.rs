//! `history` and `diff`.

use std::collections::BTreeMap;

use bytes::Bytes;
use drystone_common::text::shell_word;
use drystone_inspect::revert::Plan;
use drystone_inspect::{
    Authorship, Change, Diff, DiffAuthors, History, Inspector, KeySelection, Secrets, View,
    by_whom, format_time,
};

use serde_json::Value;

use super::records::Field;
use super::waiter::Waiter;
use super::{Sources, limit, open_sources, required_point, selection, warn_of};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{DiffFlags, HistoryFlags};

pub(crate) async fn history(
    context: &mut Context<'_>,
    flags: &HistoryFlags,
) -> Result<Exit, Failure> {
    let key = match context.args() {
        [key] if !key.is_empty() => Bytes::from(key.clone()),
        _ => return Err(Failure::arguments("history requires one key as its argument")),
    };
    let of_prefix = format!(
        "To see the changes under a prefix, run `drystone ctl diff {} --from 1h`",
        shell_word(&key)
    );
    if flags.prefix {
        return Err(Failure::arguments(format!(
            "history takes one key, not a prefix. {of_prefix}"
        )));
    }
    let to = required_point("to", Some(&flags.to))?;
    let sources = Sources { points: &[&to], ..Sources::new(&flags.snapshot, &flags.backup) };
    let (inspector, mut waiter, mut records) = open_sources(context, sources).await?;
    let view =
        waiter.wait(inspector.view(&to, &KeySelection::new(key.clone(), Vec::new()))).await?;
    warn_of(context, &view);
    let history =
        read_history(context, &mut waiter, &inspector, view, key.clone(), limit(flags.limit))
            .await?;
    let mut values = Values::new(flags.show_secrets);
    for &revision in &history.revisions {
        let (kind, change) = waiter.wait(history.change(revision)).await?;
        let author = history.author(revision);
        let time = time_of(&author).map(|time| format!(", {time}")).unwrap_or_default();
        let mut fields = vec![
            Field::new("revision", revision),
            Field::new("time", time_of(&author)),
            Field::new("change", kind),
        ];
        let mut text =
            values.describe(&change, &format!("revision {revision}{time}: {kind}"), &mut fields);
        if !by_whom(&author).is_empty() {
            add_remark(&mut text, &by_whom(&author));
        }
        fields.extend(author_fields(author));
        records.entry(context, "version", fields, &text)?;
    }
    records.end_table(context)?;
    if history.revisions.is_empty() {
        context.err(match key.last() {
            Some(b'/') => format!("No versions of this key were found. {of_prefix}."),
            _ if key.contains(&b'\\') => {
                "No versions of this key were found. If the key contains escape sequences, quote \
                 it as $'KEY' in the shell."
                    .to_owned()
            }
            _ => "No versions of this key were found.".to_owned(),
        });
    }
    match (history.limit_of_history(), history.older()) {
        (None, Some(older)) => context.err(format!("To see older versions, pass --to {older}.")),
        (Some(limit), Some(older)) => {
            context.err(format!("{limit} To see older versions, pass --to {older}."))
        }
        (Some(limit), None) if inspector.backup().is_none() => context.err(format!(
            "{limit} To read older history from the continuous backup, pass --backup URL."
        )),
        (Some(limit), None) => context.err(limit),
        (None, None) => {}
    }
    values.finish(context)
}

async fn read_history(
    context: &mut Context<'_>,
    waiter: &mut Waiter,
    inspector: &Inspector,
    view: View,
    key: Bytes,
    limit: usize,
) -> Result<History, Failure> {
    let read = async {
        let mut history = History::of(view, key, limit).await?;
        history.add_authors(inspector).await;
        let from_backup = if history.may_be_in_backup(inspector) {
            history.add_backup(inspector).await
        } else {
            Ok(())
        };
        Ok::<_, Failure>((history, from_backup))
    };
    let (history, from_backup) = waiter.wait(read).await?;
    if let Err(error) = from_backup {
        context.err(format!("Warning: {error}"));
    }
    Ok(history)
}

fn time_of(author: &Authorship) -> Option<String> {
    (author.time_ms > 0).then(|| format_time(author.time_ms))
}

/// They are null where they are unknown, and have no column unless someone is known.
fn author_fields(author: Authorship) -> [Field; 3] {
    let field = if author.operation.is_empty() { Field::without_column } else { Field::new };
    [("operation", author.operation), ("user", author.user), ("address", author.address)]
        .map(|(name, text)| field(name, Some(text).filter(|text| !text.is_empty())))
}

/// Adds a line below the title.
fn add_remark(text: &mut String, remark: &str) {
    let after_title = text.find('\n').map_or(text.len(), |at| at + 1);
    text.insert_str(after_title, &format!("  # {remark}\n"));
}

pub(crate) async fn diff(context: &mut Context<'_>, flags: &DiffFlags) -> Result<Exit, Failure> {
    let selection = selection(context, &flags.selection)?;
    let from = required_point("from", flags.from.as_deref())?;
    let to = required_point("to", Some(&flags.to))?;
    let sources = Sources { points: &[&from, &to], ..Sources::new(&flags.snapshot, &flags.backup) };
    let (inspector, mut waiter, mut records) = open_sources(context, sources).await?;
    let from = waiter.wait(inspector.view(&from, &selection)).await?;
    let to = waiter.wait(inspector.view(&to, &selection)).await?;
    if from.warning() != to.warning() {
        warn_of(context, &from);
    }
    warn_of(context, &to);
    let has_keys_only = flags.keys_only;
    let mut authors = if has_keys_only {
        DiffAuthors::default()
    } else {
        waiter.wait(DiffAuthors::new(&inspector, &from, &to, &selection)).await?
    };
    let mut may_read_backup = inspector.backup().is_some();
    let mut diff = Diff::new(from.clone(), to.clone(), selection.clone());
    let mut values = Values::new(flags.show_secrets);
    let mut counts = BTreeMap::from(["added", "changed", "deleted"].map(|kind| (kind, 0u64)));
    while let Some(changes) = waiter.wait(diff.next_page()).await? {
        let mut found = waiter.wait(authors.of(&changes)).await?;
        if found.iter().any(|author| authors.may_know_more(author))
            && std::mem::take(&mut may_read_backup)
        {
            let read =
                async { Ok::<_, Failure>(authors.add_backup(&inspector, &from, &selection).await) };
            match waiter.wait(read).await? {
                Ok(()) => found = waiter.wait(authors.of(&changes)).await?,
                Err(error) => context.err(format!("Warning: {error}")),
            }
        }
        for (change, author) in changes.into_iter().zip(found) {
            let kind = change.kind();
            let key = records.key(&change.key);
            *counts.entry(kind).or_default() += 1;
            let title = format!("{kind} {key}");
            let mut fields = vec![Field::new("change", kind), Field::new("key", key)];
            if has_keys_only {
                records.entry(context, "change", fields, &(title + "\n"))?;
                continue;
            }
            let mut text = values.describe(&change, &title, &mut fields);
            add_author(author, &mut text, &mut fields);
            records.entry(context, "change", fields, &text)?;
        }
    }
    records.end_table(context)?;
    let is_empty = counts.values().all(|count| *count == 0) && selection != KeySelection::default();
    if is_empty && !waiter.wait(to.has_any(&selection)).await? {
        context.err(format!("No keys match at {from} or at {to}: {}.", Plan::hint(&selection)));
        return Ok(Exit::SUCCESS);
    }
    let counts = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}")));
    context.err(format!("{} from {from} to {to}.", counts.join(", ")));
    values.finish(context)
}

/// Who made a key's last change in a difference.
fn add_author(author: Authorship, text: &mut String, fields: &mut Vec<Field>) {
    let is_known = !author.operation.is_empty();
    if is_known {
        let time = time_of(&author).unwrap_or_default();
        add_remark(
            text,
            format!("revision {}, {time} {}", author.revision, by_whom(&author)).trim_end(),
        );
    }
    let field = |name, value| {
        if is_known { Field::new(name, value) } else { Field::without_column(name, value) }
    };
    fields.push(field(
        "revision",
        Value::from(Some(author.revision).filter(|revision| *revision > 0)),
    ));
    fields.push(field("time", Value::from(time_of(&author))));
    fields.extend(author_fields(author));
}

/// Shows values, and says at the end if it has hidden secrets.
struct Values {
    secrets: Secrets,
    has_hidden: bool,
}

impl Values {
    fn new(shows_secrets: bool) -> Self {
        let secrets = if shows_secrets { Secrets::Shown } else { Secrets::Hidden };
        Self { secrets, has_hidden: false }
    }

    /// Adds to `fields`, and returns the text of the simple format.
    fn describe(&mut self, change: &Change, title: &str, fields: &mut Vec<Field>) -> String {
        let values = change.values(self.secrets);
        self.has_hidden |= values.has_hidden_secrets;
        let mut text = format!("{title} ({})\n", values.format);
        text.extend(values.lines.lines().flat_map(|line| ["  ", line, "\n"]));
        fields.extend([
            Field::new("format", values.format),
            Field::without_column("value", values.value),
            Field::without_column("diff", values.lines),
        ]);
        text
    }

    fn finish(self, context: &mut Context<'_>) -> Result<Exit, Failure> {
        if self.has_hidden {
            context.err("Secrets are hidden; pass --show-secrets to show them.");
        }
        Ok(Exit::SUCCESS)
    }
}
