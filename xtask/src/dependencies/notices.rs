//! Finds the license texts that must be distributed with a crate's code.

use crate::files;
use anyhow::{Context as _, bail};
use cargo_metadata::Package;
use std::path::Path;

/// Directories of a crate that hold nothing that is linked into the binary.
const UNLINKED: [&str; 7] =
    ["benches", "contrib", "examples", "programs", "snappy", "test", "tests"];
/// The GPL alternatives of dual-licensed code in RocksDB, which Drystone uses under Apache-2.0.
const NOT_CHOSEN: [&str; 3] = ["rocksdb/COPYING", "COPYING.GPLv2", "COPYING.AGPLv3"];
/// Source files whose license is only in a comment: the crate and the file.
const IN_COMMENTS: [(&str, &str); 2] =
    [("librocksdb-sys", "rocksdb/util/xxhash.h"), ("librocksdb-sys", "rocksdb/util/xxph3.h")];

const MIT: &str = "\
Permission is hereby granted, free of charge, to any person obtaining a copy of this software and
associated documentation files (the \"Software\"), to deal in the Software without restriction,
including without limitation the rights to use, copy, modify, merge, publish, distribute,
sublicense, and/or sell copies of the Software, and to permit persons to whom the Software is
furnished to do so, subject to the following conditions:

The above copyright notice and this permission notice shall be included in all copies or
substantial portions of the Software.

THE SOFTWARE IS PROVIDED \"AS IS\", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR IMPLIED, INCLUDING BUT
NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY, FITNESS FOR A PARTICULAR PURPOSE AND
NONINFRINGEMENT. IN NO EVENT SHALL THE AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM,
DAMAGES OR OTHER LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM, OUT
OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE SOFTWARE.
";

/// The notices of a crate and of the code that it bundles. `license` is its SPDX expression.
pub(super) fn of_crate(package: &Package, license: &str) -> anyhow::Result<Vec<String>> {
    let name = &package.name;
    let folder = package.manifest_path.parent().context("a manifest is in a directory")?;
    let mut notices = Vec::new();
    collect(folder.as_std_path(), &mut notices)?;

    for (_, file) in IN_COMMENTS.iter().filter(|(of, _)| *of == name.as_str()) {
        let source = read(folder.join(file).as_std_path())?;
        let mut comments = source.split("/*").filter_map(|rest| Some(rest.split_once("*/")?.0));
        let notice = comments.find(|comment| comment.contains("Redistribution and use"));
        notices.push(notice.with_context(|| format!("{name}: {file} has no license"))?.to_owned());
    }

    if !files::list(folder.as_std_path())?.iter().any(|file| is_notice(file)) {
        let holders = match package.authors.as_slice() {
            [] => format!("the authors of {name}"),
            authors => authors.join(", "),
        };
        let notice = standard(license, &holders);
        notices.push(notice.with_context(|| format!("the crate {name} has no license file"))?);
    }
    Ok(notices)
}

/// A notice for code that names its license but does not include the text.
pub(super) fn standard(license: &str, holders: &str) -> anyhow::Result<String> {
    let allows = |name| !license.contains(" AND ") && license.split(" OR ").any(|it| it == name);
    let text = if allows("MIT") {
        MIT.to_owned()
    } else if allows("Apache-2.0") {
        from_debian("Apache-2.0")?
    } else {
        bail!("add the text of {license} to {}", file!());
    };
    Ok(format!("Copyright (c) {holders}\n\n{text}"))
}

/// One of the license texts that every Debian system has.
pub(super) fn from_debian(name: &str) -> anyhow::Result<String> {
    read(&Path::new("/usr/share/common-licenses").join(name)).context("packaging needs Debian")
}

fn collect(folder: &Path, notices: &mut Vec<String>) -> anyhow::Result<()> {
    for path in files::list(folder)? {
        if is_notice(&path) {
            notices.push(read(&path)?);
        } else if path.is_dir() && !UNLINKED.iter().any(|name| path.ends_with(name)) {
            collect(&path, notices)?;
        }
    }
    Ok(())
}

fn is_notice(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
    let starts = ["LICEN", "NOTICE", "COPYRIGHT", "COPYING", "UNLICENSE"];
    starts.iter().any(|start| name.starts_with(start))
        && file.is_file()
        && file.extension().is_none_or(|extension| extension != "rs")
        && !NOT_CHOSEN.iter().any(|name| file.ends_with(name))
}

pub(super) fn read(file: &Path) -> anyhow::Result<String> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_license_without_a_known_text_is_an_error() {
        assert!(standard("Zlib OR MIT", "A").unwrap().starts_with("Copyright (c) A\n\nPermission"));
        for license in ["BSD-3-Clause", "MIT AND Zlib", "MIT OR Apache-2.0 AND Zlib"] {
            assert!(standard(license, "A").is_err(), "{license}");
        }
    }
}
