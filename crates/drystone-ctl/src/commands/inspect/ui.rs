//! `drystone ui`.

use drystone_client::Pair;
use drystone_console::{Listener, Settings};

use super::open;
use crate::commands::exact_args;
use crate::context::Context;
use crate::exit::{Exit, Failure};

pub(crate) async fn ui(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "ui takes no arguments; give a file with --snapshot")?;
    let (flags, mut settings) = (&context.flags, Settings::default());
    settings.listen = flags.text("listen").to_owned();
    settings.host = flags.text("host").to_owned();
    settings.may_write = flags.bool("write");
    settings.tls = Pair::of(flags.text("listen-cert"), flags.text("listen-key"))
        .map_err(|_| Failure::arguments("give both --listen-cert and --listen-key"))?;
    if flags.changed("snapshot") && (settings.may_write || settings.tls.is_some()) {
        return Err(Failure::arguments(
            "a snapshot is read-only and takes no login: leave out --write and --listen-cert",
        ));
    }
    let listener = Listener::bind(settings)?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    records.end_table(context)?;
    context.out(format!("{}\n", listener.url()))?;
    tokio::select! {
        () = listener.serve(inspector) => {}
        () = waiter.signals.received() => {}
    }
    Ok(Exit::SUCCESS)
}
