//! From a request to its page. Every request passes [`respond`].

use crate::guard::{Guard, HEADERS};
use crate::layout;
use crate::pages::{access, changes, edit, key, keys, leases, load, overview, revert, space, tail};
use crate::parts::{failure, status};
use crate::sessions::Sessions;
use crate::visit::{Params, Reply, Visit};
use axum::extract::{DefaultBodyLimit, FromRequest as _, Request, State};
use axum::http::header::{CONTENT_TYPE, SET_COOKIE};
use axum::http::{Method, StatusCode};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::{Form, Router};
use drystone_inspect::{Error, Result};
use maud::html;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The client's 2 MiB for a value, with each byte as `%5Cx00`.
const FORM_BYTES_MAX: usize = 13 << 20;
const FORM_TIME_MAX: Duration = Duration::from_secs(60);
/// Pages that are made at the same time. Others wait.
const PAGES_MAX: usize = 8;

const ASSETS: [(&str, &str, &str); 3] = [
    ("style.css", "text/css", include_str!("../assets/style.css")),
    ("script.js", "text/javascript", include_str!("../assets/script.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

pub(crate) struct Console {
    guard: Guard,
    sessions: Sessions,
    may_write: bool,
    turns: Arc<Semaphore>,
}

impl Console {
    pub(crate) fn new(guard: Guard, sessions: Sessions, may_write: bool) -> Self {
        Self { guard, sessions, may_write, turns: Arc::new(Semaphore::new(PAGES_MAX)) }
    }
}

pub(crate) fn router(console: Console) -> Router {
    let handler = |State(console): State<Arc<Console>>, request| async move {
        (HEADERS, respond(&console, request).await)
    };
    Router::new()
        .fallback(handler)
        .layer(DefaultBodyLimit::max(FORM_BYTES_MAX))
        .with_state(Arc::new(console))
}

async fn respond(console: &Console, request: Request) -> axum::response::Result<Response> {
    let page = console.guard.admit(&request).map_err(|reason| (StatusCode::FORBIDDEN, reason))?;
    if let Some((_, kind, text)) = ASSETS.into_iter().find(|(name, ..)| *name == page) {
        return Ok(([(CONTENT_TYPE, kind)], text).into_response());
    }
    let (session, is_post) =
        (console.sessions.find(request.headers()), request.method() == Method::POST);
    if let (Some(session), "progress") = (&session, &*page) {
        return Ok(session.inspector.progress().text().into_response());
    }
    let turn = console.turns.clone().acquire_owned().await;
    let here = format!("./{page}?{}", request.uri().query().unwrap_or_default());
    let form =
        tokio::time::timeout(FORM_TIME_MAX, Form::<Params>::from_request(request, &())).await;
    let Form(params) = form.or(Err(StatusCode::REQUEST_TIMEOUT))??;
    let Some(session) = session else {
        return Ok(log_in(console, if is_post { params } else { Params::new() }, &here).await);
    };
    if is_post && page == "logout" {
        console.sessions.log_out(&session);
        return Ok(Redirect::to("./").into_response());
    }
    let visit = Visit { session, may_write: console.may_write, page, params };
    if !is_post {
        return Ok(render(&visit, get(&visit).await).await);
    }
    if !visit.may_write {
        return Err(
            (StatusCode::FORBIDDEN, "The console is read-only. Start it with --write.").into()
        );
    }
    // A revert goes on if its tab is closed.
    let posting = tokio::spawn(async move {
        let _turn = turn;
        render(&visit, post(&visit).await).await
    });
    Ok(posting.await.or(Err(StatusCode::INTERNAL_SERVER_ERROR))?)
}

/// The form is shown and posted at the address that the visitor wants.
async fn log_in(console: &Console, mut form: Params, here: &str) -> Response {
    let mut refusal = None;
    if let (Some(user), Some(password)) = (form.remove("user"), form.remove("password")) {
        match console.sessions.log_in(user, password, &console.guard.path()).await {
            Ok(cookie) => {
                return ([(SET_COOKIE, cookie)], Redirect::to(here.trim_end_matches('?')))
                    .into_response();
            }
            Err(error) => refusal = Some(error),
        }
    }
    (StatusCode::UNAUTHORIZED, Html(layout::login(refusal).0)).into_response()
}

async fn get(visit: &Visit) -> Result<Reply> {
    let content = match &*visit.page {
        "" => overview::page(visit).await,
        "keys" => keys::page(visit).await,
        "key" => key::value(visit).await,
        "history" => key::history(visit).await,
        "new" | "edit" | "delete" if !visit.may_write => {
            Err(Error::Invalid("the console is read-only: start it with --write".into()))
        }
        "new" => Ok(edit::new(visit)),
        "edit" => edit::edit(visit).await,
        "delete" => edit::ask_to_delete(visit).await,
        "changes" => return Ok(changes::page(visit).await),
        "tail" => tail::rows(visit).await,
        "revert" => revert::plan(visit).await,
        "load" => load::page(visit).await,
        "space" => space::page(visit).await,
        "leases" => leases::page(visit).await,
        "access" => access::page(visit).await,
        _ => return Ok(not_found()),
    };
    content.map(Reply::from)
}

async fn post(visit: &Visit) -> Result<Reply> {
    match &*visit.page {
        "new" | "edit" => Ok(edit::save(visit).await),
        "delete" => edit::delete(visit).await,
        "revert" => revert::apply(visit).await,
        _ => Ok(not_found()),
    }
}

fn not_found() -> Reply {
    Reply::Page(StatusCode::NOT_FOUND, html! { p.empty { "There is no such page." } })
}

async fn render(visit: &Visit, reply: Result<Reply>) -> Response {
    let (code, content) = match reply {
        Ok(Reply::Redirect(to)) => return Redirect::to(&to).into_response(),
        Ok(Reply::Page(code, content)) => (code, content),
        Err(error) if error.is_denied() && !visit.has("live") => {
            let own = access::own_keys(visit).await.unwrap_or_default();
            (status(&error), html! { (failure(&error)) (own) })
        }
        Err(error) => (status(&error), failure(&error)),
    };
    if visit.has("live") {
        return (code, Html(content.0)).into_response();
    }
    visit.inspector().progress().clear();
    (code, Html(layout::page(visit, &content).0)).into_response()
}
