//! Debian's package archive, through an apt with its own state directory. It needs no root, and it leaves the
//! machine's package lists alone.

use crate::arch::Arch;
use crate::files;
use crate::package::boot::SUITE;
use crate::process::Step;
use anyhow::Context as _;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

pub(crate) const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
/// For suites that this machine has no source for, as on Ubuntu. It is also the default of mmdebstrap.
const DEFAULT_MIRROR: &str = "http://deb.debian.org";

/// The packages of the images' Debian release, and those of this machine's release if it runs Debian.
pub(crate) struct Debian {
    folder: PathBuf,
}

impl Debian {
    /// The first call downloads the package lists.
    pub(crate) fn get(root: &Path) -> anyhow::Result<&'static Self> {
        static UPDATED: OnceLock<Debian> = OnceLock::new();
        if let Some(debian) = UPDATED.get() {
            return Ok(debian);
        }
        let debian = Self { folder: root.join("target/apt") };
        debian.configure()?;
        debian.apt("apt-get", root).args("update -qq --error-on=any").run()?;
        Ok(UPDATED.get_or_init(|| debian))
    }

    fn configure(&self) -> anyhow::Result<()> {
        let folder = &self.folder;
        files::empty_folder(folder)?;
        fs::create_dir_all(folder.join("lists/partial"))?;
        fs::create_dir_all(folder.join("sources"))?;

        let configured = Step::new(folder, "apt-get")
            .args("indextargets --format")
            .arg("$(ORIGIN) $(CODENAME) $(REPO_URI)")
            .output()?;
        let own = r#". /etc/os-release && [ "$ID" != debian ] || echo "$VERSION_CODENAME""#;
        let own = Step::new(folder, "sh").arg("-c").arg(own).output()?;
        let options = format!("[signed-by={KEYRING} target=Packages,Sources]");
        let list = |kind: &str, release: &str| {
            let lines = mirrors(&configured, release);
            lines.map(|mirror| format!("{kind} {options} {mirror} main\n")).concat()
        };
        fs::write(self.sources_of_images(), list("deb", SUITE))?;
        for release in BTreeSet::from_iter(own.split_whitespace().chain([SUITE])) {
            let both = list("deb", release) + &list("deb-src", release);
            fs::write(folder.join(format!("sources/{release}.list")), both)?;
        }

        // The machine's other settings, such as its proxy, still apply. Its hooks maintain its own lists.
        let folder = folder.display();
        let settings = format!(
            "#clear APT::Update;\n#clear APT::Architectures;\n#clear APT::Default-Release;\n\
             APT::Architectures {{ \"amd64\"; \"arm64\"; }};\n\
             APT::Sandbox::User \"root\";\n\
             Acquire::Retries \"3\";\n\
             Dir::Cache \"{folder}\";\n\
             Dir::State \"{folder}\";\n\
             Dir::State::Lists \"{folder}/lists\";\n\
             Dir::State::status \"/dev/null\";\n\
             Dir::Etc::SourceList \"/dev/null\";\n\
             Dir::Etc::SourceParts \"{folder}/sources\";\n"
        );
        Ok(fs::write(self.folder.join("apt.conf"), settings)?)
    }

    fn apt(&self, program: &str, directory: &Path) -> Step {
        Step::new(directory, program).arg("--config-file").path(&self.folder.join("apt.conf"))
    }

    /// A `sources.list` for the images, so that their packages are the ones whose source is available here.
    pub(crate) fn sources_of_images(&self) -> PathBuf {
        self.folder.join("images.list")
    }

    /// The latest update of the glibc package that has this version.
    pub(super) fn latest_glibc(&self, version: &str) -> anyhow::Result<String> {
        let listed = self.apt("apt-cache", &self.folder).args("showsrc glibc").output()?;
        latest_update(&listed, version).with_context(|| {
            format!(
                "glibc {version} is not from Debian {SUITE} or from this machine's Debian release. \
                 Build the binary on Debian {SUITE}"
            )
        })
    }

    /// Unpacks a binary package, and returns the directory that has its files.
    pub(super) fn unpack(&self, name: &str, arch: Arch, version: &str) -> anyhow::Result<PathBuf> {
        let unpacked = self.folder.join(format!("{name}_{version}_{}", arch.name()));
        if !unpacked.exists() {
            let download = self.folder.join("download");
            files::empty_folder(&download)?;
            let package = format!("{name}:{}={version}", arch.name());
            self.apt("apt-get", &download).args("download -qq").arg(package).run()?;
            let file = files::list(&download)?.pop().context("apt has downloaded nothing")?;
            Step::new(&download, "dpkg-deb").arg("--extract").path(&file).path(&unpacked).run()?;
        }
        Ok(unpacked)
    }

    /// Downloads source packages, each given as `NAME=VERSION`.
    pub(crate) fn download_sources(
        &self,
        packages: &BTreeSet<String>,
        into: &Path,
    ) -> anyhow::Result<()> {
        // One at a time, because apt takes only one version of each package in a command.
        packages.iter().try_for_each(|package| {
            let apt = self.apt("apt-get", into).args("source -qq --download-only --only-source");
            apt.arg(package).output().map(drop).with_context(|| {
                format!(
                    "cannot download the source of {package}. If Debian has replaced that version, \
                     run `apt-get update && apt-get upgrade` and build again"
                )
            })
        })
    }
}

/// The URI and the name of each suite of a release. `configured` has a line per index of this machine's apt: its
/// origin, its suite and its URI.
fn mirrors(configured: &str, release: &str) -> [String; 3] {
    let suites = [("", "debian"), ("-updates", "debian"), ("-security", "debian-security")];
    suites.map(|(suffix, path)| {
        let suite = format!("{release}{suffix}");
        let start = format!("Debian {suite} ");
        match configured.lines().find_map(|line| line.strip_prefix(&start)) {
            Some(uri) => format!("{uri} {suite}"),
            None => format!("{DEFAULT_MIRROR}/{path} {suite}"),
        }
    })
}

/// Among apt's records, the highest version that has the same upstream version as `version`.
fn latest_update(records: &str, version: &str) -> Option<String> {
    let upstream = version.split('-').next();
    let versions = records.lines().filter_map(|line| line.strip_prefix("Version: "));
    versions
        .filter(|other| other.split('-').next() == upstream)
        .reduce(|latest, other| if is_older(latest, other) { other } else { latest })
        .map(str::to_owned)
}

/// Compares two package versions. If dpkg cannot, the first counts as older, so that a check fails.
pub(super) fn is_older(version: &str, than: &str) -> bool {
    let compare = Step::new(Path::new("/"), "dpkg").arg("--compare-versions");
    compare.arg(version).arg("ge").arg(than).output().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machines_debian_mirrors_come_first_and_security_updates_are_never_left_out() {
        let configured =
            "Docker bookworm https://other.test/\nDebian bookworm http://mirror.test/\n";
        let [main, _, security] = mirrors(configured, "bookworm");
        assert_eq!(main, "http://mirror.test/ bookworm");
        assert_eq!(security, format!("{DEFAULT_MIRROR}/debian-security bookworm-security"));
    }

    #[test]
    fn the_latest_update_is_of_the_same_upstream_version() {
        if !crate::process::is_there("dpkg") {
            return crate::process::skip("dpkg is not installed").unwrap();
        }
        let records = ["2.36-8", "2.36-9+deb12u15", "2.41-12", "2.36-9+deb12u9"]
            .map(|version| format!("Package: glibc\nVersion: {version}\n\n"))
            .concat();
        assert_eq!(latest_update(&records, "2.36-8").unwrap(), "2.36-9+deb12u15");
        assert_eq!(latest_update(&records, "2.41-11").unwrap(), "2.41-12");
        assert_eq!(latest_update(&records, "2.39-0ubuntu8"), None);
    }
}
