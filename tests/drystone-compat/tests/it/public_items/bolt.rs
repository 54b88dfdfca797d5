//! A program that uses `drystone-bolt`.

use drystone_bolt::trailer::{Trailer, verify};
use drystone_bolt::{Bucket, Contents, Database, Error, Layout, ReadAt, WriteError, Writer};
use std::fs::File;

implements! { File: ReadAt }
implements! { Error: std::error::Error + Send + Sync }
implements! { WriteError: std::error::Error + Send + Sync }

fn copy(from: &File, to: File) -> anyhow::Result<Layout> {
    anyhow::ensure!(matches!(verify(from)?, Trailer::Absent | Trailer::Valid));
    let database = Database::open(from)?;
    let _: Contents = database.check(|_| {})?;
    let mut writer = Writer::new(database.page_size(), to);
    for name in database.buckets() {
        let name = name?;
        let Some(bucket): Option<Bucket<'_, _>> = database.bucket(&name)? else { continue };
        let _: Option<Vec<u8>> = bucket.get(b"key")?;
        writer.bucket(&name)?;
        for entry in bucket.iter().chain(bucket.iter_from(b"key")) {
            let (key, value) = entry?;
            writer.put(&key, &value)?;
        }
    }
    Ok(writer.finish()?.0)
}
