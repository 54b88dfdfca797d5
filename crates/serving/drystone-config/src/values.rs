//! Settings and their sources.

use super::flags::{Flag, all, find, is_old};
use super::numbers::{parse_bool, parse_duration, parse_int, parse_uint};
use super::{is_secure, parse_urls};
use std::collections::BTreeMap;
use std::time::Duration;

/// The source of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Flag,
    Variable,
    File,
}

/// A value that was set.
#[derive(Clone, Debug)]
pub(super) struct Given {
    pub(super) text: String,
    pub(super) source: Source,
    /// The name that set it: a flag, a variable, or a key of the file.
    pub(super) spelled: String,
}

/// The values that were set, by the names of their flags. All others have their defaults.
#[derive(Clone, Debug, Default)]
pub(super) struct Values {
    set: BTreeMap<&'static str, Given>,
    /// From a key of the file that has no flag.
    pub(super) client_allowed_cns: Vec<String>,
}

impl Values {
    /// Sets a checked value, and returns the previous one.
    pub(super) fn set(&mut self, flag: &Flag, mut given: Given) -> Option<Given> {
        given.text = flag.kind.canonical(&given.text);
        self.set.insert(flag.name, given)
    }

    pub(super) fn given(&self, name: &str) -> Option<&Given> {
        self.set.get(name)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&'static Flag, &Given)> {
        all().filter_map(|flag| Some((flag, self.set.get(flag.name)?)))
    }

    /// The values without those that variables and keys of old names set, and these names.
    pub(super) fn without_old(&self) -> (Self, Vec<String>) {
        let is_old = |given: &Given| {
            let name = given.spelled.trim_start_matches("ETCD_").to_lowercase().replace('_', "-");
            given.source != Source::Flag && is_old(&name)
        };
        let mut kept = self.clone();
        kept.set.retain(|_, given| !is_old(given));
        let old = self.set.values().filter(|given| is_old(given));
        (kept, old.map(|given| given.spelled.clone()).collect())
    }

    pub(super) fn text(&self, name: &str) -> &str {
        match self.set.get(name) {
            Some(given) => &given.text,
            None => find(name).map_or("", |flag| flag.default),
        }
    }

    pub(super) fn is_set(&self, name: &str) -> bool {
        self.set.contains_key(name)
    }

    /// Whether the values come from a configuration file, for which some rules differ.
    pub(super) fn is_from_file(&self) -> bool {
        self.set.values().any(|given| given.source == Source::File)
    }

    pub(super) fn bool(&self, name: &str) -> bool {
        parse_bool(self.text(name)).unwrap_or_default()
    }

    pub(super) fn uint(&self, name: &str) -> u64 {
        parse_uint(self.text(name)).unwrap_or_default()
    }

    pub(super) fn size(&self, name: &str) -> usize {
        usize::try_from(self.uint(name)).unwrap_or(usize::MAX)
    }

    /// A size whose default follows the memory limit.
    pub(super) fn memory(&self, name: &str) -> usize {
        if self.given(name).is_some() {
            self.size(name)
        } else {
            crate::memory::scaled(self.size(name))
        }
    }

    pub(super) fn int(&self, name: &str) -> i64 {
        parse_int(self.text(name)).unwrap_or_default()
    }

    /// A duration; zero if it is negative.
    pub(super) fn duration(&self, name: &str) -> Duration {
        parse_duration(self.text(name)).unwrap_or_default()
    }

    pub(super) fn nanoseconds(&self, name: &str) -> i64 {
        drystone_go::read::nanoseconds(self.text(name)).unwrap_or_default()
    }

    pub(super) fn urls(&self, name: &str) -> Vec<String> {
        parse_urls(self.text(name)).unwrap_or_default()
    }

    pub(super) fn has_tls_url(&self, name: &str) -> bool {
        self.urls(name).iter().any(|url| is_secure(url))
    }

    /// The items of a comma-separated list, trimmed, without empty ones.
    pub(super) fn list(&self, name: &str) -> Vec<String> {
        let items = self.text(name).split(',').map(str::trim).filter(|item| !item.is_empty());
        items.map(str::to_owned).collect()
    }
}
