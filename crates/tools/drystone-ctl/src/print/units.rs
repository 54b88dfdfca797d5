//! Sizes: measured ones in etcdctl's format, and confirmations in the unit that the user typed.

const UNITS: [&str; 12] =
    ["kB", "KiB", "MB", "MiB", "GB", "GiB", "TB", "TiB", "PB", "PiB", "EB", "EiB"];

/// Confirms a size that the user typed as `text`, with the same number and unit.
pub(crate) fn as_typed(text: &str, bytes: u64) -> String {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let is_typed = |name: &&str| {
        // As in Kubernetes, the B is optional.
        name.eq_ignore_ascii_case(unit) || name.trim_end_matches('B').eq_ignore_ascii_case(unit)
    };
    match UNITS.into_iter().find(is_typed) {
        Some(name) => format!("{} {name}", number.trim_end()),
        None => format!("{bytes} B"),
    }
}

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
    fn confirmations_keep_the_typed_unit() {
        for (typed, confirmed) in [
            ("200MiB", "200 MiB"),
            ("200MB", "200 MB"),
            (" 1.5 gi", "1.5 GiB"),
            ("2048Mi", "2048 MiB"),
            ("1000KiB", "1000 KiB"),
            ("64K", "64 kB"),
            ("512b", "512 B"),
            ("123456789", "123456789 B"),
            ("1e9", "1000000000 B"),
            ("0x400", "1024 B"),
        ] {
            let size = drystone_go::read::size(typed).unwrap();
            assert_eq!(as_typed(typed, size), confirmed);
        }
    }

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
