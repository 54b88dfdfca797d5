//! Import cycles inside the product's crates.
//!
//! A file may import its ancestors and its descendants, which together form one module. Other
//! imports must not form a cycle. Unit tests do not count.

mod source;

use anyhow::bail;
use source::Source;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::PathBuf;

/// The crate whose folders must not import each other either.
const SERVER: &str = "drystone-server";

/// The names from the crate's root to a module.
type Module = Vec<String>;

/// Each file or folder, with those that it imports.
pub(crate) type Graph = BTreeMap<String, BTreeSet<String>>;

/// Fails if files of a crate, or folders of the server, import each other in a cycle.
pub(crate) fn run(crates: &[PathBuf]) -> anyhow::Result<()> {
    let mut errors = Vec::new();
    for dir in crates {
        let name = dir.file_name().unwrap_or_default().to_string_lossy();
        let sources = dir.join("src");
        let files = Files::read(|file| fs::read_to_string(sources.join(file)).ok());
        let mut found = Vec::new();
        if name == SERVER {
            found.extend(cycles(&files.folder_graph()));
        }
        found.extend(cycles(&files.file_graph()));
        errors.extend(found.iter().map(|cycle| format!("{name}: {cycle}")));
    }
    if !errors.is_empty() {
        errors.sort();
        bail!(
            "import cycles; move what both sides need to a file of its own:\n  {}",
            errors.join("\n  ")
        );
    }
    eprintln!("modules: no import cycle in {} crates", crates.len());
    Ok(())
}

/// The files of one crate.
struct Files(BTreeMap<Module, Source>);

impl Files {
    /// Follows the declarations of modules from the crate's root. `read` gets a path below `src/`.
    fn read(read: impl Fn(&str) -> Option<String>) -> Self {
        let mut files = BTreeMap::new();
        let mut open = vec![Module::new()];
        while let Some(module) = open.pop() {
            let text = match module.as_slice() {
                [] => read("lib.rs").or_else(|| read("main.rs")),
                names => read(&format!("{}.rs", names.join("/"))),
            };
            // Generated code is declared with `#[path]`.
            let Some(text) = text else { continue };
            let source = Source::parse(&text);
            open.extend(source.children.iter().map(|child| child_of(&module, child)));
            files.insert(module, source);
        }
        Self(files)
    }

    /// The file that defines what `path` names in `from`; `None` for other crates and local names.
    /// Re-exports are followed, or `use crate::Error` would hide an import of `error.rs`.
    fn resolve(&self, from: &Module, path: &[String]) -> Option<Module> {
        let mut module = from.clone();
        for (at, name) in path.iter().enumerate() {
            let source = self.0.get(&module)?;
            match name.as_str() {
                "crate" => module.clear(),
                "super" => drop(module.pop()),
                "self" => {}
                _ if source.children.contains(name) => module.push(name.clone()),
                _ => match source.imports.get(name) {
                    // `use bytes::bytes` would resolve to itself.
                    Some(target) if target.first() != Some(name) => {
                        return self.resolve(&module, &[target, &path[at + 1..]].concat());
                    }
                    _ => return (at > 0).then_some(module),
                },
            }
        }
        Some(module)
    }

    fn file_graph(&self) -> Graph {
        let imports = |from: &Module, source: &Source| {
            let files = source.paths.iter().filter_map(|path| self.resolve(from, path));
            let others = files.filter(|to| !to.starts_with(from) && !from.starts_with(to));
            others.map(|to| format!("{}.rs", to.join("/"))).collect()
        };
        self.0
            .iter()
            .map(|(from, it)| (format!("{}.rs", from.join("/")), imports(from, it)))
            .collect()
    }

    /// The modules directly below the root, with those that their files name after `crate::`.
    fn folder_graph(&self) -> Graph {
        let mut graph = Graph::new();
        for (module, source) in &self.0 {
            let Some(from) = module.first() else { continue };
            let absolute =
                source.paths.iter().filter(|path| path.first().is_some_and(|it| it == "crate"));
            let others = absolute.filter_map(|path| path.get(1)).filter(|to| *to != from);
            graph.entry(from.clone()).or_default().extend(others.cloned());
        }
        graph
    }
}

fn child_of(module: &Module, name: &str) -> Module {
    module.iter().cloned().chain([name.to_owned()]).collect()
}

/// The shortest cycle through each node, without its rotations.
pub(crate) fn cycles(graph: &Graph) -> Vec<String> {
    let mut found = BTreeSet::new();
    for start in graph.keys() {
        let Some(mut cycle) = shortest_cycle(graph, start) else { continue };
        let first = (0..cycle.len()).min_by_key(|at| cycle[*at]).unwrap_or_default();
        cycle.rotate_left(first);
        found.insert(format!("{} -> {}", cycle.join(" -> "), cycle[0]));
    }
    found.into_iter().collect()
}

fn shortest_cycle<'a>(graph: &'a Graph, start: &'a str) -> Option<Vec<&'a str>> {
    let mut seen = BTreeSet::new();
    let mut paths = VecDeque::from([vec![start]]);
    while let Some(path) = paths.pop_front() {
        for next in graph.get(*path.last()?).into_iter().flatten() {
            if next == start {
                return Some(path);
            }
            if seen.insert(next) {
                paths.push_back([&path[..], &[next.as_str()]].concat());
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(texts: &[(&str, &str)]) -> Files {
        Files::read(|file| texts.iter().find(|it| it.0 == file).map(|it| it.1.to_owned()))
    }

    #[test]
    fn a_cycle_through_a_re_export_is_found() {
        let files = files(&[
            ("lib.rs", "mod a;\nmod b;\nmod c;\npub use b::B as Renamed;"),
            ("a.rs", "use crate::Renamed;"),
            ("b.rs", "fn f() { super::a::g() }"),
            ("c.rs", "use crate::{a, b};"),
        ]);
        assert_eq!(cycles(&files.file_graph()), ["a.rs -> b.rs -> a.rs"]);
    }

    #[test]
    fn parents_children_tests_and_other_crates_form_no_cycle() {
        let files = files(&[
            ("lib.rs", "mod a;\nmod b;\n#[cfg(test)]\nmod c;"),
            ("a.rs", "mod x;\nuse x::X;\nuse crate::{b::B, c::C};"),
            ("a/x.rs", "use super::A;"),
            ("b.rs", "use a::a;\n#[cfg(test)]\nmod tests {\n use crate::a::A; }"),
            ("c.rs", "use crate::a::A;"),
        ]);
        assert_eq!(cycles(&files.file_graph()), [""; 0]);
    }

    #[test]
    fn folders_can_form_a_cycle_where_their_files_do_not() {
        let files = files(&[
            ("lib.rs", "mod a;\nmod b;"),
            ("a.rs", "mod x;\nmod y;"),
            ("a/x.rs", "use crate::b::B;"),
            ("a/y.rs", ""),
            ("b.rs", "use crate::a::y::Y;"),
        ]);
        assert_eq!(cycles(&files.file_graph()), [""; 0]);
        assert_eq!(cycles(&files.folder_graph()), ["a -> b -> a"]);
    }
}
