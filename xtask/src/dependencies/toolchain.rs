//! The libraries that the toolchain links into the static binary.
//!
//! Their versions depend on the machine that builds, which need not be the one that packages. So the linker
//! records them in the binary, where `readelf --notes` shows them.

use super::debian::{Debian, is_older};
use super::{Component, SOURCE_ARCHIVE, notices, sbom};
use crate::arch::Arch;
use crate::process::Step;
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

pub(crate) struct Toolchain {
    /// The distribution's ID in os-release.
    os: String,
    rust: String,
    /// The versions of the distribution's source packages.
    glibc: String,
    gcc: String,
}

impl Toolchain {
    /// What this machine would link. Fails unless the libraries come from Debian packages.
    pub(crate) fn installed(root: &Path, arch: Arch) -> anyhow::Result<Self> {
        let os = Step::new(root, "sh").arg("-c").arg(". /etc/os-release && echo $ID").output()?;
        Ok(Self {
            os: os.trim().to_owned(),
            rust: rust_version(root)?,
            glibc: source_version(root, arch, "libc.a", "glibc")?,
            gcc: source_version(root, arch, "libstdc++.a", "gcc-")?,
        })
    }

    /// Debian's cross compilers come with a glibc that gets no security updates. This downloads the current glibc of
    /// the architecture itself, and returns the directory that the linker must search first.
    pub(crate) fn replace_cross_glibc(
        &mut self,
        root: &Path,
        arch: Arch,
    ) -> anyhow::Result<PathBuf> {
        let debian = Debian::get(root)?;
        self.glibc = debian.latest_glibc(&self.glibc)?;
        let installed = format!("usr/lib/{}", arch.multiarch());
        let libraries = debian.unpack("libc6-dev", arch, &self.glibc)?.join(&installed);
        ensure!(libraries.join("libc.a").exists(), "{} has no libc.a", libraries.display());

        // On x86-64, libm.a is a linker script with absolute paths.
        let libm = libraries.join("libm.a");
        if let Ok(script) = std::fs::read_to_string(&libm) {
            std::fs::write(libm, script.replace(&format!("/{installed}/"), ""))?;
        }
        Ok(libraries)
    }

    /// Refuses a glibc that Debian has since updated, because users cannot update the glibc in a static binary.
    pub(crate) fn check_glibc(&self, root: &Path, subject: &str) -> anyhow::Result<()> {
        self.check_glibc_against(&Debian::get(root)?.latest_glibc(&self.glibc)?, subject)
    }

    /// Refuses a glibc that is older than `current`. The `subject` is what has this toolchain.
    pub(crate) fn check_glibc_against(&self, current: &str, subject: &str) -> anyhow::Result<()> {
        ensure!(
            !is_older(&self.glibc, current),
            "cannot make a release: {subject} has glibc {}, which lacks the updates in Debian's {current}.\n\
             Run `apt-get update && apt-get install libc6-dev` on the machine that builds the binary, \
             and then build it again.",
            self.glibc
        );
        Ok(())
    }

    /// The Debian source packages of the static libraries, each as `NAME=VERSION`.
    pub(crate) fn source_packages(&self) -> [String; 2] {
        [format!("glibc={}", self.glibc), format!("{}={}", self.gcc_package(), self.gcc)]
    }

    fn gcc_package(&self) -> String {
        format!("gcc-{}", self.gcc.split('.').next().unwrap_or_default())
    }

    /// The notices of the parts of glibc that have BSD-style licenses. This machine may have another glibc.
    fn glibc_copyright(&self, root: &Path) -> anyhow::Result<String> {
        let host = Arch::host()?;
        let query = Step::new(root, "dpkg-query").args("--showformat=${source:Version} --show");
        let files = if query.arg(format!("libc6:{}", host.name())).output()? == self.glibc {
            PathBuf::from("/")
        } else {
            Debian::get(root)?.unpack("libc6", host, &self.glibc)?
        };
        notices::read(&files.join("usr/share/doc/libc6/copyright"))
    }

    /// The linker option that records these versions.
    pub(crate) fn linker_option(&self) -> String {
        let Self { os, rust, glibc, gcc } = self;
        let note =
            json!({ "name": "drystone", "os": os, "rust": rust, "glibc": glibc, "gcc": gcc });
        format!("--package-metadata={note}")
    }

    /// What the linker has recorded in a binary.
    pub(crate) fn of(root: &Path, binary: &Path) -> anyhow::Result<Self> {
        let notes = Step::new(root, "readelf").arg("--notes").path(binary).output()?;
        let parse = |line: &str| {
            let note: Value = serde_json::from_str(line.get(line.find('{')?..)?).ok()?;
            let field = |name: &str| note[name].as_str().map(str::to_owned);
            Some(Self {
                os: field("os")?,
                rust: field("rust")?,
                glibc: field("glibc")?,
                gcc: field("gcc")?,
            })
        };
        notes.lines().find_map(parse).with_context(|| {
            let name = binary.display();
            format!("{name} does not record its glibc; run `cargo xtask optimize` on Debian")
        })
    }

    /// The introduction of the notices. Section 6(d) of the LGPL requires the source to be in the same place.
    pub(super) fn describe(&self) -> String {
        let Self { os, glibc, .. } = self;
        format!(
            "The binary is statically linked with Rust's standard library (MIT OR Apache-2.0), glibc\n\
             (LGPL-2.1-or-later), and libstdc++ and libgcc (GPL-3.0-or-later WITH GCC-exception-3.1).\n\
             The linked glibc is the unmodified {os} source package glibc {glibc}.\n\n\
             The file {SOURCE_ARCHIVE} is published in the same place as this release's other files.\n\
             It contains the source code of Drystone, of glibc, of GCC and of the Debian packages in the\n\
             container images, and explains how to link Drystone with a modified glibc.\n"
        )
    }

    pub(super) fn components(&self, root: &Path) -> anyhow::Result<Vec<Component>> {
        let Self { os, rust, glibc, gcc } = self;
        let source = |name: &str, version: &str| {
            Some(sbom::purl(&format!("deb/{os}"), name, version) + "?arch=source")
        };

        Ok(vec![
            Component {
                name: "rust-std".to_owned(),
                version: Some(rust.clone()),
                license: "MIT OR Apache-2.0".to_owned(),
                purl: Some(sbom::purl("github", "rust-lang/rust", rust)),
                notices: vec![notices::standard("MIT", "The Rust Project Contributors")?],
            },
            Component {
                name: "glibc".to_owned(),
                version: Some(glibc.clone()),
                license: "LGPL-2.1-or-later".to_owned(),
                purl: source("glibc", glibc),
                notices: vec![notices::from_debian("LGPL-2.1")?, self.glibc_copyright(root)?],
            },
            // The runtime library exception requires no notice.
            Component {
                name: "gcc-runtime".to_owned(),
                version: Some(gcc.clone()),
                license: "GPL-3.0-or-later WITH GCC-exception-3.1".to_owned(),
                purl: source(&self.gcc_package(), gcc),
                notices: Vec::new(),
            },
        ])
    }
}

/// The compiler's version, such as `1.95.0`.
pub(crate) fn rust_version(root: &Path) -> anyhow::Result<String> {
    let output = Step::new(root, "rustc").arg("--version").output()?;
    Ok(output.split(' ').nth(1).context("rustc printed no version")?.to_owned())
}

/// The version of the source package, whose name starts with `source`, that a static library was built from.
fn source_version(root: &Path, arch: Arch, library: &str, source: &str) -> anyhow::Result<String> {
    let compiler = Step::new(root, &arch.tool("g++"));
    let path = compiler.arg(format!("-print-file-name={library}")).output()?;
    let path = Path::new(path.trim()).canonicalize().context(library.to_owned())?;
    let owner = Step::new(root, "dpkg-query").arg("--search").path(&path).output()?;
    let (package, _) = owner.split_once(": ").context("dpkg-query named no package")?;

    // A cross compiler's packages repackage other sources, which they name in Built-Using.
    let format = "--showformat=${Built-Using}, ${source:Package} (= ${source:Version})";
    let sources = Step::new(root, "dpkg-query").arg(format).arg("--show").arg(package).output()?;
    let version = sources.split(", ").find_map(|entry| {
        entry.strip_prefix(source)?.split_once("(= ")?.1.strip_suffix(')').map(str::to_owned)
    });
    version.with_context(|| format!("{package} was not built from {source}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outdated_glibc_is_refused_with_the_remedy() {
        if !crate::process::is_there("dpkg") {
            return crate::process::skip("dpkg is not installed").unwrap();
        }
        let [os, rust, glibc, gcc] =
            ["debian", "1.95.0", "2.36-9+deb12u9", "12.2.0-14"].map(str::to_owned);
        let toolchain = Toolchain { os, rust, glibc, gcc };
        for current in ["2.36-8", "2.36-9+deb12u9"] {
            toolchain.check_glibc_against(current, "it").unwrap();
        }
        let error = toolchain.check_glibc_against("2.36-9+deb12u15", "it").unwrap_err();
        assert!(error.to_string().contains("apt-get install libc6-dev"), "{error}");
    }
}
