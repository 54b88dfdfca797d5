//! The memory that this process may use.

use std::path::Path;
use std::sync::LazyLock;

const VARIABLE: &str = "DRYSTONE_MEMORY_BYTES";
/// The defaults and the limits of buffers are made for this much memory.
const FULL_BYTES: usize = 2 << 30;
/// With buffers for less, a request of the usual maximum size would not fit.
const BYTES_MIN: usize = 128 << 20;

static HARD_LIMIT: LazyLock<Result<Option<usize>, String>> = LazyLock::new(|| {
    let Some(text) = setting() else {
        let read = |path: &Path| std::fs::read_to_string(path).ok();
        let machine = read(Path::new("/proc/meminfo")).and_then(|it| of_machine(&it));
        return Ok(of_cgroup(read).into_iter().chain(machine).min());
    };
    let bytes = text.to_str().and_then(|text| {
        usize::try_from(text.trim().parse().or_else(|_| drystone_go::read::size(text)).ok()?).ok()
    });
    // A number of MiB is a likely mistake.
    let bytes = bytes.filter(|it| !(1..1 << 20).contains(it)).ok_or_else(|| {
        format!(
            "{VARIABLE} is {text:?}, which is not a valid size; use a value such as 134217728 \
             or 128Mi, or 0 for no limit"
        )
    })?;
    Ok((bytes > 0).then_some(bytes))
});

static LIMIT: LazyLock<Result<Option<usize>, String>> = LazyLock::new(|| {
    if setting().is_some() {
        return HARD_LIMIT.clone();
    }
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    let small = HARD_LIMIT.clone()?.filter(|bytes| *bytes < FULL_BYTES);
    Ok([small.or_else(|| of_cgroup(read)), of_go()].into_iter().flatten().min())
});

fn setting() -> Option<std::ffi::OsString> {
    std::env::var_os(VARIABLE).filter(|text| !text.is_empty())
}

/// The memory that the process really has: that of the variable, else the lower of the cgroup's and the machine's.
/// A process can exceed `GOMEMLIMIT`, so that is no reason to refuse a request. A very low limit counts as 128 MiB.
#[must_use]
pub fn hard_memory_limit() -> Option<usize> {
    HARD_LIMIT.as_ref().ok()?.map(|bytes| bytes.max(BYTES_MIN))
}

/// The limit in bytes, if there is one: that of the variable `DRYSTONE_MEMORY_BYTES`, else the lowest of
/// the cgroup's, `GOMEMLIMIT`, and the memory of a machine that has less than 2 GiB.
///
/// # Errors
/// What is wrong with the variable.
pub fn memory_limit() -> Result<Option<usize>, String> {
    LIMIT.clone()
}

/// A size for a process with 2 GiB or more, reduced in proportion to a lower [`memory_limit`].
#[must_use]
pub fn scaled(size: usize) -> usize {
    let limit = LIMIT.as_ref().ok().copied().flatten().unwrap_or(FULL_BYTES);
    size.saturating_mul(limit.clamp(BYTES_MIN, FULL_BYTES) >> 20) / (FULL_BYTES >> 20)
}

/// The limit that a manifest for etcd gives Go's runtime. `off` and 0 are none.
fn of_go() -> Option<usize> {
    let bytes = drystone_go::read::size(&std::env::var("GOMEMLIMIT").ok()?).ok()?;
    usize::try_from(bytes).ok().filter(|bytes| *bytes > 0)
}

fn of_machine(meminfo: &str) -> Option<usize> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: usize = total.strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

/// The lowest limit of the cgroup and its ancestors. In a container without a cgroup namespace the path
/// is the host's, and only the root exists.
fn of_cgroup(read: impl Fn(&Path) -> Option<String>) -> Option<usize> {
    let lowest = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (root, files): (_, &[_]) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|it| it == "memory") => {
                ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
            }
            _ => return None,
        };
        let folders = Path::new(path).ancestors().map(|folder| Path::new(root).join(folder));
        let files = folders.flat_map(|folder| files.iter().map(move |file| folder.join(file)));
        files.filter_map(|file| read(&file)?.trim().parse().ok()).min()
    };
    // Version 1 shows no limit as a number near 2^63.
    read(Path::new("/proc/self/cgroup"))?
        .lines()
        .filter_map(lowest)
        .min()
        .filter(|it| *it < usize::MAX / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_the_machine_is_read_in_bytes() {
        assert_eq!(of_machine("MemTotal:         351232 kB\nMemFree: 7 kB\n"), Some(343 << 20));
        assert_eq!(of_machine("MemTotal:        2097152 kB\n"), Some(FULL_BYTES));
        assert_eq!(of_machine(""), None);
    }

    #[test]
    fn the_lowest_limit_on_the_way_to_the_root_counts() {
        let limit = |own: &str, files: &[(&str, &str)]| {
            of_cgroup(|path| match path.strip_prefix("/sys/fs/cgroup") {
                Ok(path) => files
                    .iter()
                    .find(|file| Path::new(file.0) == path)
                    .map(|file| format!("{}\n", file.1)),
                Err(_) => Some(own.to_owned()),
            })
        };
        assert_eq!(limit("0::/", &[("memory.max", "7"), ("memory.high", "max")]), Some(7));
        assert_eq!(
            limit("0::/a/b:c", &[("a/b:c/memory.max", "9"), ("a/memory.high", "8")]),
            Some(8)
        );
        assert_eq!(limit("0::/a", &[("a/memory.max", "max"), ("b/memory.max", "1")]), None);
        let old = "5:cpu:/\n4:memory:/docker/a\n0::/";
        let file = "memory/memory.limit_in_bytes";
        assert_eq!(limit(old, &[(file, "6")]), Some(6));
        assert_eq!(limit(old, &[(file, "9223372036854771712")]), None);
    }
}
