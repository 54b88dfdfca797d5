//! What the build needs beyond the Rust toolchain, checked and, where possible, installed.

use crate::arch::Arch;
use crate::dependencies::debian::KEYRING;
use crate::etcd;
use crate::process::{Step, is_ci, is_there};
use crate::{rocksdb, unpacked};
use anyhow::{bail, ensure};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

const APT_LOCKS: [&str; 4] = [
    "/var/lib/apt/lists/lock",
    "/var/cache/apt/archives/lock",
    "/var/lib/dpkg/lock-frontend",
    "/var/lib/dpkg/lock",
];
const APT_WAIT_MAX: Duration = Duration::from_secs(20 * 60);

/// One thing the build or the tests need.
struct Need {
    /// What it is, for people.
    what: &'static str,
    /// Debian's packages that provide it.
    packages: &'static [&'static str],
    /// Whether it is there.
    found: fn() -> bool,
}

const BUILD: &[Need] = &[
    Need { what: "a C++ compiler", packages: &["g++"], found: cxx_found },
    Need {
        what: "libclang, for RocksDB's bindings",
        packages: &["libclang-dev", "clang"],
        found: libclang_found,
    },
];

const COMPARE: &[Need] = &[
    Need {
        what: "curl and openssl, for the commands in the guides",
        packages: &["curl", "openssl"],
        found: || in_path("curl") && in_path("openssl"),
    },
    Need {
        what: "etcd to compare with, from Go or installed",
        packages: &["etcd-server"],
        found: || etcd_found("etcd"),
    },
    Need {
        what: "etcdctl to compare with, from Go or installed",
        packages: &["etcd-client"],
        found: || etcd_found("etcdctl"),
    },
    Need {
        what: "protoc and its own .proto files, which the crate etcd-client needs to build",
        packages: &["protobuf-compiler", "libprotobuf-dev"],
        found: protoc_found,
    },
    Need {
        what: "prometheus with promtool, for alerts and the dashboard",
        packages: &["prometheus"],
        found: || is_there("prometheus") && is_there("promtool"),
    },
    Need {
        what: "python3 with venv, for the Python client",
        packages: &["python3", "python3-venv"],
        found: python_venv_found,
    },
];

/// Without these, a few tests are skipped, which CI does not allow.
const IN_CI: &[Need] = &[
    Need {
        what: "ip, for the machines of the manual",
        packages: &["iproute2"],
        found: || in_path("ip"),
    },
    Need { what: "strace, to count syncs", packages: &["strace"], found: || in_path("strace") },
    Need {
        what: "rsyslog and logrotate, to read and rotate the audit log",
        packages: &["rsyslog", "libestr0", "libfastjson4", "logrotate", "libpopt0"],
        found: || is_there("logrotate") && in_path("rsyslogd"),
    },
    Need {
        what: "HAProxy, to send uploads through an HTTP/2 proxy",
        packages: &["haproxy", "liblua5.3-0", "libopentracing-c-wrapper0"],
        found: || in_path("haproxy"),
    },
    Need {
        what: "systemd-analyze, to check the unit",
        packages: &["systemd"],
        found: || in_path("systemd-analyze"),
    },
];

const NODE: &[Need] = &[
    Need {
        what: "Node.js, for the console's tests and lints",
        packages: &["nodejs"],
        found: || in_path("node"),
    },
    Need { what: "npm, for their libraries", packages: &["npm"], found: || in_path("npm") },
];

const BROWSER: &[Need] = &[
    Need {
        what: "chromium, or a browser's path in DRYSTONE_CHROMIUM, for the console's tests",
        packages: &["chromium"],
        found: || in_path("chromium") || std::env::var_os("DRYSTONE_CHROMIUM").is_some(),
    },
    Need {
        what: "openssl, for a certificate",
        packages: &["openssl"],
        found: || in_path("openssl"),
    },
];

const CHAOS: &[Need] = &[
    Need { what: "ip, for network namespaces", packages: &["iproute2"], found: || in_path("ip") },
    Need {
        what: "nft, for cuts of the network",
        packages: &["nftables"],
        found: || in_path("nft"),
    },
    Need {
        what: "mkfs.ext4, for file systems of the members' own",
        packages: &["e2fsprogs"],
        found: || in_path("mkfs.ext4"),
    },
    Need {
        what: "mount and nsenter",
        packages: &["mount", "util-linux"],
        found: || in_path("mount") && in_path("nsenter"),
    },
    Need {
        what: "strace, for syncs that fail",
        packages: &["strace"],
        found: || in_path("strace"),
    },
    Need { what: "cc, for reads that fail", packages: &["gcc"], found: || in_path("cc") },
    Need { what: "rsync, for two-pass copies", packages: &["rsync"], found: || in_path("rsync") },
    Need { what: "python3, for power cuts", packages: &["python3"], found: || in_path("python3") },
];

const BOOT: &[Need] = &[
    Need {
        what: "debootstrap, for bare Debian roots",
        packages: &["debootstrap"],
        found: || in_path("debootstrap"),
    },
    Need {
        what: "systemd-nspawn, to boot a root",
        packages: &["systemd-container"],
        found: || in_path("systemd-nspawn"),
    },
];

const SHELLCHECK: &[Need] = &[Need {
    what: "shellcheck, to lint scripts",
    packages: &["shellcheck"],
    found: || in_path("shellcheck"),
}];

const IMAGES: &[Need] = &[Need {
    what: "mmdebstrap, for the Debian packages in the images",
    packages: &["mmdebstrap", "debian-archive-keyring", "uidmap"],
    found: || in_path("mmdebstrap") && Path::new(KEYRING).exists(),
}];

const KUBELET: &[Need] = &[Need {
    what: "jq, openssl and strip, for test images and certificates",
    packages: &["jq", "openssl", "binutils"],
    found: || in_path("jq") && in_path("openssl") && in_path("strip"),
}];

const NODES: &[Need] = &[Need {
    what: "ip and nsenter, for the nodes' network",
    packages: &["iproute2", "util-linux"],
    found: || in_path("ip") && in_path("nsenter"),
}];

const CROSS_AMD64: &[Need] = &[Need {
    what: "a cross compiler and an emulator for x86-64",
    packages: &["g++-x86-64-linux-gnu", "qemu-user-static"],
    found: || in_path(&Arch::Amd64.tool("g++")) && in_path(&Arch::Amd64.runner()),
}];

const CROSS_ARM64: &[Need] = &[Need {
    what: "a cross compiler and an emulator for arm64",
    packages: &["g++-aarch64-linux-gnu", "qemu-user-static"],
    found: || in_path(&Arch::Arm64.tool("g++")) && in_path(&Arch::Arm64.runner()),
}];

const CHECK_RELEASE: &[Need] = &[
    Need {
        what: "ip and dnsmasq, for members that have names",
        packages: &["iproute2", "dnsmasq-base"],
        found: || in_path("ip") && in_path("dnsmasq"),
    },
    Need {
        what: "umoci and jq, to unpack the images",
        packages: &["umoci", "jq"],
        found: || in_path("umoci") && in_path("jq"),
    },
];

/// Checks what a build needs; installs what is missing where this process may, and otherwise
/// fails with the exact command. Compiles RocksDB where this machine does not have it yet.
pub(crate) fn build(root: &Path) -> anyhow::Result<()> {
    build_beside(root, || Ok(()))
}

/// As [`build`], without compiling RocksDB.
pub(crate) fn compilers(root: &Path) -> anyhow::Result<()> {
    ensure(root, BUILD)
}

/// As [`build`]; `other` runs while RocksDB is compiled, if it has to be.
pub(crate) fn build_beside(
    root: &Path,
    other: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    compilers(root)?;
    rocksdb::ensure(root, other)
}

/// As [`build`], and what the comparison with etcd needs.
pub(crate) fn compare(root: &Path) -> anyhow::Result<()> {
    build(root)?;
    if is_ci() {
        ensure(root, IN_CI)?;
    }
    ensure(root, COMPARE)
}

/// What the lints of the console's script need.
pub(crate) fn node(root: &Path) -> anyhow::Result<()> {
    ensure(root, NODE)
}

/// What the console's tests need, beside [`node`].
pub(crate) fn browser(root: &Path) -> anyhow::Result<()> {
    ensure(root, BROWSER)
}

/// What real faults of disks and networks need, beside a build.
pub(crate) fn chaos(root: &Path) -> anyhow::Result<()> {
    ensure(root, CHAOS)
}

/// What the Kubernetes scenarios need on any cluster.
pub(crate) fn kubelet(root: &Path) -> anyhow::Result<()> {
    ensure(root, IMAGES)?;
    ensure(root, KUBELET)
}

/// What creating Kubernetes nodes on this machine needs.
pub(crate) fn nodes(root: &Path) -> anyhow::Result<()> {
    for (what, is_met) in [
        ("cgroup v1", Path::new("/sys/fs/cgroup/memory").is_dir()),
        ("root", privilege() == Some("")),
        ("micromamba", is_there("micromamba")),
    ] {
        ensure!(
            is_met,
            "creating nodes needs {what}. To use an existing cluster such as kind, pass \
             --kubeconfig and --load: see docs/internals/kubelet.md"
        );
    }
    ensure(root, NODES)
}

/// What booting a package's root needs.
pub(crate) fn boot(root: &Path) -> anyhow::Result<()> {
    ensure(root, BOOT)
}

/// What the lints of shell scripts need.
pub(crate) fn shellcheck(root: &Path) -> anyhow::Result<()> {
    ensure(root, SHELLCHECK)
}

/// What a release for these architectures needs, beside a build.
pub(crate) fn release(root: &Path, arches: &[Arch]) -> anyhow::Result<()> {
    for arch in arches.iter().filter(|arch| !arch.is_host()) {
        ensure(root, if *arch == Arch::Amd64 { CROSS_AMD64 } else { CROSS_ARM64 })?;
    }
    ensure(root, IMAGES)
}

/// What the tests of a release's files need.
pub(crate) fn check_release(root: &Path) -> anyhow::Result<()> {
    ensure!(privilege() == Some(""), "--check needs root, for chroot and systemd-nspawn");
    boot(root)?;
    ensure(root, CHECK_RELEASE)
}

fn ensure(root: &Path, needs: &[Need]) -> anyhow::Result<()> {
    let missing: Vec<&Need> = needs.iter().filter(|need| !(need.found)()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    for need in &missing {
        eprintln!("missing: {}", need.what);
    }
    let packages: Vec<&str> = missing.iter().flat_map(|need| need.packages).copied().collect();
    if !is_there("apt-get") {
        let packages = packages.join(" ");
        bail!("install what provides: {packages} (named as in Debian), then run this again");
    }
    let (services, others): (Vec<&str>, Vec<&str>) =
        packages.iter().partition(|package| unpacked::PACKAGES.contains(package));
    install(root, &others.join(" "))?;
    services.into_iter().try_for_each(unpacked::unpack)?;
    match missing.iter().find(|need| !(need.found)()) {
        None => Ok(()),
        Some(need) => bail!("{} is still missing after getting {}", need.what, packages.join(" ")),
    }
}

/// Updates the lists of packages if this process may, and installs `packages`, which may be none.
fn install(root: &Path, packages: &str) -> anyhow::Result<()> {
    let Some(prefix) = privilege() else {
        let by_hand = format!("apt-get update && apt-get install -y {packages}");
        ensure!(
            packages.is_empty(),
            "not allowed to install packages; run: sudo sh -c '{by_hand}'"
        );
        return Ok(());
    };
    let apt = |args: &str| match prefix {
        "" => Step::new(root, "apt-get").args(args),
        sudo => Step::new(root, sudo).args("-n apt-get").args(args),
    };
    run_apt(|| apt("update -qq"))?;
    if packages.is_empty() {
        return Ok(());
    }
    eprintln!("installing Debian packages: {packages}");
    let install = || apt("install -y -qq --no-install-recommends").args(packages);
    run_apt(|| install().env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Runs apt once no other package manager does. A new cloud machine updates itself in its first minutes, and
/// apt's own `DPkg::Lock::Timeout` does not cover the package lists.
fn run_apt(step: impl Fn() -> Step) -> anyhow::Result<()> {
    let deadline = Instant::now() + APT_WAIT_MAX;
    loop {
        match APT_LOCKS.into_iter().find(|path| is_locked(Path::new(path))) {
            Some(lock) => eprintln!("waiting for another package manager to release {lock}"),
            None => match step().run() {
                // Another one may have started just before this one.
                Err(_) if APT_LOCKS.iter().any(|path| is_locked(Path::new(path))) => {}
                outcome => return outcome,
            },
        }
        ensure!(Instant::now() < deadline, "apt is still in use; run this again when it is done");
        std::thread::sleep(Duration::from_secs(5));
    }
}

/// Unlike opening the file, this needs no root. A lock is listed as `MAJOR:MINOR:INODE`.
fn is_locked(path: &Path) -> bool {
    let locks = std::fs::read_to_string("/proc/locks").unwrap_or_default();
    path.metadata().is_ok_and(|file| locks.contains(&format!(":{} ", file.ino())))
}

/// How to become root: not at all, by `sudo` without a question, or there is no way.
fn privilege() -> Option<&'static str> {
    let succeeds = |program: &str, args: &[&str]| {
        std::process::Command::new(program)
            .args(args)
            .output()
            .ok()
            .filter(|output| output.status.success())
            .map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    match succeeds("id", &["-u"]).as_deref() {
        Some("0") => Some(""),
        _ => succeeds("sudo", &["-n", "true"]).map(|_| "sudo"),
    }
}

/// Whether there is a `protoc` that finds the `.proto` files of its own: Debian has them in a
/// package that the compiler only recommends.
fn protoc_found() -> bool {
    std::process::Command::new("protoc")
        .args(["--descriptor_set_out=/dev/null", "google/protobuf/descriptor.proto"])
        .stderr(std::process::Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// True when Python can make virtual environments with pip in them.
fn python_venv_found() -> bool {
    std::process::Command::new("python3")
        .args(["-c", "import venv, ensurepip"])
        .stderr(std::process::Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// Whether a program is in `PATH` or unpacked. Not all of them answer `--version`.
fn in_path(program: &str) -> bool {
    std::env::split_paths(&unpacked::path()).any(|folder| folder.join(program).is_file())
}

/// Whether there is a program of etcd's: one that Go builds, or an older one in `PATH`.
fn etcd_found(program: &str) -> bool {
    etcd::folder(&crate::repository_root()).is_some() || is_there(program)
}

fn cxx_found() -> bool {
    ["c++", "g++", "clang++"].iter().any(|compiler| is_there(compiler))
}

fn libclang_found() -> bool {
    if std::env::var_os("LIBCLANG_PATH").is_some() {
        return true;
    }
    let mut folders = vec!["/usr/lib".into(), "/usr/lib64".into(), "/usr/local/lib".into()];
    if let Ok(entries) = std::fs::read_dir("/usr/lib") {
        for entry in entries.flatten() {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with("llvm-") {
                folders.push(entry.path().join("lib"));
            } else if name.contains("-linux-gnu") {
                folders.push(entry.path());
            }
        }
    }
    folders.iter().any(|folder| {
        std::fs::read_dir(folder).is_ok_and(|entries| {
            entries.flatten().any(|entry| {
                let name = entry.file_name();
                let name = name.to_string_lossy();
                name.starts_with("libclang")
                    && name.contains(".so")
                    && !name.starts_with("libclang-cpp")
            })
        })
    })
}

#[cfg(all(test, target_os = "linux"))]
#[test]
fn a_held_lock_is_seen() {
    let file = tempfile::NamedTempFile::new().unwrap();
    assert!(!is_locked(file.path()));
    file.as_file().lock().unwrap();
    assert!(is_locked(file.path()));
}
