//! Which lines a search returns.
//!
//! Most lines are judged without parsing them. That is exact, because a quote inside a JSON string is escaped, so a
//! key or a name can never look like a field.

use crate::line::{Line, format_time, time_of, write_text};
use drystone_api::activitypb::AuditRequest;
use drystone_common::text::escape;
use memchr::memmem::Finder;

#[derive(Debug)]
pub(super) struct Filter {
    from: String,
    to: String,
    /// A line must have one text of each list that is not empty.
    needles: [Vec<Finder<'static>>; 3],
    /// The lines that say what is missing, which every search returns.
    omissions: [Finder<'static>; 2],
    /// The operations that were asked for by name. Any of their keys may have the prefix.
    named: Vec<Finder<'static>>,
    /// Whether other operations count for the keys that they put, and for those that they delete.
    wants_puts: bool,
    wants_deletes: bool,
    /// With escapes.
    prefix: String,
    before: Option<(String, u64)>,
}

#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Keys {
    put: Vec<String>,
    deleted: Vec<String>,
}

fn finder(text: &[u8]) -> Finder<'static> {
    Finder::new(text).into_owned()
}

fn field(name: &str, value: &[u8]) -> Finder<'static> {
    let mut text = format!(",\"{name}\":").into_bytes();
    write_text(&mut text, value);
    finder(&text)
}

impl Filter {
    pub(super) fn new(request: &AuditRequest) -> Self {
        let mut users = Vec::new();
        if !request.user.is_empty() {
            users.push(field("user", &request.user));
        }

        let names = &request.operations;
        let named = Vec::from_iter(names.iter().map(|name| field("operation", name.as_bytes())));

        // Kubernetes does all its writes in transactions.
        let wants_puts = names.iter().any(|name| name == "put");
        let wants_deletes = names.iter().any(|name| name == "delete");
        let mut operations = named.clone();
        operations.extend(wants_puts.then(|| finder(br#","put":["#)));
        operations.extend(wants_deletes.then(|| finder(br#","deleted":["#)));

        let mut prefixes = Vec::new();
        if !request.prefix.is_empty() {
            let mut quoted = Vec::new();
            write_text(&mut quoted, &request.prefix);
            prefixes.push(finder(&quoted[..quoted.len() - 1]));
        }

        Self {
            from: format_time(request.from_ms),
            to: format_time(if request.to_ms == 0 { u64::MAX } else { request.to_ms }),
            needles: [users, operations, prefixes],
            named,
            wants_puts,
            wants_deletes,
            omissions: [field("operation", b"gap"), field("operation", b"start")],
            prefix: escape(&request.prefix),
            before: (request.before_index > 0)
                .then(|| (request.before_trail.clone(), request.before_index)),
        }
    }

    pub(super) fn matches(&self, line: &[u8]) -> bool {
        let has_any = |needles: &[Finder<'_>]| needles.iter().any(|it| it.find(line).is_some());
        if !time_of(line)
            .is_some_and(|time| (self.from.as_bytes()..=self.to.as_bytes()).contains(&time))
        {
            return false;
        }

        let is_wanted = self.needles.iter().all(|needles| needles.is_empty() || has_any(needles))
            && (self.prefix.is_empty() || self.has_key(line));
        (is_wanted || has_any(&self.omissions)) && !self.was_returned(line)
    }

    fn has_key(&self, line: &[u8]) -> bool {
        let Keys { put, deleted } = serde_json::from_slice(line).unwrap_or_default();
        let has_prefix = |keys: &[String]| keys.iter().any(|key| key.starts_with(&self.prefix));
        let is_named = self.named.is_empty() || self.named.iter().any(|it| it.find(line).is_some());

        (is_named || self.wants_puts) && has_prefix(&put)
            || (is_named || self.wants_deletes) && has_prefix(&deleted)
    }

    fn was_returned(&self, line: &[u8]) -> bool {
        self.before.as_ref().is_some_and(|(trail, index)| {
            serde_json::from_slice::<Line>(line)
                .is_ok_and(|line| line.trail == *trail && line.index >= *index)
        })
    }
}
