//! `drystone ui`.

use drystone_client::Pair;
use drystone_console::{Listener, Settings};

use super::{Sources, open_sources, recording};
use crate::commands::exact_args;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::UiFlags;

pub(crate) async fn ui(context: &mut Context<'_>, flags: &UiFlags) -> Result<Exit, Failure> {
    let [] = exact_args(context, "ui takes no arguments; to open a snapshot file, use --snapshot")?;
    let path = |flag: &str| (!flag.is_empty()).then(|| flag.into());
    let tls = Pair::of(&flags.listen_cert, &flags.listen_key)
        .map_err(|_| Failure::arguments("--listen-cert and --listen-key must be used together"))?;
    let settings = Settings {
        listen: flags.listen.clone(),
        tls,
        host: flags.host.clone(),
        may_write: flags.write,
        public_url: flags.public_url.clone(),
        secret_file: path(&flags.secret_file),
        user_header: flags.user_header.clone(),
        client_ca: path(&flags.listen_client_ca),
        client_crl: path(&flags.listen_client_crl),
        cluster_name: flags.cluster_name.clone(),
        records: recording::records(context, flags.record_dir.as_deref()),
        owner: recording::user(context),
    };
    if flags.snapshot.snapshot.is_some() && (settings.may_write || settings.needs_login()) {
        return Err(Failure::arguments(
            "a snapshot is read-only and does not support logins, so --snapshot cannot be \
             combined with --write, --listen-cert or --public-url",
        ));
    }
    let listener = Listener::bind(settings)?;
    let (inspector, mut waiter, mut records) =
        open_sources(context, Sources::new(&flags.snapshot, &flags.backup)).await?;
    records.end_table(context)?;
    context.out(format!("{}\n", listener.url()))?;
    tokio::select! {
        () = listener.serve(inspector) => {}
        () = waiter.signals.received() => {}
    }
    Ok(Exit::SUCCESS)
}
