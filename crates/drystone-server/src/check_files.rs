//! Checks the files that a configuration names, without starting a member.

use drystone_access::tokens::Tokens;
use drystone_auth::{JwtError, JwtSpec, TokenSpec};
use drystone_config::{Config, certificates};
use std::io;

/// Reads the keys, certificates and users that a configuration names, as a server does when it starts.
///
/// # Errors
/// One of them cannot be used. Certificates and keys of tokens may be on another machine.
pub fn check_files(config: &Config, mut warn: impl FnMut(&str)) -> anyhow::Result<()> {
    if let Some(path) = &config.initial_auth_file {
        for warning in crate::initial_auth::load(path, config)?.warnings() {
            warn(&format!("--initial-auth-file: {warning}"));
        }
    }
    drystone_config::memory_limit().map_err(anyhow::Error::msg)?;
    if let Some(file) = config.backup.as_ref().and_then(|backup| backup.key_file.as_deref()) {
        drystone_archive::Key::read(file)?;
    }

    // Each check stops at its first error, so the files that a missing one would hide are also checked alone.
    let mut peers_only = config.clone();
    peers_only.listen_client_urls.clear();
    peers_only.listen_client_http_urls.clear();
    peers_only.listen_metrics_urls.clear();
    let token_error = |spec: &TokenSpec| Tokens::open(spec, config.auth_token_ttl).err();
    let mut errors = vec![
        certificates(config).err(),
        certificates(&peers_only).err(),
        token_error(&config.auth_token),
    ];
    if let TokenSpec::Jwt(spec) = &config.auth_token {
        for one_key in [
            JwtSpec { public_key: None, ..spec.clone() },
            JwtSpec { private_key: None, ..spec.clone() },
        ] {
            let error = token_error(&TokenSpec::Jwt(one_key));
            errors.push(error.filter(|it| {
                !matches!(it.downcast_ref::<JwtError>(), Some(JwtError::MissingKey(_)))
            }));
        }
    }

    errors.into_iter().flatten().find(|error| !is_missing_file(error)).map_or(Ok(()), Err)
}

fn is_missing_file(error: &anyhow::Error) -> bool {
    let cause = match error.downcast_ref() {
        Some(drystone_tls::Error::Read { source, .. }) => Some(&**source),
        _ => error.downcast_ref::<io::Error>(),
    };
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::NotFound)
}
