//! `--initial-auth-file`: creates the first users, roles and tenants before any client is served.
//!
//! It uses ordinary entries, so it works as soon as a majority runs. All members without `--join` propose them, in the
//! name of a temporary user. While that user exists, the work is unfinished, and a restarted member repeats it. Deleting the user
//! comes last, and makes the cluster refuse the entries of slower members.

mod commands;

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use anyhow::Context as _;
use commands::{SETUP_USER, commands, passwords_of, rehearse};
use drystone_access::Authority;
use drystone_access::passwords::Passwords;
use drystone_api::errors::EtcdError;
use drystone_auth::{Auth, ROOT};
use drystone_config::Config;
use drystone_config::initial_auth::InitialAuth;
use drystone_machine::FeatureLevel;
use drystone_machine::command::{Command, TenancyChange};
use drystone_machine::tenancy::Tenancy as _;
use std::collections::BTreeMap;
use std::time::Duration;

const RETRY_PAUSE: Duration = Duration::from_secs(1);
const PAUSES_PER_WARNING: u64 = 10;

/// Reads the file, and finds everything that the cluster would refuse.
pub(crate) fn load(path: &str, config: &Config) -> anyhow::Result<InitialAuth> {
    let check = || {
        let file = InitialAuth::read(path)?;
        rehearse(&file)?;

        let is_root = |(name, user): &&(_, drystone_config::initial_auth::Account)| {
            user.roles.iter().chain([name]).any(|it| it.text == ROOT)
        };
        if !config.tls.client.client_cert_auth
            && file.users.iter().filter(is_root).all(|(_, user)| user.password.is_none())
        {
            return Err("nobody would be able to log in as root: give root a password, or set \
                 --client-cert-auth"
                .to_owned());
        }
        Ok(file)
    };
    check().map_err(anyhow::Error::msg).with_context(|| format!("--initial-auth-file {path}"))
}

/// The file applies only to a cluster that has never had a user or a role.
fn is_pending(auth: &Auth) -> bool {
    auth.user(SETUP_USER).is_some()
        || auth.revision() <= Auth::default().revision() && !auth.is_enabled()
}

fn may_serve(auth: &Auth) -> bool {
    auth.is_enabled() || auth.was_disabled()
}

/// The `--initial-auth-file` of a member.
pub(crate) struct AuthFile {
    pub(crate) path: String,
    /// Whether the member has `--join`. It then never applies the file, because the cluster that it has joined may
    /// have clients that depend on running without authentication.
    pub(crate) has_joined: bool,
}

/// Returns once clients may be served: authentication is on, or an operator has turned it off. Otherwise returns why
/// they may not. The member must have caught up, because its own data may be from before `auth enable`.
pub(crate) async fn ensure(
    proposer: &Proposer,
    passwords: &Passwords,
    file: &AuthFile,
) -> Result<(), String> {
    let cluster = &proposer.cluster;
    let path = &file.path;
    let is_learner = || cluster.membership().member(cluster.member).is_some_and(|it| it.is_learner);

    if !file.has_joined {
        apply_while_pending(proposer, passwords, path).await;
    } else if !is_learner() && is_pending(&cluster.auth()) {
        wait_for_authentication(cluster, path).await;
    }
    if may_serve(&cluster.auth()) {
        return Ok(());
    }

    if file.has_joined && is_learner() {
        return Err(format!(
            "refusing to serve clients without authentication: this member has \
             --initial-auth-file {path}, but the cluster that it is joining runs without \
             authentication. Enable authentication or remove that setting, and start this member \
             again. It stays a learner until then. To cancel the join, run `drystone ctl member \
             remove {}`",
            cluster.member
        ));
    }

    // The other members need a quorum to reach the same conclusion. Without one, they would wait and not say why.
    if !cluster.is_only_voter() {
        tokio::time::sleep(2 * cluster.config.election_timeout()).await;
    }
    let auth = cluster.auth();
    if may_serve(&auth) { Ok(()) } else { Err(refusal(&auth, path)) }
}

/// Whoever enables authentication, be it another member with the file or an operator, may need this one for a quorum.
async fn wait_for_authentication(cluster: &Cluster, path: &str) {
    // Below feature level 11, `may_serve` would take the operator's new root user for a sign of `auth disable`.
    let is_decided = |auth: &Auth| auth.is_enabled() || auth.has_record_of_disabling();
    let must_wait = |auth: &Auth| is_pending(auth) || !is_decided(auth);
    for round in (0_u64..).take_while(|_| must_wait(&cluster.auth())) {
        if round % PAUSES_PER_WARNING == 0 {
            tracing::warn!(
                path,
                "not serving clients until authentication is enabled. A member with --join does \
                 not apply --initial-auth-file itself. Create the root user and run `drystone ctl \
                 auth enable` through another member or, if the cluster has no users yet, start a \
                 member that has the file and no --join. To run without authentication, remove \
                 the setting"
            );
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn apply_while_pending(proposer: &Proposer, passwords: &Passwords, path: &str) {
    let mut logged = String::new();
    while is_pending(&proposer.cluster.auth()) {
        let Err(error) = apply(proposer, passwords, path).await else { continue };

        let reason = format!("{error:#}");
        if is_pending(&proposer.cluster.auth()) {
            if reason != logged {
                tracing::warn!(
                    reason,
                    "cannot serve clients until the initial users are created; retrying"
                );
                logged = reason;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

fn refusal(auth: &Auth, path: &str) -> String {
    let steps = match auth.user(ROOT) {
        None => "`drystone ctl user add root`, `drystone ctl user grant-role root root` and ",
        Some(root) if !root.has_role(ROOT) => "`drystone ctl user grant-role root root` and ",
        Some(_) => "",
    };
    format!(
        "refusing to serve clients without authentication: it is off, and --initial-auth-file \
         {path} does not apply because the cluster has already had users or roles. To enable \
         authentication, block your clients, start the members without the initial-auth-file \
         setting, and run {steps}`drystone ctl auth enable`. To run without authentication, \
         remove that setting"
    )
}

async fn apply(proposer: &Proposer, passwords: &Passwords, path: &str) -> anyhow::Result<()> {
    let cluster = &proposer.cluster;
    let (owned_path, member) = (path.to_owned(), cluster.clone());
    let file = tokio::task::spawn_blocking(move || load(&owned_path, &member.config)).await??;
    file.warnings().for_each(|warning| tracing::warn!(path, warning, "check --initial-auth-file"));
    if !file.tenants.is_empty() {
        crate::membership::level::raise_now(proposer).await;
        anyhow::ensure!(
            cluster.membership().feature_level() >= FeatureLevel::TENANTS,
            "cannot create the tenants yet, because a member has not started or the cluster is in \
             mixed mode"
        );
    }

    let authority = Authority::of_this_member_as(SETUP_USER);
    let mut hashes = BTreeMap::new();
    for (name, password) in passwords_of(&file) {
        hashes.insert(
            name.text.clone(),
            passwords.hash(authority.client(), password.text.clone()).await?,
        );
    }

    for (line, command) in commands(&file, &hashes).map_err(anyhow::Error::msg)? {
        if !is_pending(&cluster.auth()) {
            return Ok(());
        }
        let tenant = match &command {
            Command::Tenancy(TenancyChange::AddTenant(settings)) => settings.tenant.clone(),
            _ => None,
        };

        match proposer.propose(&authority, command).await {
            Ok(_) | Err(EtcdError::UserAlreadyExist | EtcdError::RoleAlreadyExist) => {}
            Err(_) if tenant.is_some_and(|it| cluster.auth().tenant(&it.name).is_some()) => {}
            Err(error) => return Err(error).with_context(|| format!("line {line} of {path}")),
        }
    }
    tracing::info!(
        path,
        "created the initial users, roles and tenants, and enabled authentication"
    );
    Ok(())
}
