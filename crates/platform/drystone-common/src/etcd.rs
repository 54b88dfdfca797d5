//! The releases of etcd that can be in a cluster with Drystone (`docs/migration.md`).

/// The oldest minor version of etcd 3.
pub const MINOR_MIN: u64 = 5;
/// The newest supported cluster version (minor). Members may run the next minor version, as they do
/// during a downgrade.
pub const MINOR_MAX: u64 = 7;
/// The newest minor version that a member may run.
pub const MINOR_NEXT: u64 = MINOR_MAX + 1;

/// What makes a cluster of the next version write only entries and data that Drystone knows.
pub const DOWNGRADE_ADVICE: &str = "for etcd 3.8, run `etcdctl downgrade enable 3.7` first, and wait until \
    `etcdctl endpoint status` shows the storage version 3.7 on all members";

/// The largest store that etcd is asked to hash. While hashing, etcd applies no entries and, as
/// leader, renews no leases. It reads uncached data one page at a time, so 2 GiB can take half a
/// minute.
pub const HASHED_BYTES_MAX: u64 = 64 << 20;

/// The minor version of an etcd 3, such as 6 for `3.6` or `3.6.14`.
#[must_use]
pub fn minor(version: &str) -> Option<u64> {
    version.strip_prefix("3.")?.split('.').next()?.parse().ok()
}

/// Why etcd `major.minor.patch` cannot be a member, and what to do. `has_auth` is whether the cluster is
/// known to have auth enabled.
#[must_use]
pub fn obstacle([major, minor, patch]: [u64; 3], has_auth: bool) -> Option<String> {
    const PERMISSIONS: &str = "skips some permission checks in transactions";
    let (reason, needed) = match (major, minor, patch) {
        (..3, ..) | (3, ..MINOR_MIN, _) => {
            ("applies log entries differently from Drystone", "3.5.26")
        }
        (3, 5, ..30) if has_auth => (PERMISSIONS, "3.5.30"),
        (3, 5, ..26) => ("can have an incorrect member list in its database", "3.5.26"),
        (3, 6, ..11) if has_auth => (PERMISSIONS, "3.6.11"),
        (3, ..=MINOR_NEXT, _) => return None,
        _ => {
            return Some(format!(
                "etcd {major}.{minor}.{patch} is newer than this version of Drystone supports: \
                 upgrade Drystone"
            ));
        }
    };
    Some(format!("etcd {major}.{minor}.{patch} {reason}: upgrade it to {needed} or later"))
}

/// Known ways in which a supported etcd version can still diverge, and how to avoid them.
#[must_use]
pub fn caveats([_, minor, patch]: [u64; 3]) -> Vec<String> {
    // The first patch of each minor version that behaves as Drystone does.
    let known = [
        (
            [33, 14, 1],
            "applies puts in nested transactions even during a NOSPACE alarm: keep the database \
             size below the quota",
        ),
        ([31, 12, 0], "turns a learner into a voter on `member update`: avoid updating learners"),
    ];
    let caveats = known.into_iter().filter_map(|(fixes, what)| {
        let (_, fix) = (MINOR_MIN..).zip(fixes).find(|&(of, fix)| of == minor && patch < fix)?;
        Some(format!("etcd 3.{minor}.{patch} {what}, or upgrade etcd to 3.{minor}.{fix}"))
    });
    caveats.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_at_its_patch() {
        // Whether it is refused without and with auth, and the number of caveats.
        for (version, expected) in [
            ([3, 4, 44], (true, true, 0)),
            ([3, 5, 25], (true, true, 2)),
            ([3, 5, 26], (false, true, 2)),
            ([3, 5, 30], (false, false, 2)),
            ([3, 5, 31], (false, false, 1)),
            ([3, 5, 33], (false, false, 0)),
            ([3, 6, 10], (false, true, 2)),
            ([3, 6, 11], (false, false, 2)),
            ([3, 6, 14], (false, false, 0)),
            ([3, 7, 0], (false, false, 1)),
            ([3, 8, 0], (false, false, 0)),
            ([3, 9, 0], (true, true, 0)),
        ] {
            let is_refused = |has_auth| obstacle(version, has_auth).is_some();
            assert_eq!(
                (is_refused(false), is_refused(true), caveats(version).len()),
                expected,
                "{version:?}"
            );
        }
    }
}
