//! Hides the secrets in a tree.

use super::{names, text};
use crate::json;
use crate::tree::Node;

/// How deep JSON in strings is read as JSON. The limit bounds the recursion.
const EMBEDDED_LEVELS_MAX: usize = 3;

/// Returns whether anything was hidden. `is_secret` treats it as a Secret, whatever its kind.
pub(crate) fn hide(tree: &mut Node, is_secret: bool) -> bool {
    walk(tree, if is_secret { Scope::Secret } else { Scope::Public }, 0)
}

#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Public,
    /// Under a name such as `credentials`.
    Named,
    /// The parameters or headers of a request, where `key` is an API key.
    Request,
    /// The top of a Kubernetes Secret.
    Secret,
    Metadata,
    Annotations,
    /// The content of a Secret, hidden under any name.
    Data,
}

impl Scope {
    fn of_field(self, name: &str) -> Self {
        match (self, name) {
            (Self::Secret, "apiVersion" | "kind" | "type") => Self::Public,
            (Self::Secret, "metadata") => Self::Metadata,
            (Self::Secret | Self::Data, _) => Self::Data,
            (Self::Metadata, "annotations") => Self::Annotations,
            (Self::Metadata, _) if name.starts_with('#') => Self::Data,
            (Self::Annotations, _) if name.contains("last-applied") => Self::Data,
            (Self::Request, "key") => Self::Named,
            (Self::Public, "query" | "header" | "headers") => Self::Request,
            _ if names::is_secret_field(name, self == Self::Named) => Self::Named,
            _ => Self::Public,
        }
    }
}

/// `level` counts the strings that this JSON was found in.
fn walk(node: &mut Node, mut scope: Scope, level: usize) -> bool {
    // A reference to a Secret has that kind too.
    let is_object = node.string("kind") == Some("Secret")
        && ["data", "stringData", "metadata"].iter().any(|name| node.has(name));
    if is_object && scope != Scope::Data {
        scope = Scope::Secret;
    }
    // In an unknown kind, a variable's name and value have only their numbers.
    let is_variable = node.string("name").or(node.string("#1")).is_some_and(names::is_secret);
    let mut has_hidden = false;
    match node {
        Node::Map(entries) => {
            for (name, value) in entries {
                let scope = match &**name {
                    "value" | "#2" if is_variable && scope == Scope::Public => Scope::Named,
                    name => scope.of_field(name),
                };
                has_hidden |= walk(value, scope, level);
                if let Some(hidden) = name.contains("://").then(|| text::hide(name)).flatten() {
                    (*name, has_hidden) = (hidden.into(), true);
                }
            }
        }
        Node::List(items) => {
            // A list of headers has their names and values as fields.
            let scope = if scope == Scope::Request { Scope::Public } else { scope };
            let mut follows_flag = false;
            for item in items {
                let flag = secret_flag(item);
                let is_argument = follows_flag && flag.is_none() && scope == Scope::Public;
                has_hidden |= walk(item, if is_argument { Scope::Named } else { scope }, level);
                follows_flag = flag == Some(true);
            }
        }
        _ => {
            let scope = if scope == Scope::Request { Scope::Public } else { scope };
            if let Some(hidden) = scalar(node, scope, level) {
                (*node, has_hidden) = (Node::String(hidden.into()), true);
            }
        }
    }
    has_hidden
}

/// For a flag of a command line, whether the next argument is secret.
fn secret_flag(node: &Node) -> Option<bool> {
    let Node::String(word) = node else { return None };
    word.strip_prefix("--").map(|flag| !flag.contains('=') && names::is_secret(flag))
}

fn scalar(node: &Node, scope: Scope, level: usize) -> Option<String> {
    let bytes = match (node, scope) {
        (Node::String(string), Scope::Public) => return within_string(string, level),
        (Node::Bytes(bytes), Scope::Public) if text::is_in(bytes) => bytes.len(),
        (_, Scope::Public) => return None,
        (Node::String(string), Scope::Named) if names::is_trivial(string) => return None,
        (Node::String(string) | Node::Number(string), _) => string.len(),
        (Node::Bytes(bytes), _) => bytes.len(),
        _ => return None,
    };
    (bytes > 0).then(|| text::placeholder(bytes))
}

fn within_string(string: &str, level: usize) -> Option<String> {
    let Some(mut tree) =
        (level < EMBEDDED_LEVELS_MAX).then(|| json::read_document(string)).flatten()
    else {
        return text::hide(string);
    };
    walk(&mut tree, Scope::Public, level + 1).then(|| {
        let has_lines = string.trim().contains('\n');
        let indented = has_lines.then(|| json::indented(&tree, string.len() * 4)).flatten();
        indented.unwrap_or_else(|| json::compact(&tree) + &string[string.trim_end().len()..])
    })
}
