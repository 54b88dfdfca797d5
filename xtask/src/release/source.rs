//! The source archive. The licenses of glibc and of the images' programs require that their source is available
//! wherever the binaries are.

use super::VERSION;
use super::archive::CREATE;
use crate::dependencies::SOURCE_ARCHIVE;
use crate::dependencies::debian::Debian;
use crate::files;
use crate::process::Step;
use std::collections::BTreeSet;
use std::path::Path;

const README: &str = "\
This is the source code for the binaries, the Debian packages and the container images of a Drystone release.

drystone.tar.gz  Drystone's source. Its Cargo.lock names the exact version of every Rust crate.
debian/          The unmodified Debian source packages of the libraries that are linked into the binaries (glibc
                 and GCC), and of every package in the images. To unpack one, run `dpkg-source -x FILE.dsc`.

To link Drystone with a modified glibc, build that glibc with `dpkg-buildpackage` and install its packages. Then
run `cargo xtask optimize` in Drystone's source directory.
";

/// Writes the archive. Each of the Debian source `packages` is given as `NAME=VERSION`.
pub(super) fn write(
    root: &Path,
    packages: &BTreeSet<String>,
    work: &Path,
    dist: &Path,
) -> anyhow::Result<()> {
    let name = format!("drystone-{VERSION}-source");
    let folder = work.join(&name);
    files::empty_folder(&folder.join("debian"))?;
    std::fs::write(folder.join("README"), README)?;
    Step::new(root, "git")
        .args(&format!("archive --prefix=drystone-{VERSION}/ --output"))
        .path(&folder.join("drystone.tar.gz"))
        .arg("HEAD")
        .run()?;
    eprintln!("release: downloading {} Debian source packages", packages.len());
    Debian::get(root)?.download_sources(packages, &folder.join("debian"))?;
    // The files are already compressed.
    let file = dist.join(SOURCE_ARCHIVE);
    Step::new(work, "tar").args(CREATE).arg("--file").path(&file).arg(name).run()
}
