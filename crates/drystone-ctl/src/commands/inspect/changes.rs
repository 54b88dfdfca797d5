//! `history` and `diff`.

use std::collections::BTreeMap;

use bytes::Bytes;
use drystone_inspect::{Change, Diff, History, KeySelection, Secrets, Times, format_time};

use super::records::Field;
use super::{limit, open, required_point, selection};
use crate::context::Context;
use crate::exit::{Exit, Failure};

pub(crate) async fn history(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let key = match context.args() {
        [key] if !key.is_empty() => Bytes::from(key.clone()),
        _ => return Err(Failure::arguments("history needs one key")),
    };
    let to = required_point(context, "to")?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let view =
        waiter.wait(inspector.view(&to, &KeySelection::new(key.clone(), Vec::new()))).await?;
    let times = if view.cluster().is_some() { inspector.times().await } else { Times::default() };
    let history = waiter.wait(History::of(view, key, limit(context, "limit"))).await?;
    let mut values = Values::new(context);
    for &revision in &history.revisions {
        let (kind, change) = waiter.wait(history.change(revision)).await?;
        let time = times.of(revision).map(format_time);
        let title = format!(
            "revision {revision}{}: {kind}",
            time.as_ref().map(|it| format!(", {it}")).unwrap_or_default()
        );
        let mut fields = vec![
            Field::new("revision", revision),
            Field::new("time", time),
            Field::new("change", kind),
        ];
        let text = values.describe(&change, &title, &mut fields);
        records.entry(context, "version", fields, &text)?;
    }
    records.end_table(context)?;
    match history.revisions.front() {
        Some(first) if history.has_older => {
            context.err(format!("Older versions are kept: give --to {}.", first - 1))
        }
        Some(_) => {}
        None if context.args()[0].contains(&b'\\') => context.err(
            "No version of this key is kept. For a key with escapes, write $'KEY' in the shell.",
        ),
        None => context.err("No version of this key is kept."),
    }
    if history.oldest_revision > 1 && !history.has_older {
        context.err(format!("History before revision {} is compacted.", history.oldest_revision));
    }
    values.finish(context)
}

pub(crate) async fn diff(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let (selection, from, to) =
        (selection(context)?, required_point(context, "from")?, required_point(context, "to")?);
    let (inspector, mut waiter, mut records) = open(context).await?;
    let from = waiter.wait(inspector.view(&from, &selection)).await?;
    let to = waiter.wait(inspector.view(&to, &selection)).await?;
    let between = format!("from {from} to {to}");
    let (mut diff, mut values) = (Diff::new(from, to, selection), Values::new(context));
    let mut counts = BTreeMap::from(["added", "changed", "deleted"].map(|kind| (kind, 0u64)));
    while let Some(changes) = waiter.wait(diff.next_page()).await? {
        for change in changes {
            let (kind, key) = (change.kind(), records.key(&change.key));
            *counts.entry(kind).or_default() += 1;
            let title = format!("{kind} {key}");
            let mut fields = vec![Field::new("change", kind), Field::new("key", key)];
            let text = match context.flags.bool("keys-only") {
                true => title + "\n",
                false => values.describe(&change, &title, &mut fields),
            };
            records.entry(context, "change", fields, &text)?;
        }
    }
    records.end_table(context)?;
    let counts = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {kind}")));
    context.err(format!("{} {between}.", counts.join(", ")));
    values.finish(context)
}

/// Shows values, and says at the end if it has hidden secrets.
struct Values {
    secrets: Secrets,
    has_hidden: bool,
}

impl Values {
    fn new(context: &Context<'_>) -> Self {
        let secrets =
            if context.flags.bool("show-secrets") { Secrets::Shown } else { Secrets::Hidden };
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
            context.err("Secrets are hidden; --show-secrets shows them.");
        }
        Ok(Exit::SUCCESS)
    }
}
