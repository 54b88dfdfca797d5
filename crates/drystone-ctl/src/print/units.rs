//! Sizes in etcdctl's format.

/// A number of bytes in units of 1000, as Go's humanize library prints it.
pub(crate) fn bytes(size: i64) -> String {
    // etcd converts to unsigned; no server sends a negative size.
    drystone_go::format_bytes(u64::try_from(size).unwrap_or(0))
}

/// The free share of a file in whole percent, rounded as in etcdctl; 0 for no file.
pub(crate) fn percent_free(size: i64, in_use: i64) -> i64 {
    if size == 0 {
        return 0;
    }
    100 - in_use.saturating_mul(100) / size
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes() {
        for (size, text) in [
            (0, "0 B"),
            (9, "9 B"),
            (10, "10 B"),
            (999, "999 B"),
            (1_000, "1.0 kB"),
            (1_049, "1.0 kB"),
            (1_050, "1.1 kB"),
            (20_480, "20 kB"),
            (24_576, "25 kB"),
            (104_000_000, "104 MB"),
            (2_147_483_648, "2.1 GB"),
            (i64::MAX, "9.2 EB"),
            (-1, "0 B"),
        ] {
            assert_eq!(bytes(size), text, "{size}");
        }
        assert_eq!((percent_free(20_480, 16_384), percent_free(0, 5)), (20, 0));
    }
}
