//! The container images, made without a container engine. Each is a tar file in the OCI image layout,
//! and also has the `manifest.json` that `docker load` and `crane push` read.

use super::archive::{CREATE, ETCD_PROGRAMS, NOTICES, etcd_version};
use crate::arch::Arch;
use crate::dependencies::debian::Debian;
use crate::package::boot::SUITE;
use crate::process::Step;
use crate::{files, rocksdb};
use cargo_metadata::semver::Version;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The binary needs only the certificates and time zones. The others are for the chart's scripts, probes
/// and `kubectl cp`.
const PACKAGES: &str = "base-files,base-passwd,bash,ca-certificates,coreutils,dash,findutils,grep,\
                        hostname,sed,tar,tzdata";
const ENTRYPOINT: &str = "usr/local/bin/drystone-entrypoint";
const MEDIA_TYPE: &str = "application/vnd.oci.image";

struct Layer {
    descriptor: Value,
    /// The digest before compression.
    diff_id: String,
}

/// The Debian packages in the images.
pub(super) struct Packages {
    /// A line per package: its name, a tab and its version.
    pub(super) list: String,
    /// The source packages that they were built from, each as `NAME=VERSION`.
    pub(super) sources: BTreeSet<String>,
    /// The version of glibc's source package.
    pub(super) glibc: String,
}

/// Writes both images for the unpacked archive of a binary.
pub(super) fn write(
    root: &Path,
    unpacked: &Path,
    registry: &str,
    work: &Path,
    dist: &Path,
) -> anyhow::Result<Packages> {
    let binary = unpacked.join("drystone");
    let folder = work.join("image");
    files::empty_folder(&folder)?;
    write_base(root, Arch::of(&binary)?, &folder)?;
    let packages = packages_of_base(&folder)?;
    for name in NOTICES {
        let to = folder.join("program/usr/share/doc/drystone").join(name);
        files::copy(&unpacked.join(name), &to)?;
    }
    assemble(root, &binary, registry, &folder, dist)?;
    Ok(packages)
}

/// As [`write()`], for a binary that needs these shared libraries. The base layer is cached.
pub(crate) fn write_for_tests(
    root: &Path,
    binary: &Path,
    libraries: &[String],
    work: &Path,
    dist: &Path,
) -> anyhow::Result<()> {
    let folder = work.join("image");
    files::empty_folder(&folder)?;

    let mut recipe = DefaultHasher::new();
    (SUITE, PACKAGES, include_str!("base.sh")).hash(&mut recipe);
    let cached = rocksdb::cache()?.join(format!("node/base-{:x}.tar", recipe.finish()));
    if cached.exists() {
        files::copy(&cached, &folder.join("base.tar"))?;
    } else {
        write_base(root, Arch::host()?, &folder)?;
        files::copy(&folder.join("base.tar"), &cached)?;
    }

    let libc = libraries.iter().find(|library| library.ends_with("/libc.so.6"));
    for library in libraries {
        // The image has no linker cache, but the loader always searches the directory of libc.
        let is_loader = library.contains("/ld-linux");
        let inside = match (libc, Path::new(library).file_name()) {
            (Some(libc), Some(name)) if !is_loader => Path::new(libc).with_file_name(name),
            _ => library.into(),
        };
        files::copy(Path::new(library), &folder.join(format!("program{}", inside.display())))?;
    }
    assemble(root, binary, "localhost", &folder, dist)
}

/// Writes both images from a binary, and from `base.tar` and the directory `program` in `folder`.
fn assemble(
    root: &Path,
    binary: &Path,
    registry: &str,
    folder: &Path,
    dist: &Path,
) -> anyhow::Result<()> {
    fs::create_dir_all(folder.join("blobs/sha256"))?;
    write_program(root, binary, folder)?;
    let layers = [add_layer(folder, "base.tar")?, add_layer(folder, "program.tar")?];

    let arch = Arch::of(binary)?;
    let etcd = etcd_version(root, binary)?;
    let created = Step::new(root, "git").args("log -1 --format=%cI").output()?;
    for (name, tag) in [("drystone", format!("v{VERSION}")), ("etcd", etcd_tag(&etcd, VERSION)?)] {
        let diff_ids = layers.each_ref().map(|layer| &layer.diff_id);
        let config = json!({
            "created": created.trim(), "architecture": arch.name(), "os": "linux",
            "config": settings(name),
            "rootfs": { "type": "layers", "diff_ids": diff_ids },
        });
        let file = dist.join(file_name(name, arch));
        write_image(folder, &config, &layers, &format!("{registry}/{name}:{tag}"), &file)?;
    }
    Ok(())
}

pub(crate) fn file_name(image: &str, arch: Arch) -> String {
    format!("drystone-{VERSION}-image-{image}-{}.tar", arch.name())
}

/// kubeadm reads etcd's version from the tag, and upgrades only to a higher tag.
fn etcd_tag(etcd: &str, version: &str) -> anyhow::Result<String> {
    let Version { major, minor, patch, .. } = version.parse()?;
    Ok(format!("{etcd}-drystone.{}", major * 10_000 + minor * 100 + patch))
}

/// Those of the stage of that name in `packaging/Dockerfile`, which gives the reasons.
fn settings(name: &str) -> Value {
    let mut settings = json!({
        "Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
        "Entrypoint": [format!("/{ENTRYPOINT}")],
        "ExposedPorts": { "2379/tcp": {}, "2380/tcp": {} },
        "WorkingDir": format!("/var/lib/{name}"),
        "Labels": { "org.opencontainers.image.version": VERSION },
    });
    if name == "drystone" {
        settings["User"] = json!("65532:65532");
        settings["Volumes"] = json!({ "/var/lib/drystone": {} });
    } else {
        settings["Cmd"] = json!(["/usr/local/bin/etcd"]);
    }
    settings
}

/// Unpacks Debian's packages into `base.tar`. None of their programs runs, so any architecture works.
fn write_base(root: &Path, arch: Arch, folder: &Path) -> anyhow::Result<()> {
    files::copy(&root.join("xtask/src/release/base.sh"), &folder.join("base.sh"))?;
    Step::new(folder, "mmdebstrap")
        .args(&format!("--variant=extract --arch={} --include={PACKAGES}", arch.name()))
        .arg("--skip=output/dev")
        // Without root, the hook runs as another user, who may be unable to read the repository.
        .arg("--extract-hook=upload base.sh /base.sh")
        .arg(r#"--extract-hook=cd "$1" && sh base.sh"#)
        .args(&format!("{SUITE} base.tar"))
        .path(&Debian::get(root)?.sources_of_images())
        .run()
}

fn packages_of_base(folder: &Path) -> anyhow::Result<Packages> {
    Step::new(folder, "tar").args("--extract --file base.tar ./var/lib/dpkg/status").run()?;
    let query = || Step::new(folder, "dpkg-query").args("--admindir=var/lib/dpkg --show");
    // Built-Using names the sources of statically linked code, as `NAME (= VERSION), ...`.
    let sources = query().arg("--showformat=${source:Package}=${source:Version},${Built-Using},");
    let sources = sources.output()?.replace([' ', '(', ')'], "");
    Ok(Packages {
        list: query().output()?,
        sources: sources.split(',').filter(|it| !it.is_empty()).map(str::to_owned).collect(),
        glibc: query().args("--showformat=${source:Version} libc6").output()?,
    })
}

fn write_program(root: &Path, binary: &Path, folder: &Path) -> anyhow::Result<()> {
    let tree = folder.join("program");
    let program = tree.join("usr/bin/drystone");
    files::copy(binary, &program)?;
    files::copy(&root.join("packaging/entrypoint.sh"), &tree.join(ENTRYPOINT))?;
    // Installers fetch the tools with `docker cp`, which does not follow symbolic links.
    for name in ETCD_PROGRAMS {
        fs::hard_link(&program, tree.join("usr/local/bin").join(name))?;
    }
    Step::new(&tree, "tar").args(CREATE).args("--file ../program.tar .").run()
}

fn write_image(
    folder: &Path,
    config: &Value,
    layers: &[Layer],
    reference: &str,
    file: &Path,
) -> anyhow::Result<()> {
    let platform = json!({ "architecture": config["architecture"], "os": config["os"] });
    let config = add_json(folder, config, "config.v1+json")?;
    let layers: Vec<&Value> = layers.iter().map(|layer| &layer.descriptor).collect();
    let manifest = json!({
        "schemaVersion": 2, "mediaType": format!("{MEDIA_TYPE}.manifest.v1+json"),
        "config": config, "layers": layers,
    });
    let mut manifest = add_json(folder, &manifest, "manifest.v1+json")?;
    manifest["platform"] = platform;
    manifest["annotations"] = json!({
        "io.containerd.image.name": reference, "org.opencontainers.image.ref.name": reference,
    });
    let layers: Vec<String> = layers.into_iter().map(blob_path).collect();
    let docker =
        json!([{ "Config": blob_path(&config), "RepoTags": [reference], "Layers": layers }]);
    let mut tar = Step::new(folder, "tar").args(CREATE).arg("--file").path(file);
    for (name, content) in [
        ("oci-layout", json!({ "imageLayoutVersion": "1.0.0" })),
        ("index.json", json!({ "schemaVersion": 2, "manifests": [manifest] })),
        ("manifest.json", docker),
    ] {
        fs::write(folder.join(name), content.to_string())?;
        tar = tar.arg(name);
    }
    layers.iter().fold(tar, Step::arg).arg(blob_path(&config)).arg(blob_path(&manifest)).run()
}

fn add_layer(folder: &Path, tar: &str) -> anyhow::Result<Layer> {
    let diff_id = digest(folder, tar)?;
    Step::new(folder, "gzip").arg("--no-name").arg(tar).run()?;
    Ok(Layer { descriptor: add_blob(folder, &format!("{tar}.gz"), "layer.v1.tar+gzip")?, diff_id })
}

fn add_json(folder: &Path, content: &Value, kind: &str) -> anyhow::Result<Value> {
    fs::write(folder.join("blob"), content.to_string())?;
    add_blob(folder, "blob", kind)
}

/// Moves a file to the blobs, and returns its descriptor.
fn add_blob(folder: &Path, name: &str, kind: &str) -> anyhow::Result<Value> {
    let descriptor = json!({
        "mediaType": format!("{MEDIA_TYPE}.{kind}"),
        "digest": digest(folder, name)?,
        "size": fs::metadata(folder.join(name))?.len(),
    });
    fs::rename(folder.join(name), folder.join(blob_path(&descriptor)))?;
    Ok(descriptor)
}

fn blob_path(descriptor: &Value) -> String {
    let digest = descriptor["digest"].as_str().expect("add_blob has made the descriptor");
    format!("blobs/{}", digest.replace(':', "/"))
}

fn digest(folder: &Path, name: &str) -> anyhow::Result<String> {
    Ok(format!("sha256:{:.64}", Step::new(folder, "sha256sum").arg(name).output()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_release_has_a_higher_tag_for_kubeadm() {
        assert_eq!(etcd_tag("3.7.1", "0.2.0").unwrap(), "3.7.1-drystone.200");
        let tags = ["0.2.0", "0.2.11", "0.3.0", "0.10.0", "1.0.0"]
            .map(|version| etcd_tag("3.7.1", version).unwrap().parse::<Version>().unwrap());
        assert!(tags.is_sorted_by(|earlier, later| earlier < later), "{tags:?}");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn etcds_programs_are_regular_files_in_the_images() {
        let root = crate::repository_root();
        let folder = tempfile::tempdir().unwrap();
        write_program(&root, &root.join("LICENSE"), folder.path()).unwrap();
        Step::new(folder.path(), "tar").args("-xf program.tar").run().unwrap();

        for name in ETCD_PROGRAMS {
            let path = folder.path().join("usr/local/bin").join(name);
            assert!(path.symlink_metadata().unwrap().is_file(), "{name}");
        }
    }

    #[test]
    fn the_images_have_the_users_and_directories_of_the_dockerfile() {
        let dockerfile = include_str!("../../../packaging/Dockerfile");
        for name in ["drystone", "etcd"] {
            let mut stages = dockerfile.split("\nFROM base AS ");
            let stage = stages.find(|stage| stage.starts_with(name)).unwrap();
            for (instruction, field) in [("USER ", "User"), ("WORKDIR ", "WorkingDir")] {
                let value = stage.lines().find_map(|line| line.strip_prefix(instruction));
                assert_eq!(settings(name)[field].as_str(), value, "{field} of {name}");
            }
        }
    }
}
