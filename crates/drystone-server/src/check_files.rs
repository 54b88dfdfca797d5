//! Checks the files that a configuration names, without starting a member.

use drystone_config::{Config, certificates};
use std::io;

/// Reads the keys and certificates that a configuration names, as a server does when it starts.
///
/// # Errors
/// One of them cannot be used. Certificates and keys of tokens may be on another machine.
pub fn check_files(config: &Config) -> anyhow::Result<()> {
    drystone_config::memory_limit().map_err(anyhow::Error::msg)?;
    if let Some(file) = config.backup.as_ref().and_then(|backup| backup.key_file.as_deref()) {
        drystone_archive::Key::read(file)?;
    }
    let tokens = drystone_access::tokens::Tokens::open(&config.auth_token, config.auth_token_ttl);
    let errors = [certificates(config).err(), tokens.err()];
    errors.into_iter().flatten().find(|error| !is_missing_file(error)).map_or(Ok(()), Err)
}

fn is_missing_file(error: &anyhow::Error) -> bool {
    let cause = match error.downcast_ref() {
        Some(drystone_tls::Error::Read { source, .. }) => Some(&**source),
        _ => error.downcast_ref::<io::Error>(),
    };
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::NotFound)
}
