//! One request for a page, and what a page returns.

use crate::sessions::Session;
use axum::http::StatusCode;
use bytes::Bytes;
use drystone_client::Client;
use drystone_inspect::text::{escape, unescape};
use drystone_inspect::{Error, Inspector, KeySelection, Point, Result, Secrets};
use maud::Markup;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

/// Of the address, or of a form that was posted.
pub(crate) type Params = BTreeMap<String, String>;

#[derive(Clone)]
pub(crate) struct Visit {
    pub(crate) session: Arc<Session>,
    pub(crate) may_write: bool,
    pub(crate) page: String,
    pub(crate) params: Params,
}

pub(crate) enum Reply {
    /// The content below the title.
    Page(StatusCode, Markup),
    Redirect(String),
}

impl From<Markup> for Reply {
    fn from(content: Markup) -> Self {
        Self::Page(StatusCode::OK, content)
    }
}

impl Visit {
    pub(crate) fn inspector(&self) -> &Inspector {
        &self.session.inspector
    }

    pub(crate) fn client(&self) -> Result<&Client> {
        Ok(self.inspector().cluster()?.client())
    }

    /// Empty if it is missing.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.params.get(name).map_or("", String::as_str)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        !self.text(name).is_empty()
    }

    pub(crate) fn bytes(&self, name: &str) -> Result<Bytes> {
        Ok(unescape(self.text(name))?.into())
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let number = self.has(name).then(|| self.text(name).parse()).transpose();
        number.map_err(|_| Error::Invalid(format!("{name} must be a number")))
    }

    pub(crate) fn key(&self) -> Result<Bytes> {
        Some(self.bytes("key")?)
            .filter(|key| !key.is_empty())
            .ok_or_else(|| Error::Invalid("the key is empty".into()))
    }

    pub(crate) fn point(&self, name: &str) -> Result<Point> {
        if self.has(name) { self.text(name).parse() } else { Ok(Point::Now) }
    }

    /// `prefix`, and the patterns between the commas of `match`.
    pub(crate) fn selection(&self) -> Result<KeySelection> {
        let patterns = self.text("match").split(',').map(str::trim).filter(|it| !it.is_empty());
        if self.has("match") && patterns.clone().next().is_none() {
            return Err(Error::Invalid(
                "the patterns are empty: clear the field to select all keys".into(),
            ));
        }
        let patterns = patterns.map(|pattern| Ok(unescape(pattern)?.into()));
        Ok(KeySelection::new(self.bytes("prefix")?, patterns.collect::<Result<_>>()?))
    }

    pub(crate) fn secrets(&self) -> Secrets {
        if self.has("secrets") { Secrets::Shown } else { Secrets::Hidden }
    }

    /// The address of this view with some parameters replaced.
    pub(crate) fn with(&self, replaced: &[(&str, &str)]) -> String {
        let mut params: BTreeMap<_, _> =
            self.params.iter().map(|(name, text)| (&**name, &**text)).collect();
        params.extend([("live", ""), ("done", "")].iter().chain(replaced).copied());
        link(&self.page, &Vec::from_iter(params))
    }

    /// The address of another page for the same keys.
    pub(crate) fn with_selection(&self, page: &str, params: &[(&str, &str)]) -> String {
        link(page, &[&["prefix", "match"].map(|name| (name, self.text(name))), params].concat())
    }
}

/// A relative address, without the parameters that are empty.
pub(crate) fn link(page: &str, params: &[(&str, &str)]) -> String {
    let params = params.iter().filter(|(_, text)| !text.is_empty());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(params).finish();
    format!("./{page}{}{}", if query.is_empty() { "" } else { "?" }, query.replace("%2F", "/"))
}

pub(crate) fn key_link(page: &str, key: &[u8]) -> String {
    link(page, &[("key", &escape(key))])
}

pub(crate) fn prefix_link(page: &str, prefix: &[u8]) -> String {
    link(page, &[("prefix", &escape(prefix))])
}
