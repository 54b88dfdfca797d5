//! `snapshot status`.

use crate::args;
use crate::failure::Failure;
use crate::print::{Format, lines, reading, table};
use crate::snapshot::Snapshot;
use drystone_ctl::format::size;
use drystone_snapshot::{SnapshotFile, Status, status, status_of_store};
use serde_json::json;

pub(crate) fn run(args: &args::Status, format: Format) -> anyhow::Result<()> {
    let [path] = args.files.as_slice() else {
        return Err(Failure::arguments("snapshot status requires exactly one argument"));
    };
    let snapshot = Snapshot::at(path)?;
    // Each format is read twice.
    let bytes = 2 * snapshot.bytes;
    let status = if snapshot.is_native {
        snapshot.read(&std::env::temp_dir(), |store| {
            let version = drystone_datadir::storage_version(&*store)?;
            reading("reading", bytes, || status_of_store(&*store, version.as_deref()))
        })?
    } else {
        let file = snapshot.database()?;
        let status = reading("reading", bytes, || check(&file).and_then(|()| Ok(status(&file)?)))?;
        if !snapshot.check_hash_if_any()? {
            eprintln!(
                "note: {} has no SHA-256 checksum, so corrupted values cannot be detected. \
                 To restore it, use --skip-hash-check",
                path.display()
            );
        }
        status
    };
    lines(&render(&status, format))?;
    Ok(())
}

/// Reads every page, as etcdutl does before it prints anything.
fn check(file: &SnapshotFile) -> anyhow::Result<()> {
    let checked = file.check(|_| {});
    checked.map_err(|error| {
        anyhow::anyhow!("snapshot file integrity check failed. 1 errors found.\n{error}")
    })?;
    Ok(())
}

fn render(status: &Status, format: Format) -> String {
    let Status { hash, revision, keys, bytes, version } = status;
    let human = size(i64::try_from(*bytes).unwrap_or(i64::MAX));
    match format {
        Format::Simple => format!("{hash:x}, {revision}, {keys}, {human}, {version}\n"),
        Format::Json => {
            // The order of the fields is etcdutl's.
            let version = json!(version);
            format!(
                "{{\"hash\":{hash},\"revision\":{revision},\"totalKey\":{keys},\
                 \"totalSize\":{bytes},\"version\":{version}}}\n"
            )
        }
        Format::Fields => format!(
            "\"Hash\" : {hash}\n\"Revision\" : {revision}\n\"Keys\" : {keys}\n\"Size\" : {bytes}\n\
             \"Version\" : {version}\n"
        ),
        Format::Table => table(
            &["hash", "revision", "total keys", "total size", "version"],
            vec![
                format!("{hash:x}"),
                revision.to_string(),
                keys.to_string(),
                human,
                version.clone(),
            ],
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_are_those_of_etcdutl() {
        let version = "3.7.0".to_owned();
        let status = Status { hash: 0x96dd_b611, revision: 9, keys: 1, bytes: 20_480, version };
        assert_eq!(render(&status, Format::Simple), "96ddb611, 9, 1, 20 kB, 3.7.0\n");
        assert_eq!(
            render(&status, Format::Json),
            "{\"hash\":2531112465,\"revision\":9,\"totalKey\":1,\"totalSize\":20480,\
             \"version\":\"3.7.0\"}\n"
        );
        assert_eq!(
            render(&status, Format::Fields),
            "\"Hash\" : 2531112465\n\"Revision\" : 9\n\"Keys\" : 1\n\"Size\" : 20480\n\
             \"Version\" : 3.7.0\n"
        );
        assert!(render(&status, Format::Table).contains("│ 96ddb611 │"));
    }
}
