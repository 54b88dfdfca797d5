//! The modules, imports and paths of one file of Rust, as rustfmt lays it out.

use std::collections::BTreeMap;

/// What a file declares and names, without its comments and unit tests.
#[derive(Debug, Default)]
pub(super) struct Source {
    /// Its modules that have files of their own.
    pub(super) children: Vec<String>,
    /// The names that `use` brings into scope, with their paths.
    pub(super) imports: BTreeMap<String, Vec<String>>,
    /// All paths, in imports and in code.
    pub(super) paths: Vec<Vec<String>>,
}

impl Source {
    pub(super) fn parse(text: &str) -> Self {
        let code = code(text);
        let tokens = tokens(&code);
        let mut source = Self::default();
        let mut rest = &tokens[..];
        loop {
            rest = match rest {
                [] => return source,
                ["mod", name, ";", after @ ..] => {
                    source.children.push((*name).to_owned());
                    after
                }
                ["use", after @ ..] => source.tree(Vec::new(), after, true),
                [name, "::", ..] if is_name(name) => source.tree(Vec::new(), rest, false),
                [_, after @ ..] => after,
            };
        }
    }

    /// Reads a path or a group of paths that continues `path`, and returns the tokens after it.
    fn tree<'a>(
        &mut self,
        mut path: Vec<String>,
        tokens: &'a [&'a str],
        is_use: bool,
    ) -> &'a [&'a str] {
        match tokens {
            ["{", ..] => {
                let mut rest = tokens;
                while let ["{" | ",", after @ ..] = rest {
                    rest = self.tree(path.clone(), after, is_use);
                }
                rest.get(1..).unwrap_or_default()
            }
            [name, "::", after @ ..] if is_name(name) && after.first() != Some(&"<") => {
                path.push((*name).to_owned());
                self.tree(path, after, is_use)
            }
            [name, after @ ..] if is_name(name) || *name == "*" => {
                path.extend((*name != "self").then(|| (*name).to_owned()));
                let (alias, after) = match after {
                    ["as", alias, after @ ..] => (Some((*alias).to_owned()), after),
                    _ => (path.last().cloned(), after),
                };
                // The first one counts: imports come first, and "use" also occurs in strings.
                if is_use && let Some(alias) = alias {
                    self.imports.entry(alias).or_insert_with(|| path.clone());
                }
                self.paths.push(path);
                after
            }
            _ => tokens,
        }
    }
}

/// The lines that are neither comments nor declarations of modules for tests.
fn code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut code = String::new();
    let mut for_tests = false;
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with("//")) {
        if !(for_tests && line.ends_with(';')) {
            code.extend([line, "\n"]);
        }
        for_tests = line == "#[cfg(test)]";
    }
    code
}

fn is_name(token: &str) -> bool {
    token.starts_with(is_in_name)
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Names, `::`, and single other characters.
fn tokens(mut code: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = code.chars().next() {
        let bytes = match first {
            _ if is_in_name(first) => code.find(|c| !is_in_name(c)).unwrap_or(code.len()),
            ':' if code.starts_with("::") => 2,
            _ => first.len_utf8(),
        };
        let (token, rest) = code.split_at(bytes);
        tokens.extend((!first.is_whitespace()).then_some(token));
        code = rest;
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_found_in_groups_and_in_code() {
        let source = Source::parse(
            "pub(crate) mod m;\nuse crate::{b::{self, Y as Z}, c::*,};\n// crate::d\n\
             fn f() { super::e::g(m::h::<u8>(), m::i()) }\n#[cfg(test)]\nuse crate::t;",
        );
        let paths: Vec<_> = source.paths.iter().map(|path| path.join("::")).collect();
        assert_eq!(
            paths,
            ["crate::b", "crate::b::Y", "crate::c::*", "super::e::g", "m::h", "m::i"]
        );
        assert_eq!(source.imports["Z"], ["crate", "b", "Y"]);
        assert_eq!(source.imports["b"], ["crate", "b"]);
        assert_eq!(source.children, ["m"]);
    }
}
