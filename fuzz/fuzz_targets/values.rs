//! Stored values of any format, with secrets hidden and shown.

#![no_main]

use drystone_values::{Secrets, decode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|value: &[u8]| {
    let shown = decode(b"/key", value, Secrets::Shown);
    assert!(is_safe(&shown.text) && is_safe(&shown.label));
    for key in ["/key", "/registry/secrets/a/b"] {
        let hidden = decode(key.as_bytes(), value, Secrets::Hidden);
        assert!(is_safe(&hidden.text));
        assert!(hidden.has_hidden_secrets || hidden == shown);
    }
});

fn is_safe(text: &str) -> bool {
    text.chars().all(|c| !c.is_control() || c == '\n' || c == '\t')
}
