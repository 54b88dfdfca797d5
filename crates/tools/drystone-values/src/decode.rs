//! Chooses the format of a value.

use crate::hide::{self, names};
use crate::tree::Node;
use crate::{json, kubernetes, printable, yaml};

/// Whether passwords, keys and the like are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secrets {
    /// Each is replaced by its length.
    Hidden,
    /// They are shown as stored.
    Shown,
}

/// How a value is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// UTF-8, shown as stored.
    Text,
    /// A JSON object or array, shown indented. Kubernetes' custom resources are such.
    Json,
    /// Text that looks like YAML, shown as stored.
    Yaml,
    /// Kubernetes' protobuf, shown as YAML.
    Kubernetes,
    /// Encrypted by Kubernetes. Only the length is shown.
    Encrypted,
    /// Anything else, shown as a hex dump.
    Binary,
}

/// A value, made readable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// How the value is stored.
    pub format: Format,
    /// For people: "text", "JSON", "Kubernetes apps/v1 Deployment", "encrypted (aescbc, key key1)",
    /// "binary".
    pub label: String,
    /// Lines, made for reading and for line diffs. Safe on a terminal: control and bidi characters
    /// other than `\n` and `\t` are escaped. Different values can have the same text.
    pub text: String,
    /// Whether [`Secrets::Shown`] would show more.
    pub has_hidden_secrets: bool,
}

/// Makes `value` readable. `key` only helps to recognise secrets.
pub fn decode(key: &[u8], value: &[u8], secrets: Secrets) -> Decoded {
    let key = String::from_utf8_lossy(key);
    let input = Input { key: &key, value, hides: secrets == Secrets::Hidden };
    let decoded = input.encrypted().or_else(|| input.kubernetes());
    decoded.unwrap_or_else(|| match printable::as_text(value) {
        Some(text) => {
            let text = drystone_common::text::without_mark(text);
            input.json(text).unwrap_or_else(|| input.text(text))
        }
        None => input.binary(),
    })
}

/// A way to read a value that a person has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// As it is stored, without indentation.
    Text,
    /// As a message of protobuf, by the numbers of its fields.
    Protobuf,
    /// As a hex dump.
    Hex,
}

/// [`decode`] in a chosen way; `None` if the value cannot be read so.
#[must_use]
pub fn decode_as(key: &[u8], value: &[u8], secrets: Secrets, reading: Reading) -> Option<Decoded> {
    let usual = decode(key, value, secrets);
    let key = String::from_utf8_lossy(key);
    let input = Input { key: &key, value, hides: secrets == Secrets::Hidden };
    let decoded = match reading {
        Reading::Text => finish(Format::Text, "text", printable::as_text(value)?.to_owned(), false),
        Reading::Hex => finish(Format::Binary, "binary", printable::hex_dump(value), false),
        Reading::Protobuf if value.is_empty() => return None,
        Reading::Protobuf => {
            let tree = kubernetes::read_by_numbers(value)?;
            input.tree(Format::Yaml, "protobuf", tree, yaml::write)
        }
    };
    // Secrets are found only in the usual reading.
    Some(if usual.has_hidden_secrets {
        input.hidden(decoded.format, &decoded.label)
    } else {
        decoded
    })
}

struct Input<'a> {
    key: &'a str,
    value: &'a [u8],
    hides: bool,
}

impl Input<'_> {
    /// The form is `k8s:enc:PROVIDER:VERSION:KEY:CIPHERTEXT`.
    fn encrypted(&self) -> Option<Decoded> {
        let parts: Vec<_> =
            self.value.strip_prefix(b"k8s:enc:")?.splitn(4, |&b| b == b':').collect();
        let label = match parts[..] {
            [provider, _, key, _] => printable::as_name(provider)
                .zip(printable::as_name(key))
                .map(|(provider, key)| format!("encrypted ({provider}, key {key})")),
            _ => None,
        };
        let text = format!("<encrypted, {} bytes>", self.value.len());
        Some(finish(Format::Encrypted, label.as_deref().unwrap_or("encrypted"), text, false))
    }

    fn kubernetes(&self) -> Option<Decoded> {
        let (kind, tree) = kubernetes::read(self.value)?;
        Some(self.tree(Format::Kubernetes, &format!("Kubernetes {kind}"), tree, yaml::write))
    }

    fn json(&self, text: &str) -> Option<Decoded> {
        let tree = json::read_document(text)?;
        // The key of a Kubernetes object ends with its name, which says nothing of the content.
        if self.hides && names::is_secret_key(self.key) && tree.string("apiVersion").is_none() {
            return Some(self.hidden(Format::Json, "JSON"));
        }
        Some(self.tree(Format::Json, "JSON", tree, json::indented))
    }

    fn tree(
        &self,
        format: Format,
        label: &str,
        mut tree: Node,
        write: fn(&Node, usize) -> Option<String>,
    ) -> Decoded {
        let has_hidden = self.hides && hide::tree::hide(&mut tree, names::holds_secrets(self.key));
        // Indentation multiplies the size by the depth. Compact JSON does not, and is YAML too.
        let bytes_max = self.value.len().saturating_mul(8).saturating_add(1 << 16);
        let text = write(&tree, bytes_max).unwrap_or_else(|| json::compact(&tree));
        finish(format, label, text, has_hidden)
    }

    fn text(&self, text: &str) -> Decoded {
        let text = text.replace("\r\n", "\n");
        let (format, label) =
            if yaml::is_likely(&text) { (Format::Yaml, "YAML") } else { (Format::Text, "text") };
        if self.hides && self.has_secret_key() && !text.is_empty() {
            return self.hidden(format, label);
        }
        match self.hides.then(|| hide::text::hide(&text)).flatten() {
            Some(hidden) => finish(format, label, hidden, true),
            None => finish(format, label, text, false),
        }
    }

    fn binary(&self) -> Decoded {
        // In a damaged object, secrets cannot be told from the rest.
        let is_secret = self.has_secret_key() || self.value.starts_with(kubernetes::MAGIC);
        if self.hides && (is_secret || hide::text::is_in(self.value)) {
            return self.hidden(Format::Binary, "binary");
        }
        finish(Format::Binary, "binary", printable::hex_dump(self.value), false)
    }

    fn has_secret_key(&self) -> bool {
        names::is_secret_key(self.key) || names::holds_secrets(self.key)
    }

    fn hidden(&self, format: Format, label: &str) -> Decoded {
        finish(format, label, hide::text::placeholder(self.value.len()), true)
    }
}

fn finish(format: Format, label: &str, text: String, has_hidden_secrets: bool) -> Decoded {
    Decoded { format, label: label.to_owned(), text: printable::escape(text), has_hidden_secrets }
}
