//! The scripts, style sheets and pictures, which are part of the binary.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::LazyLock;

macro_rules! assets {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("../assets/", $name)))),*] };
}

const ASSETS: &[(&str, &str)] = assets![
    "charts.js",
    "codemirror.min.js",
    "dom.js",
    "draft.js",
    "editor.js",
    "icon.svg",
    "import.js",
    "licenses.txt",
    "live.js",
    "palette.js",
    "plan.js",
    "script.js",
    "style.css",
    "tail.js",
    "theme.js",
    "times.js",
    "tree.js",
    "uplot.min.css",
    "uplot.min.js",
];

/// Changes with any asset, so that browsers keep them until an upgrade.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = DefaultHasher::new();
    ASSETS.hash(&mut hasher);
    format!("\"{:x}\"", hasher.finish())
});

/// `None` if there is no asset of that name.
pub(crate) fn respond(name: &str, headers: &HeaderMap) -> Option<Response> {
    let (_, text) = ASSETS.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit('.').next()? {
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    };
    let own = [(CONTENT_TYPE, kind), (CACHE_CONTROL, "private, no-cache"), (ETAG, &VERSION)];
    if headers.get(IF_NONE_MATCH).is_some_and(|kept| kept == &*VERSION) {
        return Some((StatusCode::NOT_MODIFIED, own).into_response());
    }
    Some((own, *text).into_response())
}
