//! `drystone ui`.

use drystone_client::Pair;
use drystone_console::{Listener, Settings};

use super::{open, recording};
use crate::commands::exact_args;
use crate::context::Context;
use crate::exit::{Exit, Failure};

pub(crate) async fn ui(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "ui takes no arguments; to open a snapshot file, use --snapshot")?;
    let flags = &context.flags;
    let mut settings = Settings::default();
    settings.listen = flags.text("listen").to_owned();
    settings.host = flags.text("host").to_owned();
    settings.may_write = flags.bool("write");
    settings.public_url = flags.text("public-url").to_owned();
    settings.user_header = flags.text("user-header").to_owned();
    settings.cluster_name = flags.text("cluster-name").to_owned();
    let path = |name| Some(flags.text(name)).filter(|path| !path.is_empty()).map(Into::into);
    settings.secret_file = path("secret-file");
    settings.client_ca = path("listen-client-ca");
    settings.client_crl = path("listen-client-crl");
    settings.records = recording::records(context);
    settings.owner = recording::user(context);
    settings.tls = Pair::of(flags.text("listen-cert"), flags.text("listen-key"))
        .map_err(|_| Failure::arguments("--listen-cert and --listen-key must be used together"))?;
    if flags.changed("snapshot") && (settings.may_write || settings.needs_login()) {
        return Err(Failure::arguments(
            "a snapshot is read-only and does not support logins, so --snapshot cannot be \
             combined with --write, --listen-cert or --public-url",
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
