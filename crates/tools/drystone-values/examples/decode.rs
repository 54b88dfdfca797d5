//! Shows the value on standard input, after a line with its label: `decode KEY [--show-secrets]`.

use drystone_values::{Secrets, decode};
use std::io::{self, Read, Write};

fn main() -> io::Result<()> {
    let key = std::env::args().nth(1).unwrap_or_default();
    let shows = std::env::args().any(|argument| argument == "--show-secrets");
    let mut value = Vec::new();
    io::stdin().read_to_end(&mut value)?;
    let decoded =
        decode(key.as_bytes(), &value, if shows { Secrets::Shown } else { Secrets::Hidden });
    write!(io::stdout(), "# {}\n{}", decoded.label, decoded.text)
}
