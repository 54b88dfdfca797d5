//! bbolt databases, such as the file in which etcd keeps its data: a reader that trusts no byte,
//! and a writer of new databases that needs one pass.
//!
//! # What it is
//! [`Database`] reads buckets, keys and values through [`ReadAt`], page by page and without a
//! mapping of the file. [`Database::check`] finds damage in all pages. [`Writer`] takes sorted
//! entries and writes densely filled pages to anything that implements [`std::io::Write`].
//! [`trailer`] verifies and writes the checksum at the end of etcd's snapshot files.
//!
//! # What it is not
//! It changes no existing database, takes no locks, and knows nothing of what etcd stores. The
//! writer makes top-level buckets only, without sequences and without a free list, which bbolt
//! builds itself.
//!
//! # Example
//! ```
//! use drystone_bolt::{Database, write_file};
//! use std::io::Cursor;
//!
//! let (layout, file) = write_file(4096, Cursor::new(Vec::new()), |writer| {
//!     writer.bucket(b"fruit")?;
//!     writer.put(b"apple", b"green")?;
//!     writer.put(b"plum", b"blue")
//! })?;
//! assert_eq!(file.get_ref().len() as u64, layout.file_bytes());
//!
//! let database = Database::open(file)?;
//! database.check(|_| {})?;
//! let fruit = database.bucket(b"fruit")?.expect("it was written");
//! assert_eq!(fruit.get(b"plum")?, Some(b"blue".to_vec()));
//! for entry in fruit.iter_from(b"b") {
//!     let (key, _) = entry?;
//!     assert_eq!(key, b"plum");
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! An output that cannot seek, such as a socket, needs the entries twice:
//! ```
//! use drystone_bolt::{WriteError, Writer};
//! use std::io::{self, Write};
//!
//! fn put(writer: &mut Writer<impl Write>) -> Result<(), WriteError> {
//!     writer.bucket(b"fruit")?;
//!     writer.put(b"apple", b"green")
//! }
//!
//! let mut first = Writer::new(4096, io::sink());
//! put(&mut first)?;
//! let (layout, _) = first.finish()?;
//!
//! let mut out = Vec::new();
//! out.write_all(&layout.head())?;
//! let mut second = Writer::new(4096, &mut out);
//! put(&mut second)?;
//! assert_eq!(second.finish()?.0, layout);
//! assert_eq!(out.len() as u64, layout.file_bytes());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Invariants
//! * No bytes of a file cause a panic or an endless loop.
//! * The reader has no more pages in memory than one of each level, and together they are no larger
//!   than the file. An entry that it returns is a copy.
//! * Keys that are read ascend.
//! * In a database that [`Database::check`] accepts, everything can be read.
//! * Equal entries give equal bytes.
//! * Every page that the writer makes has two elements or more, except a bucket's only one and one
//!   that is larger than a page.

mod bucket;
mod check;
mod cursor;
mod database;
mod error;
mod format;
mod page;
mod source;
pub mod trailer;
mod writer;

pub use bucket::{Bucket, Entries, Entry};
pub use check::{Contents, Progress};
pub use database::Database;
pub use error::{Error, Flaw};
pub use source::ReadAt;
pub use writer::{KEY_BYTES_MAX, Layout, VALUE_BYTES_MAX, WriteError, Writer, write_file};
