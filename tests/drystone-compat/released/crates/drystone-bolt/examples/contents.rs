//! Checks a database and lists its buckets, those inside others below them.
//!
//! `cargo run -p drystone-bolt --example contents -- FILE`

use drystone_bolt::trailer::{Trailer, verify};
use drystone_bolt::{Bucket, Database, ReadAt};
use std::fs::File;
use std::io::{self, Write};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args_os().nth(1).ok_or("usage: contents FILE")?;
    let file = File::open(path)?;
    let mut out = io::stdout();
    match verify(&file)? {
        Trailer::Absent => {}
        Trailer::Valid => writeln!(out, "an intact snapshot of etcd")?,
        Trailer::Invalid => writeln!(out, "a snapshot of etcd that was changed")?,
    }

    let database = Database::open(&file)?;
    let found = database.check(|_| {})?;
    let (pages, free, size) = (database.pages(), found.free_pages, database.page_size());
    writeln!(out, "{pages} pages of {size} bytes, {free} of them free")?;
    for name in database.buckets() {
        let name = name?;
        let bucket = database.bucket(&name)?.ok_or("the file changes")?;
        list(&mut out, &name, &bucket, 0)?;
    }
    Ok(())
}

fn list<R: ReadAt>(
    out: &mut impl Write,
    name: &[u8],
    bucket: &Bucket<'_, R>,
    depth: usize,
) -> Result<(), Box<dyn std::error::Error>> {
    let (mut keys, mut bytes) = (0, 0);
    for entry in bucket.iter() {
        let (key, value) = entry?;
        keys += 1;
        bytes += key.len() + value.len();
    }
    writeln!(out, "{:depth$}{}: {keys} keys, {bytes} bytes", "", name.escape_ascii())?;
    for name in bucket.buckets() {
        let name = name?;
        let inner = bucket.bucket(&name)?.ok_or("the file changes")?;
        list(out, &name, &inner, depth + 2)?;
    }
    Ok(())
}
