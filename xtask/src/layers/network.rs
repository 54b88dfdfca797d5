//! Keeps the product's crates from dialing, listening or resolving without `drystone-net`.
//!
//! clippy's `disallowed-methods` would also apply to tests and examples, which need plain sockets.

use anyhow::ensure;
use std::fs;
use std::path::PathBuf;

const FORBIDDEN: [&str; 7] = [
    "TcpStream::connect",
    "TcpListener::bind",
    "HttpConnector::new",
    "lookup_host",
    "to_socket_addrs",
    "connect_lazy",
    "TokioResolver",
];

pub(super) fn check(crates: &[PathBuf]) -> anyhow::Result<()> {
    let mut paths = Vec::from_iter(crates.iter().map(|dir| dir.join("src")));
    paths.retain(|path| !path.ends_with("drystone-net/src"));

    let mut errors = Vec::new();
    while let Some(path) = paths.pop() {
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let found = forbidden_in(&fs::read_to_string(&path)?);
            errors.extend(found.iter().map(|name| format!("{}: {name}", path.display())));
        }
    }

    ensure!(errors.is_empty(), "use drystone-net instead of:\n  {}", errors.join("\n  "));
    Ok(())
}

/// Ignores comments, and the unit tests at the end of the file.
fn forbidden_in(source: &str) -> Vec<&'static str> {
    let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let code = product.lines().filter(|line| !line.trim_start().starts_with("//"));
    FORBIDDEN.into_iter().filter(|name| code.clone().any(|line| line.contains(name))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_product_code_counts() {
        let source = "/// lookup_host\nTcpStream::connect(a)\n#[cfg(test)]\nmod tests {\nTcpListener::bind(a)";
        assert_eq!(forbidden_in(source), ["TcpStream::connect"]);
    }
}
