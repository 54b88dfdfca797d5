//! Creates, edits and deletes a key. Each write is guarded by the revision that its form has seen.

use crate::parts::{crumbs, cut, failure, field, hidden, notice, secrets_switch, status};
use crate::visit::{Reply, Visit, key_link, link};
use axum::http::StatusCode;
use drystone_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use drystone_api::mvccpb::KeyValue;
use drystone_inspect::text::{escape, unescape};
use drystone_inspect::{Error, Result};
use drystone_values::decode;
use maud::{Markup, html};

/// What is shown of the value that a write would replace.
const CURRENT_BYTES_MAX: usize = 64 << 10;

pub(crate) fn new(visit: &Visit) -> Markup {
    form(visit, "0", "", false)
}

pub(crate) async fn edit(visit: &Visit) -> Result<Markup> {
    let pair = existing(visit).await?;
    if decode(&pair.key, &pair.value, visit.secrets()).has_hidden_secrets {
        return Ok(html! {
            (crumbs("keys", &pair.key))
            (notice("info", "This value has secrets", "The editor shows them."))
            .actions { (secrets_switch(visit, true)) }
        });
    }
    let (text, has_escapes) = to_editor(&pair.value);
    Ok(
        html! { (crumbs("keys", &pair.key)) (form(visit, &pair.mod_revision.to_string(), &text, has_escapes)) },
    )
}

/// A text area changes carriage returns and NUL, so a value with such bytes is edited with escapes.
fn to_editor(value: &[u8]) -> (String, bool) {
    match str::from_utf8(value) {
        Ok(text) if !text.contains(|it: char| it.is_control() && !matches!(it, '\n' | '\t')) => {
            (text.to_owned(), false)
        }
        _ => (Vec::from_iter(value.split(|byte| *byte == b'\n').map(escape)).join("\n"), true),
    }
}

/// Browsers send each line break as CRLF.
fn from_editor(text: &str, has_escapes: bool) -> Result<Vec<u8>> {
    let text = text.replace("\r\n", "\n");
    if has_escapes { unescape(&text) } else { Ok(text.into()) }
}

fn form(visit: &Visit, revision: &str, value: &str, has_escapes: bool) -> Markup {
    let back = if visit.page == "new" {
        link("keys", &[])
    } else {
        link("key", &[("key", visit.text("key"))])
    };
    html! {
        form.card.fields method="post" {
            (hidden("revision", revision))
            (hidden("secrets", visit.text("secrets")))
            @if visit.page == "new" { (field(visit, "Key", "key", "")) } @else { (hidden("key", visit.text("key"))) }
            // Browsers drop a line break at the start of a text area.
            label { "Value" textarea name="value" rows="18" spellcheck="false" { "\n" (value) } }
            label.check { input type="checkbox" name="escapes" checked[has_escapes]; r"Read \xNN in the value as a byte, and \\ as a backslash" }
            .actions { button.primary { "Save" } a.button href=(back) { "Cancel" } }
        }
    }
}

/// After a failure the form comes back with what was typed.
pub(crate) async fn save(visit: &Visit) -> Reply {
    let mut revision = visit.text("revision").to_owned();
    let conflict =
        async { if put(visit).await? { Ok(None) } else { current(visit).await.map(Some) } };
    let (code, problem) = match conflict.await {
        Ok(None) => return done(visit, "key", "saved"),
        // The form was sent twice.
        Ok(Some(Some(pair)))
            if from_editor(visit.text("value"), visit.has("escapes"))
                .is_ok_and(|it| it == pair.value) =>
        {
            return done(visit, "key", "saved");
        }
        Ok(Some(_)) if visit.page == "new" => (
            StatusCode::CONFLICT,
            notice(
                "warn",
                "This key exists already",
                "Nothing was saved. Choose another key, or edit that one.",
            ),
        ),
        Ok(Some(pair)) => {
            revision = pair.as_ref().map_or(0, |pair| pair.mod_revision).to_string();
            let what = format!(
                "Someone else has {} this key meanwhile",
                if pair.is_some() { "changed" } else { "deleted" }
            );
            let advice = "Nothing was saved. Save again to write your text all the same.";
            (
                StatusCode::CONFLICT,
                html! { (notice("warn", &what, advice)) @if let Some(pair) = pair { (shown(visit, &pair)) } },
            )
        }
        Err(error) => (status(&error), unwritten(&error)),
    };
    let key = visit.key().ok().filter(|_| visit.page == "edit");
    Reply::Page(
        code,
        html! { @if let Some(key) = key { (crumbs("keys", &key)) } (problem) (form(visit, &revision, visit.text("value"), visit.has("escapes"))) },
    )
}

fn unwritten(error: &Error) -> Markup {
    html! {
        (failure(error))
        @if matches!(error, Error::Call(error) if error.is_transient()) {
            p.muted { "The value may still be written. Saving again does not write it twice." }
        }
    }
}

async fn put(visit: &Visit) -> Result<bool> {
    let value = from_editor(visit.text("value"), visit.has("escapes"))?.into();
    let ignore_lease = visit.number::<i64>("revision")? > Some(0);
    write(
        visit,
        Request::RequestPut(PutRequest {
            key: visit.key()?,
            value,
            ignore_lease,
            ..Default::default()
        }),
    )
    .await
}

pub(crate) async fn ask_to_delete(visit: &Visit) -> Result<Markup> {
    let pair = existing(visit).await?;
    Ok(html! {
        (crumbs("keys", &pair.key))
        form.actions method="post" {
            (hidden("key", visit.text("key")))
            (hidden("revision", &pair.mod_revision.to_string()))
            button.danger { "Delete this key" }
            a.button href=(key_link("key", &pair.key)) { "Cancel" }
        }
        (shown(visit, &pair))
    })
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let delete = DeleteRangeRequest { key: visit.key()?, ..Default::default() };
    if write(visit, Request::RequestDeleteRange(delete)).await? {
        return Ok(done(visit, "history", "deleted"));
    }
    let again = ask_to_delete(visit).await?;
    let problem =
        notice("warn", "Someone else has changed this key meanwhile", "It was not deleted.");
    Ok(Reply::Page(StatusCode::CONFLICT, html! { (problem) (again) }))
}

/// False if the key has changed.
async fn write(visit: &Visit, request: Request) -> Result<bool> {
    let guard = Compare {
        key: visit.key()?,
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(visit.number("revision")?.unwrap_or(0))),
        ..Default::default()
    };
    let txn = TxnRequest {
        compare: vec![guard],
        success: vec![RequestOp { request: Some(request) }],
        failure: Vec::new(),
    };
    Ok(visit.client()?.txn(txn).await?.succeeded)
}

async fn current(visit: &Visit) -> Result<Option<KeyValue>> {
    let key = visit.key()?;
    visit.inspector().now(&key).await?.get(&key).await
}

async fn existing(visit: &Visit) -> Result<KeyValue> {
    current(visit).await?.ok_or_else(|| Error::Invalid("the key does not exist".into()))
}

fn shown(visit: &Visit, pair: &KeyValue) -> Markup {
    let text = decode(&pair.key, &pair.value, visit.secrets()).text;
    html! { section.card { h2 { "Current value" } pre.value { code { (cut(&text, CURRENT_BYTES_MAX)) } } } }
}

fn done(visit: &Visit, page: &str, what: &str) -> Reply {
    Reply::Redirect(link(page, &[("key", visit.text("key")), ("done", what)]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_value_that_is_saved_unchanged_keeps_its_bytes(bytes: Vec<u8>, text in "[\r\n\t\\\\x0é]{0,6}") {
            for value in [bytes, text.into()] {
                let (text, has_escapes) = to_editor(&value);
                prop_assert!(!text.contains(['\r', '\0']));
                prop_assert_eq!(from_editor(&text.replace('\n', "\r\n"), has_escapes).unwrap(), value);
            }
        }
    }
}
