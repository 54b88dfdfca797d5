//! One request for a page, and what a page returns.

use crate::action_log::Visitor;
use crate::sessions::Session;
use crate::settings::Settings;
use crate::uploads::Uploads;
use axum::http::StatusCode;
use bytes::Bytes;
use drystone_client::Client;
use drystone_inspect::text::{escape, unescape};
use drystone_inspect::{Error, Inspector, KeySelection, Point, Result, Secrets, Zone};
use maud::Html;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

/// Of the address, or of a form that was posted.
pub(crate) type Params = BTreeMap<String, String>;

#[derive(Clone)]
pub(crate) struct Visit {
    pub(crate) session: Arc<Session>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) uploads: Arc<Uploads>,
    pub(crate) visitor: Visitor,
    pub(crate) page: String,
    pub(crate) params: Params,
    /// That of the response's content security policy.
    pub(crate) style_nonce: String,
}

pub(crate) enum Reply {
    /// The content below the title.
    Page(StatusCode, Html),
    Redirect(String),
    /// The name has only letters, digits and `.-_`.
    Download {
        name: String,
        bytes: Bytes,
    },
}

impl From<Html> for Reply {
    fn from(content: Html) -> Self {
        Self::Page(StatusCode::OK, content)
    }
}

/// The parameters that select keys.
pub(crate) const SELECTION: [&str; 4] = ["prefix", "match", "only", "namespace"];

impl Visit {
    pub(crate) fn may_write(&self) -> bool {
        self.settings.may_write
    }

    /// Whether the script asks for a part of a page, which has no frame.
    pub(crate) fn is_part(&self) -> bool {
        self.has("live")
    }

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
        number.map_err(|_| Error::Invalid(format!("the `{name}` parameter must be a number")))
    }

    pub(crate) fn key(&self) -> Result<Bytes> {
        Some(self.bytes("key")?)
            .filter(|key| !key.is_empty())
            .ok_or_else(|| Error::Invalid("the key must not be empty".into()))
    }

    /// A time without an offset is in the browser's zone.
    pub(crate) fn point(&self, name: &str) -> Result<Point> {
        if self.has(name) { Point::parse_in(self.text(name), self.zone()?) } else { Ok(Point::Now) }
    }

    /// `None` if the parameter is missing.
    pub(crate) fn time_ms(&self, name: &str) -> Result<Option<u64>> {
        match self.point(name)? {
            Point::Now => Ok(None),
            Point::Time(time_ms) => Ok(Some(time_ms)),
            _ => Err(Error::Invalid(format!(
                "`{name}` must be a time, such as 10m, yesterday or 14:30"
            ))),
        }
    }

    /// As `times.js` writes it.
    fn zone(&self) -> Result<Option<Zone>> {
        let parse = || {
            let [offset, since, earlier] = Vec::from_iter(self.text("zone").split(','))[..] else {
                return None;
            };
            Some(Zone {
                offset_minutes: offset.parse().ok()?,
                since_ms: since.parse().ok()?,
                earlier_offset_minutes: earlier.parse().ok()?,
            })
        };
        let zone = self.has("zone").then(|| {
            parse().ok_or_else(|| {
                Error::Invalid(
                    "the time zone in this URL is invalid. Remove the `zone` parameter".into(),
                )
            })
        });
        zone.transpose()
    }

    /// One key or pattern on each line. A line break in a key is written as `\x0a`, so no byte of a key is syntax.
    pub(crate) fn lines(&self, name: &str) -> Result<Vec<Bytes>> {
        let lines = self.text(name).lines().filter(|line| !line.is_empty());
        let lines = lines.map(|line| Ok(unescape(line)?.into())).collect::<Result<Vec<_>>>()?;
        if lines.is_empty() && self.has(name) {
            return Err(Error::Invalid(
                "the pattern list contains only blank lines. To select all keys, clear the field"
                    .into(),
            ));
        }
        Ok(lines)
    }

    /// From the parameters in [`SELECTION`].
    pub(crate) fn selection(&self) -> Result<KeySelection> {
        let mut selection = KeySelection::new(self.bytes("prefix")?, self.lines("match")?);
        if self.has("only") {
            selection = selection.with_keys(self.lines("only")?);
        }
        if self.has("namespace") {
            selection = selection.in_namespace(unescape(self.text("namespace").trim())?.into());
        }
        Ok(selection)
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
        link(page, &[&SELECTION.map(|name| (name, self.text(name))), params].concat())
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
