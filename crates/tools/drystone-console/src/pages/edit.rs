//! Creates, edits and deletes a key. Each write is guarded by the revision that its form has seen.
//!
//! A browser would restore the typed text into a form with a newer revision. So these forms turn
//! that off, and `draft.js` restores all of their fields together.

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

const LEASE_LOST: &str = "The key had a lease, and an edit cannot attach it again. If a program uses this key as a \
     lock or to announce itself, let that program create the key.";

/// What became of a form that was posted.
enum Posted {
    Saved,
    /// It asks for the difference first.
    ToReview(Box<Change>),
    /// It comes back from the review.
    ToEdit,
    /// The key is not as the form has seen it. This is what saving would change now.
    Changed(Box<Change>),
    Deleted,
}

/// The content of the editor's form.
#[derive(Default)]
struct Editor {
    text: String,
    /// Of the version that the text is based on; 0 if the key does not exist.
    revision: i64,
    /// That version's lease in hexadecimal, if it had one.
    lease: String,
    has_escapes: bool,
    is_indented: bool,
    is_posted: bool,
    /// Whether the form is there only for text that `draft.js` may have from an earlier visit.
    is_hidden: bool,
}

impl Editor {
    fn of(pair: &KeyValue) -> Self {
        let (text, has_escapes) = to_editor(&pair.value);
        let indented =
            if has_escapes || text.trim_end().contains('\n') { None } else { indent_json(&text) };
        Self {
            is_indented: indented.is_some(),
            text: indented.unwrap_or(text),
            revision: pair.mod_revision,
            lease: lease_of(pair),
            has_escapes,
            ..Self::default()
        }
    }

    fn posted(visit: &Visit) -> Self {
        Self {
            // What was posted has CRLF, for which the editor would show escapes.
            text: visit.text("value").replace("\r\n", "\n"),
            revision: visit.text("revision").parse().unwrap_or(0),
            lease: visit.text("lease").to_owned(),
            has_escapes: visit.has("escapes"),
            is_indented: visit.has("compact"),
            is_posted: true,
            is_hidden: false,
        }
    }

    /// Whether saving would turn a key that expires into one that does not.
    fn loses_lease(&self) -> bool {
        self.revision == 0 && !self.lease.is_empty()
    }
}

fn lease_of(pair: &KeyValue) -> String {
    if pair.lease == 0 { String::new() } else { format!("{:x}", pair.lease) }
}

pub(crate) fn new(visit: &Visit) -> Html {
    form(visit, &Editor::default())
}

pub(crate) async fn edit(visit: &Visit) -> Result<Html> {
    let crumbs = crumbs("keys", &visit.key()?);
    let refuse = |reason: Html| {
        let editor = Editor { is_hidden: true, ..Editor::default() };
        Ok(html! { (crumbs) (reason) (form(visit, &editor)) })
    };

    let Some(pair) = current(visit).await? else {
        return refuse(notice("info", "This key does not exist", "It may have been deleted."));
    };
    if let Some(reason) = why_not_editable(&pair.value) {
        return refuse(notice("info", "This value cannot be edited here", reason));
    }
    if decode(&pair.key, &pair.value, visit.secrets()).has_hidden_secrets {
        let advice = "To edit the value, you must first show its secrets.";
        return refuse(html! {
            (notice("info", "This value contains secrets", advice))
            .actions { (secrets_switch(visit, true)) }
        });
    }
    Ok(html! { (crumbs) (form(visit, &Editor::of(&pair))) })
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

fn form(visit: &Visit, editor: &Editor) -> Html {
    let is_new = visit.page == "new";
    let back = if is_new { link("keys", &[]) } else { link("key", &[("key", visit.text("key"))]) };
    let draft = if editor.is_posted { "posted" } else { "typed" };
    // After a reload the conflict is no longer shown, so the draft keeps the earlier revision.
    let base = editor.is_posted.then(|| visit.text("revision"));
    let format = decode(b"", editor.text.as_bytes(), Secrets::Shown).format;
    html! {
        form.card.fields method="post" autocomplete="off" data-draft=(draft) data-base=[base] hidden[editor.is_hidden] {
            p.notice.warn data-outdated hidden { "The key has changed since you began this edit. Your text is below. Click Review to see the difference." }
            @if editor.loses_lease() { (notice("warn", "Saving would create a key that never expires", LEASE_LOST)) }
            (hidden("revision", &editor.revision.to_string()))
            (hidden("lease", &editor.lease))
            (hidden("secrets", visit.text("secrets")))
            @if is_new { (field(visit, "Key", "key", "")) } @else { (hidden("key", visit.text("key"))) }
            // Browsers drop a line break at the start of a text area.
            label data-language=(language(format)) {
                "Value" textarea name="value" rows="18" spellcheck="false" { "\n" (editor.text) }
            }
            label.check hidden[!editor.is_indented] { input type="checkbox" name="compact" checked[editor.is_indented]; "Save as single-line JSON, like the original value" }
            label.check { input type="checkbox" name="escapes" checked[editor.has_escapes]; r"Interpret escapes in the value: \xNN is a byte, and \\ is a backslash" }
            label.check hidden[!editor.loses_lease()] { input type="checkbox" name="permanent" checked[editor.loses_lease() && visit.has("permanent")]; "Create the key without a lease" }
            .actions {
                @if is_new { button.primary { "Save" } } @else { button.primary name="step" value="review" { "Review" } }
                a.button href=(back) { "Cancel" }
            }
        }
    }
}

fn review(visit: &Visit, change: &Change) -> Html {
    let editor = Editor::posted(visit);
    html! {
        (crumbs("keys", &change.key))
        (difference(visit, "Changes to be saved", change))
        @if editor.loses_lease() { p.notice.warn { "The key will be created without a lease, and will never expire." } }
        @else if !editor.lease.is_empty() { p.muted { "The key keeps its lease, " (editor.lease) "." } }
        form.actions method="post" autocomplete="off" data-draft="posted" {
            @for name in ["key", "revision", "lease", "secrets", "value", "escapes", "compact", "permanent"] { (hidden(name, visit.text(name))) }
            button.primary { "Save" }
            button name="step" value="edit" { "Edit again" }
        }
    }
}

fn difference(visit: &Visit, title: &str, change: &Change) -> Html {
    let values = change.values(visit.secrets());
    html! {
        section.card {
            h2 { (title) " " span.tag { (values.format) } }
            @if change.before == change.after { p.empty { "The value is unchanged." } } @else { (diff(&values.lines)) }
        }
    }
}

/// After a failure the form comes back with what was typed.
pub(crate) async fn save(visit: &Visit) -> Reply {
    let mut editor = Editor::posted(visit);
    let (code, problem) = match post(visit).await {
        Ok(Posted::Saved) => return done(visit, "key", "saved"),
        Ok(Posted::ToReview(change)) => return review(visit, &change).into(),
        Ok(Posted::ToEdit) => (StatusCode::OK, Html::default()),
        Ok(Posted::Changed(_) | Posted::Deleted) if visit.page == "new" => {
            let advice = "Nothing was saved. Choose a different key, or edit the existing key.";
            (StatusCode::CONFLICT, notice("warn", "This key already exists", advice))
        }
        Ok(Posted::Changed(change)) => (StatusCode::CONFLICT, changed(visit, &change, &mut editor)),
        Ok(Posted::Deleted) => (StatusCode::CONFLICT, deleted(&mut editor)),
        Err(error) => (status(&error), unwritten(&error)),
    };

    let key = if visit.page == "edit" { visit.key().ok() } else { None };
    Reply::Page(
        code,
        html! { @if let Some(key) = key { (crumbs("keys", &key)) } (problem) (form(visit, &editor)) },
    )
}

/// Shows the other version, and bases the editor on it.
fn changed(visit: &Visit, change: &Change, editor: &mut Editor) -> Html {
    let theirs = change.before.as_ref().expect("a put's change has the current pair");
    let earlier_lease = std::mem::replace(&mut editor.lease, lease_of(theirs));
    editor.revision = theirs.mod_revision;

    let lease = match &*editor.lease {
        lease if lease == earlier_lease => "",
        "" => " The key no longer has a lease, so it will never expire.",
        _ => " The key now has a different lease, which it will keep.",
    };
    let advice = format!(
        "Nothing was saved.{lease} To write your version anyway, review and save it again."
    );
    html! {
        (notice("warn", "Someone else has changed this key since you opened it", &advice))
        (difference(visit, "What your version would change", change))
        (shown(visit, theirs))
    }
}

/// Says that the key is gone, and lets the editor create it.
fn deleted(editor: &mut Editor) -> Html {
    editor.revision = 0;
    if editor.loses_lease() {
        let what = "Someone else has deleted this key, or its lease has ended";
        return notice("warn", what, "Nothing was saved.");
    }
    let advice = "Nothing was saved. To write your version anyway, review and save it again.";
    notice("warn", "Someone else has deleted this key since you opened it", advice)
}

async fn post(visit: &Visit) -> Result<Posted> {
    if visit.text("step") == "edit" {
        return Ok(Posted::ToEdit);
    }
    if Editor::posted(visit).loses_lease() && !visit.has("permanent") {
        return Err(Error::Invalid(
            "this key had a lease, which it would lose. To save it anyway, check \"Create the key \
             without a lease\""
                .into(),
        ));
    }

    let key = visit.key()?;
    let mut value = Bytes::from(from_editor(visit.text("value"), visit.has("escapes"))?);
    let revision = visit.number::<i64>("revision")?.unwrap_or(0);
    // A new key needs no read, which its user may not be allowed.
    let old = if revision > 0 { current(visit).await? } else { None };
    if visit.has("compact") {
        value = unindent(value, &old.as_ref().map(|old| old.value.clone()).unwrap_or_default());
    }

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
        Some(pair) => Posted::Changed(Box::new(Change::by_put(pair, value))),
        None => Posted::Deleted,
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
    Ok(match current(visit).await? {
        Some(pair) => delete_form(visit, &pair, "seen"),
        None => {
            html! { (crumbs("keys", &visit.key()?)) p.card.empty { "This key does not exist." } }
        }
    })
}

/// `draft` is the form's `data-draft`.
fn delete_form(visit: &Visit, pair: &KeyValue, draft: &str) -> Html {
    html! {
        (crumbs("keys", &pair.key))
        @if pair.lease != 0 {
            (notice("warn", "This key has a lease", "A running program may be using this key to hold a lock or leadership. If you delete the key, a second program could take over while the first is still working."))
        }
        form.stack method="post" autocomplete="off" data-draft=(draft) {
            p.notice.warn data-outdated hidden { "The key has changed since you first opened this page." }
            (hidden("key", visit.text("key")))
            (hidden("revision", &pair.mod_revision.to_string()))
            .actions {
                button.danger { "Delete this key" }
                a.button href=(key_link("key", &pair.key)) { "Cancel" }
            }
        }
        (shown(visit, pair))
    }
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let delete = DeleteRangeRequest { key: visit.key()?, ..Default::default() };
    if write(visit, "delete", Request::RequestDeleteRange(delete)).await? {
        return Ok(done(visit, "history", "deleted"));
    }
    let Some(pair) = current(visit).await? else { return Ok(done(visit, "history", "gone")) };

    let problem = notice(
        "warn",
        "Someone else has changed this key since you opened it",
        "The key was not deleted.",
    );
    Ok(Reply::Page(StatusCode::CONFLICT, html! { (problem) (delete_form(visit, &pair, "posted")) }))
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
