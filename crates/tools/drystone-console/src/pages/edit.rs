//! Creates, edits and deletes a key. Each write is guarded by the revision that its form has seen.

use super::key::viewer;
use crate::parts::{
    crumbs, diff, failure, field, hidden, language, notice, secrets_switch, status,
};
use crate::visit::{Reply, Visit, key_link, link};
use axum::http::StatusCode;
use bytes::Bytes;
use drystone_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use drystone_api::mvccpb::KeyValue;
use drystone_inspect::text::{escape, unescape};
use drystone_inspect::{Change, Error, Result, Secrets};
use drystone_values::{check_edit, compact_json, decode, indent_json, why_not_editable};
use maud::{Html, html};
use serde_json::json;

/// What became of a form that was posted.
enum Posted {
    Saved,
    /// It asks for the difference first.
    ToReview(Box<Change>),
    /// It comes back from the review.
    ToEdit,
    /// The key is not as the form has seen it, but so.
    Outdated(Option<KeyValue>),
}

pub(crate) fn new(visit: &Visit) -> Html {
    form(visit, "0", "", false, false)
}

pub(crate) async fn edit(visit: &Visit) -> Result<Html> {
    let pair = existing(visit).await?;
    let content = if let Some(reason) = why_not_editable(&pair.value) {
        notice("info", "This value cannot be edited here", reason)
    } else if decode(&pair.key, &pair.value, visit.secrets()).has_hidden_secrets {
        html! { (notice("info", "This value contains secrets", "To edit the value, you must first show its secrets.")) .actions { (secrets_switch(visit, true)) } }
    } else {
        let (text, has_escapes) = to_editor(&pair.value);
        let indented =
            if has_escapes || text.trim_end().contains('\n') { None } else { indent_json(&text) };
        form(
            visit,
            &pair.mod_revision.to_string(),
            indented.as_ref().unwrap_or(&text),
            has_escapes,
            indented.is_some(),
        )
    };
    Ok(html! { (crumbs("keys", &pair.key)) (content) })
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

/// JSON that the editor has indented goes back to one line. If only white space has changed, the old bytes stay.
fn unindent(value: Bytes, old: &Bytes) -> Bytes {
    let compact = |bytes: &[u8]| compact_json(str::from_utf8(bytes).ok()?);
    match compact(&value) {
        Some(new) if Some(&new) == compact(old).as_ref() => old.clone(),
        Some(new) => [new.as_bytes(), &old[old.trim_ascii_end().len()..]].concat().into(),
        None => value,
    }
}

fn form(visit: &Visit, revision: &str, value: &str, has_escapes: bool, is_indented: bool) -> Html {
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
            label data-language=(language(decode(b"", value.as_bytes(), Secrets::Shown).format)) {
                "Value" textarea name="value" rows="18" spellcheck="false" { "\n" (value) }
            }
            @if is_indented { label.check { input type="checkbox" name="compact" checked; "Save as single-line JSON, like the current value" } }
            label.check { input type="checkbox" name="escapes" checked[has_escapes]; r"Interpret escapes in the value: \xNN is a byte, and \\ is a backslash" }
            .actions {
                @if visit.page == "new" { button.primary { "Save" } } @else { button.primary name="step" value="review" { "Review" } }
                a.button href=(back) { "Cancel" }
            }
        }
    }
}

fn review(visit: &Visit, change: &Change) -> Html {
    let values = change.values(visit.secrets());
    html! {
        (crumbs("keys", &change.key))
        section.card {
            h2 { "Changes to be saved " span.tag { (values.format) } }
            @if change.before == change.after { p.empty { "The value is unchanged." } } @else { (diff(&values.lines)) }
        }
        form.actions method="post" {
            @for name in ["key", "revision", "secrets", "value", "escapes", "compact"] { (hidden(name, visit.text(name))) }
            button.primary { "Save" }
            button name="step" value="edit" { "Edit again" }
        }
    }
}

/// After a failure the form comes back with what was typed.
pub(crate) async fn save(visit: &Visit) -> Reply {
    let mut revision = visit.text("revision").to_owned();
    let (code, problem) = match post(visit).await {
        Ok(Posted::Saved) => return done(visit, "key", "saved"),
        Ok(Posted::ToReview(change)) => return review(visit, &change).into(),
        Ok(Posted::ToEdit) => (StatusCode::OK, Html::default()),
        Ok(Posted::Outdated(_)) if visit.page == "new" => (
            StatusCode::CONFLICT,
            notice(
                "warn",
                "This key already exists",
                "Nothing was saved. Choose a different key, or edit the existing key.",
            ),
        ),
        Ok(Posted::Outdated(pair)) => {
            revision = pair.as_ref().map_or(0, |pair| pair.mod_revision).to_string();
            let what = format!(
                "Someone else has {} this key since you opened it",
                if pair.is_some() { "changed" } else { "deleted" }
            );
            let advice =
                "Nothing was saved. To write your version anyway, review and save it again.";
            (
                StatusCode::CONFLICT,
                html! { (notice("warn", &what, advice)) @if let Some(pair) = pair { (shown(visit, &pair)) } },
            )
        }
        Err(error) => (status(&error), unwritten(&error)),
    };
    let key = if visit.page == "edit" { visit.key().ok() } else { None };
    // What was posted has CRLF, for which the editor would show escapes.
    let typed = visit.text("value").replace("\r\n", "\n");
    Reply::Page(
        code,
        html! { @if let Some(key) = key { (crumbs("keys", &key)) } (problem) (form(visit, &revision, &typed, visit.has("escapes"), visit.has("compact"))) },
    )
}

async fn post(visit: &Visit) -> Result<Posted> {
    if visit.text("step") == "edit" {
        return Ok(Posted::ToEdit);
    }
    let key = visit.key()?;
    let value = Bytes::from(from_editor(visit.text("value"), visit.has("escapes"))?);
    let revision = visit.number::<i64>("revision")?.unwrap_or(0);
    // A new key needs no read, which its user may not be allowed.
    let old = if revision > 0 { current(visit).await? } else { None };
    let value = match &old {
        Some(old) if visit.has("compact") => unindent(value, &old.value),
        _ => value,
    };

    if old.as_ref().map_or(0, |old| old.mod_revision) == revision {
        check_edit(old.as_ref().map_or(&[], |old| &old.value), &value)
            .map_err(|reason| Error::Invalid(reason.trim_end_matches('.').into()))?;
        if old.is_none() && visit.inspector().belongs_to_kubernetes(&key).await? {
            return Err(Error::Invalid(
                "this folder belongs to Kubernetes. A single invalid object here would cause all \
                 list requests for that resource type to fail. Use `kubectl create` instead"
                    .into(),
            ));
        }

        if visit.text("step") == "review" {
            let old = old.unwrap_or(KeyValue { key, ..KeyValue::default() });
            return Ok(Posted::ToReview(Box::new(Change::by_put(old, value))));
        }
        let put = PutRequest {
            key,
            value: value.clone(),
            ignore_lease: revision > 0,
            ..Default::default()
        };
        if write(visit, "put", Request::RequestPut(put)).await? {
            return Ok(Posted::Saved);
        }
    }
    Ok(match current(visit).await? {
        // The form was sent twice.
        Some(pair) if pair.value == value => Posted::Saved,
        other => Posted::Outdated(other),
    })
}

fn unwritten(error: &Error) -> Html {
    html! {
        (failure(error))
        @if matches!(error, Error::Call(error) if error.is_transient()) {
            p.muted { "The write may still succeed. It is safe to save again: the value will not be written twice." }
        }
    }
}

pub(crate) async fn ask_to_delete(visit: &Visit) -> Result<Html> {
    let pair = existing(visit).await?;
    Ok(html! {
        (crumbs("keys", &pair.key))
        @if pair.lease != 0 {
            (notice("warn", "This key has a lease", "A running program may be using this key to hold a lock or leadership. If you delete the key, a second program could take over while the first is still working."))
        }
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
    if write(visit, "delete", Request::RequestDeleteRange(delete)).await? {
        return Ok(done(visit, "history", "deleted"));
    }
    let again = ask_to_delete(visit).await?;
    let problem = notice(
        "warn",
        "Someone else has changed this key since you opened it",
        "The key was not deleted.",
    );
    Ok(Reply::Page(StatusCode::CONFLICT, html! { (problem) (again) }))
}

/// False if the key has changed.
async fn write(visit: &Visit, action: &str, request: Request) -> Result<bool> {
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
    let key = escape(&visit.key()?);
    let response = visit.client()?.txn(txn).await;
    let details = match &response {
        Ok(response) if response.succeeded => {
            json!({ "key": key, "revision": response.header.unwrap_or_default().revision })
        }
        Ok(_) => json!({ "key": key, "error": "the key has changed meanwhile" }),
        Err(error) => json!({ "key": key, "error": error.to_string() }),
    };
    visit.visitor.log(action, &details);
    Ok(response?.succeeded)
}

async fn current(visit: &Visit) -> Result<Option<KeyValue>> {
    let key = visit.key()?;
    visit.inspector().now(&key).await?.get(&key).await
}

async fn existing(visit: &Visit) -> Result<KeyValue> {
    current(visit).await?.ok_or_else(|| Error::Invalid("the key does not exist".into()))
}

fn shown(visit: &Visit, pair: &KeyValue) -> Html {
    html! { section.card { h2 { "Current value" } (viewer(&decode(&pair.key, &pair.value, visit.secrets()))) } }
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
