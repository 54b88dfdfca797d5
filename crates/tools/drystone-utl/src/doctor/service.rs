//! Whether the packaged systemd unit may write where the settings point. The doctor runs outside its sandbox.

use super::{Finding, State};
use drystone_config::{LogOutput, Settings};
use std::path::{Path, PathBuf};
use std::process::Command;

const PROPERTIES: &str = "ProtectSystem,ReadWritePaths,StateDirectory,LogsDirectory";

/// `None` on a machine without that unit.
pub(super) fn check(settings: &Settings) -> Option<Finding> {
    let shown =
        Command::new("systemctl").args(["show", "drystone", "-p", PROPERTIES]).output().ok()?;
    judge(&String::from_utf8_lossy(&shown.stdout), &written_paths(settings))
}

fn written_paths(settings: &Settings) -> Vec<PathBuf> {
    let config = settings.config();
    let logs =
        config.log_outputs.iter().chain(&config.access_log).filter_map(|output| match output {
            LogOutput::File(path) => Some(path.clone()),
            _ => None,
        });

    let mut paths = vec![config.data_dir.clone()];
    paths.extend(config.wal_dir.clone());
    paths.extend(config.audit.as_ref().map(|audit| audit.path.clone()));
    paths.extend(
        config.backup.as_ref().and_then(|it| it.url.strip_prefix("file://")).map(PathBuf::from),
    );
    paths.extend(logs);
    paths
}

/// `properties` is the output of `systemctl show`.
fn judge(properties: &str, written: &[PathBuf]) -> Option<Finding> {
    const ABOUT: &str = "systemd unit";
    let words = |name: &'static str| {
        let values =
            properties.lines().filter_map(move |it| it.strip_prefix(name)?.strip_prefix('='));
        values.flat_map(str::split_whitespace)
    };
    if !words("ProtectSystem").eq(["strict"]) {
        return None;
    }

    let mut writable = vec![PathBuf::from("/dev")];
    writable.extend(words("ReadWritePaths").map(|it| it.trim_start_matches(['-', '+']).into()));
    writable.extend(words("StateDirectory").map(|it| Path::new("/var/lib").join(it)));
    writable.extend(words("LogsDirectory").map(|it| Path::new("/var/log").join(it)));

    let is_blocked = |path: &&PathBuf| !writable.iter().any(|allowed| path.starts_with(allowed));
    let blocked =
        Vec::from_iter(written.iter().filter(is_blocked).map(|it| it.display().to_string()));
    if blocked.is_empty() {
        return Some(Finding::new(
            ABOUT,
            State::Good,
            "drystone.service can write to all configured paths",
        ));
    }

    // Only a warning, because these settings may be meant for another unit.
    let text = format!(
        "drystone.service cannot write to {}. Run `systemctl edit drystone` and add the \
         directory to ReadWritePaths=",
        blocked.join(", ")
    );
    Some(Finding::new(ABOUT, State::Warning, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGED: &str = "ReadWritePaths=-/var/backups/drystone /srv/wal\nProtectSystem=strict\n\
                            StateDirectory=drystone\nLogsDirectory=drystone\n";

    #[test]
    fn only_paths_outside_the_sandbox_are_reported() {
        let allowed = [
            "/var/lib/drystone/default",
            "/srv/wal",
            "/var/log/drystone/audit.log",
            "/var/backups/drystone/a",
        ];
        let mut paths = Vec::from(allowed.map(PathBuf::from));
        assert_eq!(judge(PACKAGED, &paths).unwrap().state, State::Good);

        paths.extend(["/srv/wal2".into(), "/var/log/audit.log".into()]);
        let finding = judge(PACKAGED, &paths).unwrap();
        assert_eq!(finding.state, State::Warning);
        assert!(finding.text.contains("cannot write to /srv/wal2, /var/log/audit.log."));

        // What systemd shows for a unit that does not exist.
        assert!(judge("ReadWritePaths=\nProtectSystem=no\n", &paths).is_none());
    }
}
