//! Writes a database into memory, checks it, and reads its last keys. A `File` works the same way.

use drystone_bolt::{Database, write_file};
use std::io::Cursor;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (_, file) = write_file(4096, Cursor::new(Vec::new()), |writer| {
        writer.bucket(b"squares")?;
        // Keys must come in ascending order.
        (0..1_000).try_for_each(|n| {
            writer.put(format!("{n:03}").as_bytes(), (n * n).to_string().as_bytes())
        })
    })?;
    let database = Database::open(file)?;
    database.check(|_| {})?;
    for entry in database.bucket(b"squares")?.ok_or("no such bucket")?.iter_from(b"997") {
        let (key, value) = entry?;
        eprintln!("{}: {}", key.escape_ascii(), value.escape_ascii());
    }
    Ok(())
}
