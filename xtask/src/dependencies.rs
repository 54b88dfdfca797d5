//! The third-party code in the binary. The dependency list, the license notices and the SBOM all come from here.

pub(crate) mod debian;
mod notices;
pub(crate) mod sbom;
pub(crate) mod toolchain;

use crate::arch::Arch;
use crate::process::Step;
use anyhow::Context as _;
use cargo_metadata::{MetadataCommand, Package};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use toolchain::Toolchain;

/// The name of the file with [`Dependencies::licenses`] in archives, packages and images.
pub(crate) const LICENSES: &str = "THIRD-PARTY-LICENSES";
/// The release file to which the notices refer for source code.
pub(crate) const SOURCE_ARCHIVE: &str =
    concat!("drystone-", env!("CARGO_PKG_VERSION"), "-source.tar");

/// Crates that bundle a C or C++ library and have its version after the `+` in their own: the crate, the library's
/// GitHub repository, and its license.
const BUNDLED: [(&str, &str, &str); 2] = [
    // RocksDB includes code from LevelDB and xxHash.
    ("librocksdb-sys", "facebook/rocksdb", "Apache-2.0 AND BSD-3-Clause AND BSD-2-Clause"),
    ("lz4-sys", "lz4/lz4", "BSD-2-Clause"),
];

#[derive(Default)]
struct Component {
    name: String,
    version: Option<String>,
    /// An SPDX expression.
    license: String,
    /// The package URL, which vulnerability scanners match against advisories.
    purl: Option<String>,
    /// The texts that must be distributed with the binary.
    notices: Vec<String>,
}

pub(crate) struct Dependencies {
    toolchain: Toolchain,
    crates: Vec<Component>,
    others: Vec<Component>,
}

impl Dependencies {
    /// The dependencies of a binary that `cargo xtask optimize` has built from this checkout.
    pub(crate) fn of(root: &Path, binary: &Path) -> anyhow::Result<Self> {
        Self::collect(root, Arch::of(binary)?, Toolchain::of(root, binary)?)
    }

    fn collect(root: &Path, arch: Arch, toolchain: Toolchain) -> anyhow::Result<Self> {
        let packages = linked_crates(root, arch)?;
        let crates = packages.iter().map(crate_component).collect::<Result<_, _>>()?;

        let mut others = toolchain.components(root)?;
        others.extend(bundled_libraries(&packages)?);
        others.extend(console_libraries(root)?);
        others.push(Component {
            name: "kubernetes-api-schema".to_owned(),
            license: "Apache-2.0".to_owned(),
            notices: vec![notices::standard("Apache-2.0", "The Kubernetes Authors")?],
            ..Component::default()
        });
        Ok(Self { toolchain, crates, others })
    }

    /// One line per component: name, version and license.
    pub(crate) fn list(&self) -> String {
        let mut text = self.toolchain.describe();
        for (title, components) in [("Crates", &self.crates), ("Other components", &self.others)] {
            let _ = writeln!(text, "\n{title}:");
            for Component { name, version, license, .. } in components {
                let _ = writeln!(text, "{name}\t{}\t{license}", version.as_deref().unwrap_or("-"));
            }
        }
        text
    }

    /// The [`Self::list`], followed by each distinct notice under the names of the components that it applies to.
    pub(crate) fn licenses(&self) -> String {
        let mut users: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for component in self.crates.iter().chain(&self.others) {
            for notice in &component.notices {
                users.entry(notice).or_default().push(&component.name);
            }
        }

        let mut text = self.list();
        for (notice, mut names) in users {
            names.dedup();
            let _ = writeln!(text, "\n===== {}\n\n{}", names.join(", "), notice.trim_end());
        }
        text
    }
}

fn linked_crates(root: &Path, arch: Arch) -> anyhow::Result<Vec<Package>> {
    // The metadata alone has the features of the whole workspace, and with them too many crates.
    let tree = Step::cargo(root)
        .args("tree --package drystone --edges normal,no-proc-macro --prefix none --target")
        .arg(arch.target())
        .output()?;
    let mut packages = MetadataCommand::new().current_dir(root).exec()?.packages;
    packages.retain(|package| {
        let line = format!("{} v{}", package.name, package.version);
        package.source.is_some() && tree.lines().any(|listed| listed == line)
    });
    Ok(packages)
}

fn crate_component(package: &Package) -> anyhow::Result<Component> {
    let Package { name, version, license, .. } = package;
    let license = license.as_deref().with_context(|| format!("{name} declares no license"))?;
    // Older manifests write `MIT/Apache-2.0`, which is not valid SPDX.
    let license = Vec::from_iter(license.split('/').map(str::trim)).join(" OR ");
    Ok(Component {
        name: name.to_string(),
        version: Some(version.to_string()),
        purl: Some(sbom::purl("cargo", name, &version.to_string())),
        notices: notices::of_crate(package, &license)?,
        license,
    })
}

/// Their notices are among those of their crates.
fn bundled_libraries(packages: &[Package]) -> anyhow::Result<Vec<Component>> {
    let library = |(name, repository, license): (&str, &str, &str)| {
        let package = packages.iter().find(|package| package.name.as_str() == name);
        let build = &package.with_context(|| format!("{name} is no longer linked"))?.version.build;
        let version = build.rsplit('-').next().filter(|version| !version.is_empty());
        let version = version.with_context(|| format!("{name} has no library version"))?;
        Ok(Component {
            name: repository.rsplit('/').next().unwrap_or(repository).to_owned(),
            version: Some(version.to_owned()),
            license: license.to_owned(),
            purl: Some(sbom::purl("github", repository, &format!("v{version}"))),
            notices: Vec::new(),
        })
    };
    BUNDLED.into_iter().map(library).collect()
}

/// The npm packages that `browser/bundle.js` has built into the console's assets.
fn console_libraries(root: &Path) -> anyhow::Result<Vec<Component>> {
    let read = |path: &str| {
        let path = root.join("crates/tools/drystone-console").join(path);
        std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
    };
    let lock: serde_json::Value = serde_json::from_str(&read("browser/package-lock.json")?)?;

    let library = |section: &str| {
        let (title, notice) = section.split_once("\n\n")?;
        let (name, version) = title.split_once(' ')?;
        let license = lock["packages"][format!("node_modules/{name}")]["license"].as_str()?;
        Some(Component {
            name: name.to_owned(),
            version: Some(version.to_owned()),
            license: license.to_owned(),
            purl: Some(sbom::purl("npm", name, version)),
            notices: vec![notice.to_owned()],
        })
    };
    let libraries: Option<_> =
        read("assets/licenses.txt")?.split("\n---\n\n").map(library).collect();
    libraries.context("the console's licenses.txt is out of date: run `npm run bundle`")
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn every_component_has_its_notice_and_is_in_the_sbom() {
        let (root, arch) = (crate::repository_root(), Arch::host().unwrap());
        let Ok(toolchain) = Toolchain::installed(&root, arch) else {
            return crate::process::skip("the C library is not from a Debian package").unwrap();
        };
        let dependencies = Dependencies::collect(&root, arch, toolchain).unwrap();

        let text = dependencies.licenses();
        let notices_of = |name: &str| {
            let sections = text.split("\n===== ").skip(1).filter_map(|it| it.split_once('\n'));
            let own = sections.filter(|(names, _)| names.split(", ").any(|it| it == name));
            String::from_iter(own.map(|(_, notice)| notice))
        };
        for component in &dependencies.crates {
            assert!(notices_of(&component.name).len() > 400, "{}", component.name);
        }
        for (name, expected) in [
            ("glibc", "GNU LESSER GENERAL PUBLIC LICENSE"),
            ("glibc", "Regents of the University of California"),
            ("glibc", "Internet Software Consortium"),
            ("librocksdb-sys", "Copyright (C) 2012-2021 Yann Collet"),
            ("librocksdb-sys", "The LevelDB Authors"),
            ("ring", "fiat-crypto"),
            ("tonic-prost", "Copyright (c) gRPC authors"),
            ("tonic-prost", "Permission is hereby granted"),
            ("uplot", "Leon Sorokin"),
            ("@codemirror/view", "Marijn Haverbeke"),
            ("kubernetes-api-schema", "The Kubernetes Authors"),
        ] {
            assert!(notices_of(name).contains(expected), "{name} lacks {expected:?}");
        }
        assert!(text.contains(SOURCE_ARCHIVE));
        assert!(!text.contains("GNU AFFERO"), "Drystone uses RocksDB under Apache-2.0");

        let sbom = dependencies
            .sbom(arch, &"a".repeat(64), "2027-01-01T00:00:00Z", "bash\t5.2.15-2+b2\n")
            .to_string();
        for purl in [
            "pkg:cargo/raft@",
            "pkg:github/facebook/rocksdb@v11.",
            "pkg:npm/%40codemirror/view@",
            "/glibc@2.",
            "pkg:deb/debian/bash@5.2.15-2%2Bb2?arch=",
        ] {
            assert!(sbom.contains(purl), "{purl}");
        }
    }
}
