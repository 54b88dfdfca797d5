//! Renders a stored value in a human-readable form. The result cannot be written back.
//!
//! ```
//! use drystone_values::{Secrets, decode};
//!
//! let decoded = decode(b"/app/config", br#"{"password":"hunter2"}"#, Secrets::Hidden);
//! assert_eq!(decoded.label, "JSON");
//! assert_eq!(decoded.text, "{\n  \"password\": \"<hidden, 7 bytes>\"\n}\n");
//! ```
//!
//! # Invariants
//!
//! - No input causes a panic or overflows a 2 MiB stack. Time and memory are linear in the input
//!   size.
//! - The text and the label contain no control or bidi characters, except for line feeds and tabs
//!   in the text.
//! - A hidden secret reveals only its length.

mod decode;
mod edit;
mod hide;
mod json;
mod kubernetes;
mod object;
mod printable;
mod tree;
mod yaml;

pub use decode::{Decoded, Format, Reading, Secrets, decode, decode_as};
pub use edit::{check_edit, compact_json, indent_json, why_not_editable};
pub use object::{is_being_deleted, is_encrypted, stored_as};
