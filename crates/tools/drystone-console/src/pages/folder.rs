//! Exports a folder, and takes the file of an import. The format is that of `etcdctl get --prefix -w json`.

use super::key::file_name;
use crate::parts::{crumbs, notice, secrets_switch};
use crate::uploads::FILE_BYTES_MAX;
use crate::visit::{Reply, Visit, link};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use drystone_api::mvccpb::KeyValue;
use drystone_inspect::{Error, Result};
use drystone_types::KeyRange;
use drystone_values::{Secrets, decode};
use maud::{Html, html};
use serde_json::json;

const FIRST_PAGE_KEYS: usize = 16;
const TOO_LARGE: &str = "The console can export and import files of up to 16 MiB. Choose a smaller folder, or use \
     `drystone ctl snapshot save` and `drystone ctl revert`.";

#[derive(serde::Deserialize)]
struct File {
    kvs: Vec<Pair>,
    /// Set if `etcdctl get --limit` has cut the file.
    #[serde(default)]
    more: bool,
}

#[derive(serde::Deserialize)]
struct Pair {
    key: String,
    value: Option<String>,
    #[serde(default)]
    lease: i64,
    #[serde(default)]
    create_revision: i64,
}

pub(crate) async fn export(visit: &Visit) -> Result<Reply> {
    let prefix = visit.bytes("prefix")?;
    let view = visit.inspector().now(&prefix).await?;
    if let Some(warning) = view.warning() {
        return Err(Error::Unreadable(warning.trim_end_matches('.').to_owned()));
    }
    let refuse = |content| Ok(html! { (crumbs("keys", &prefix)) (content) }.into());

    let mut file = format!("{{\"header\":{{\"revision\":{}}},\"kvs\":[", view.revision);
    let mut next = Some(prefix.clone());
    let mut limit = FIRST_PAGE_KEYS;
    while let Some(start) = next {
        let page = view.page(KeyRange { start, ..KeyRange::prefix(&prefix) }, limit, false).await?;
        for pair in &page.pairs {
            if visit.secrets() == Secrets::Hidden
                && decode(&pair.key, &pair.value, Secrets::Hidden).has_hidden_secrets
            {
                let warning = notice(
                    "warn",
                    "This folder contains secrets",
                    "The exported file will contain the secrets unencrypted. Click Show secrets \
                     to export it anyway.",
                );
                return refuse(html! { (warning) .actions { (secrets_switch(visit, true)) } });
            }
            file += if file.ends_with('[') { "\n" } else { ",\n" };
            file += &to_json(pair);
        }

        // The end of the file must fit too.
        if file.len() + 16 > FILE_BYTES_MAX {
            return refuse(notice("bad", "This folder is too large", TOO_LARGE));
        }
        limit = page.next_limit();
        next = page.next;
    }

    file += "\n]}\n";
    Ok(Reply::Download { name: format!("{}.json", file_name(&prefix)), bytes: file.into() })
}

fn to_json(pair: &KeyValue) -> String {
    let mut json = json!({
        "key": STANDARD.encode(&pair.key),
        "create_revision": pair.create_revision,
        "mod_revision": pair.mod_revision,
        "version": pair.version,
        "value": STANDARD.encode(&pair.value),
    });
    if pair.lease != 0 {
        json["lease"] = pair.lease.into();
    }
    json.to_string()
}

pub(crate) fn choose_file(visit: &Visit) -> Result<Html> {
    let address = link("upload", &[("prefix", visit.text("prefix")), ("live", "1")]);
    Ok(html! {
        (crumbs("keys", &visit.bytes("prefix")?))
        .card.fields {
            p { "Choose a file created by Export or by " code { "etcdctl get --prefix -w json" } ". You will see a plan before anything is written. Keys that are not in the file are left unchanged." }
            label { "File" input type="file" data-upload=(address) data-bytes-max=(FILE_BYTES_MAX); }
            noscript { "Importing requires JavaScript." }
        }
        template #too-large { (notice("bad", "This file is too large", TOO_LARGE)) }
    })
}

/// A link to the plan, which `import.js` follows.
pub(crate) fn uploaded(visit: &Visit) -> Result<Reply> {
    pairs(visit)?;
    let plan = link("revert", &["prefix", "import", "file"].map(|name| (name, visit.text(name))));
    Ok(html! { a href=(plan) { "Plan" } }.into())
}

/// The content of the upload that the parameter `import` names.
pub(super) fn pairs(visit: &Visit) -> Result<Vec<KeyValue>> {
    let file = visit.uploads.get(visit.text("import"));
    parse(&file.ok_or_else(|| {
        Error::NotKept("the uploaded file is no longer available. Start the import again".into())
    })?)
}

fn parse(file: &[u8]) -> Result<Vec<KeyValue>> {
    let invalid = |cause: String| {
        Error::Invalid(format!(
            "cannot import this file: {cause}. Choose a file created by Export or by `etcdctl \
             get --prefix -w json`"
        ))
    };
    let text = drystone_common::text::decode(file).map_err(|error| invalid(error.to_string()))?;
    let File { kvs, more } =
        serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    if more {
        return Err(invalid("it was truncated by etcdctl's --limit flag".to_owned()));
    }
    // Importing that would erase every value. An export spells out empty values.
    if kvs.iter().all(|pair| pair.value.is_none()) {
        return Err(invalid(
            "it contains no values, so it may have been created with --keys-only".to_owned(),
        ));
    }

    let decode = |(at, pair): (usize, Pair)| {
        let bytes = |name, text| {
            STANDARD
                .decode(text)
                .map_err(|_| invalid(format!("the {name} of item {} is not valid base64", at + 1)))
        };
        let key = bytes("key", pair.key.as_str())?.into();
        let value = bytes("value", pair.value.as_deref().unwrap_or_default())?.into();
        if pair.key.is_empty() {
            return Err(invalid(format!("the key of item {} is empty", at + 1)));
        }
        Ok(KeyValue {
            key,
            value,
            lease: pair.lease,
            create_revision: pair.create_revision,
            ..KeyValue::default()
        })
    };
    kvs.into_iter().enumerate().map(decode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_people_save_it_or_refused_with_a_reason() {
        let pair = KeyValue {
            key: "/a".into(),
            value: b"\xff\0"[..].into(),
            lease: i64::MAX,
            ..KeyValue::default()
        };
        let text = format!("\u{feff}{{\"kvs\":[\r\n{}\r\n]}}\r\n", to_json(&pair));
        let wide = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for file in [text.as_bytes(), &wide] {
            assert_eq!(parse(file).unwrap(), std::slice::from_ref(&pair));
        }

        for (file, reason) in [
            ("", "line 1"),
            (r#"{"header":{}}"#, "kvs"),
            (r#"{"kvs":[{"key":"YQ==","value":"YQ=="}"#, "EOF"),
            (r#"{"kvs":[{"key":"/a?","value":"YQ=="}]}"#, "the key of item 1 is not valid base64"),
            (r#"{"kvs":[{"key":"","value":"YQ=="}]}"#, "is empty"),
            (r#"{"kvs":[{"key":"YQ=="}]}"#, "--keys-only"),
            (r#"{"kvs":[{"key":"YQ==","value":"YQ=="}],"more":true}"#, "--limit"),
        ] {
            let error = parse(file.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
