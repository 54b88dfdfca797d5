//! Reads and writes bbolt databases, such as the file in which etcd keeps its data. The reader
//! validates all input, and the writer creates a new database in a single pass.
//!
//! # What it is
//! [`Database`] reads buckets, keys and values through [`ReadAt`], page by page and without
//! memory-mapping the file. [`Database::check`] checks every page for corruption. [`Writer`] takes
//! sorted entries and writes densely packed pages to anything that implements [`std::io::Write`].
//! [`trailer`] verifies and writes the checksum at the end of etcd's snapshot files.
//!
//! # What it is not
//! It does not modify existing databases, take locks, or interpret what etcd stores. The writer
//! creates only top-level buckets, without sequence numbers. It writes no free list, because bbolt
//! rebuilds the list itself.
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
//! An output that cannot seek, such as a socket, requires two passes over the entries:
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
//! * No file contents can cause a panic or an infinite loop.
//! * The reader keeps at most one page per tree level in memory, and those pages together are no
//!   larger than the file. Returned entries are copies.
//! * Keys are always returned in ascending order.
//! * If [`Database::check`] accepts a database, all of it can be read.
//! * The same entries always produce the same bytes.
//! * Every page that the writer creates has at least two elements, unless it is a bucket's only
//!   page or its element is larger than a page.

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

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
