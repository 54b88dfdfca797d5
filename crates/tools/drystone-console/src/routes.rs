//! From a request to its page. Every request passes [`respond`].

use crate::action_log::Visitor;
use crate::guard::{Guard, HEADERS, content_policy, new_secret};
use crate::pages::{
    access, audit, changes, deleted, edit, folder, help, key, keys, leases, load, member, overview,
    palette, plan, reverts, space, status, tail, tenants, tree,
};
use crate::parts::{self, cut, failure};
use crate::sessions::Sessions;
use crate::settings::Settings;
use crate::uploads::{FILE_BYTES_MAX, Uploads};
use crate::visit::{Params, Reply, Visit};
use crate::{assets, layout};
use axum::extract::{DefaultBodyLimit, FromRequest as _, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, SET_COOKIE,
};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use axum::{Extension, Form, Router};
use drystone_inspect::text::escape;
use drystone_inspect::{Error, Result};
use maud::html;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// The client's 2 MiB for a value, with each byte as `%5Cx00`.
const FORM_BYTES_MAX: usize = 13 << 20;
const FORM_TIME_MAX: Duration = Duration::from_secs(60);
/// Pages that are made at the same time. Others wait.
const PAGES_MAX: usize = 16;
/// Visitors without a session have their own turns, and take one only when their short form is complete.
const LOGINS_MAX: usize = 8;
const LOGIN_FORM_BYTES_MAX: usize = 16 << 10;
const LOGIN_FORM_TIME_MAX: Duration = Duration::from_secs(10);
const TURN_WAIT_MAX: Duration = Duration::from_secs(120);
/// What the log has of a text that anybody can send.
const LOGGED_BYTES_MAX: usize = 256;

/// The other end of a connection.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) address: SocketAddr,
    /// In its verified certificate.
    pub(crate) common_name: Option<String>,
}

pub(crate) struct Console {
    guard: Guard,
    sessions: Sessions,
    settings: Arc<Settings>,
    uploads: Arc<Uploads>,
    turns: Arc<Semaphore>,
    logins: Arc<Semaphore>,
}

impl Console {
    pub(crate) fn new(guard: Guard, sessions: Sessions, settings: Settings) -> Self {
        Self {
            guard,
            sessions,
            settings: Arc::new(settings),
            uploads: Arc::default(),
            turns: Arc::new(Semaphore::new(PAGES_MAX)),
            logins: Arc::new(Semaphore::new(LOGINS_MAX)),
        }
    }

    fn visitor(&self, peer: Peer, request: &Request) -> std::result::Result<Visitor, &'static str> {
        let by_certificate = peer.common_name.map(|name| escape(name.as_bytes()));
        let name = self.guard.named_user(request.headers())?.or(by_certificate);
        if name.is_none() && self.settings.client_ca.is_some() {
            return Err(
                "Your client certificate has no common name (CN). The console needs one to \
                 identify you.",
            );
        }
        let is_public = matches!(self.guard, Guard::Public { .. });
        let forwarded = if is_public { request.headers().get("x-forwarded-for") } else { None };
        let forwarded_for =
            forwarded.map(|it| cut(&escape(it.as_bytes()), LOGGED_BYTES_MAX).to_owned());
        Ok(Visitor { name, address: peer.address, forwarded_for })
    }
}

pub(crate) fn router(console: Console) -> Router {
    let handler = |State(console): State<Arc<Console>>, Extension(peer), request| async move {
        let style_nonce = new_secret();
        let policy = [(CONTENT_SECURITY_POLICY, content_policy(&style_nonce))];
        let mut response =
            (HEADERS, policy, respond(console, peer, request, style_nonce).await).into_response();
        response.headers_mut().entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        response
    };
    Router::new()
        .fallback(handler)
        .layer(DefaultBodyLimit::max(FORM_BYTES_MAX))
        .with_state(Arc::new(console))
}

async fn respond(
    console: Arc<Console>,
    peer: Peer,
    request: Request,
    style_nonce: String,
) -> axum::response::Result<Response> {
    let refuse = |reason| (StatusCode::FORBIDDEN, reason);
    let page = console.guard.admit(&request).map_err(refuse)?;
    let mut visitor = console.visitor(peer, &request).map_err(refuse)?;
    if let Some(asset) = assets::respond(&page, request.headers()) {
        return Ok(asset);
    }
    // Without the last slash, relative links would lead out of the console.
    if console.guard.path().strip_suffix('/') == Some(request.uri().path())
        && layout::title(&page).is_none()
    {
        return Ok(Redirect::to(&console.guard.url()).into_response());
    }
    let session = console.sessions.find(request.headers());
    let is_post = request.method() == Method::POST;
    if let (Some(session), "progress") = (&session, &*page) {
        return Ok(session.inspector.progress().text().into_response());
    }
    let Some(session) = session else {
        let here = format!("./{page}?{}", request.uri().query().unwrap_or_default());
        if !is_post {
            return Ok(login_page(None));
        }
        let form = read_login_form(request).await?;
        let _turn = take_turn(&console.logins).await?;
        return Ok(log_in(&console, visitor, form, &here).await);
    };

    let turn = take_turn(&console.turns).await?;
    let is_upload = is_post && page == "upload" && console.settings.may_write;
    let params = timeout(FORM_TIME_MAX, read_params(&console, request, is_upload)).await;
    let params = params.or(Err(StatusCode::REQUEST_TIMEOUT))??;
    if session.is_login
        && let Some(user) = session.user()
    {
        visitor.name = Some(escape(user.as_bytes()));
    }
    if is_post && page == "logout" {
        console.sessions.log_out(&session);
        visitor.log("logout", &json!({}));
        return Ok(Redirect::to("./").into_response());
    }
    let settings = console.settings.clone();
    let uploads = console.uploads.clone();
    let visit = Visit { session, settings, uploads, visitor, page, params, style_nonce };
    if !is_post {
        if !visit.is_part() {
            visit.session.refresh_permissions().await;
        }
        return Ok(render(&console, &visit, get(&visit).await).await);
    }
    if !visit.may_write() {
        return Err(
            refuse("The console is read-only. To make changes, start it with --write.").into()
        );
    }
    // A revert goes on if its tab is closed.
    let posting = tokio::spawn(async move {
        let _turn = turn;
        render(&console, &visit, post(&visit).await).await
    });
    Ok(posting.await.or(Err(StatusCode::INTERNAL_SERVER_ERROR))?)
}

async fn take_turn(turns: &Arc<Semaphore>) -> axum::response::Result<OwnedSemaphorePermit> {
    let busy = (StatusCode::SERVICE_UNAVAILABLE, "The console is busy. Try again in a minute.");
    let turn = timeout(TURN_WAIT_MAX, turns.clone().acquire_owned()).await;
    Ok(turn.ok().and_then(std::result::Result::ok).ok_or(busy)?)
}

/// A longer form counts as empty: it is an edit whose session has ended.
async fn read_login_form(request: Request) -> axum::response::Result<Params> {
    let body = axum::body::to_bytes(request.into_body(), LOGIN_FORM_BYTES_MAX);
    let body = timeout(LOGIN_FORM_TIME_MAX, body).await.or(Err(StatusCode::REQUEST_TIMEOUT))?;
    Ok(form_urlencoded::parse(&body.unwrap_or_default()).into_owned().collect())
}

/// The body of an upload is a file. It is kept, and its ID becomes the parameter `import`.
async fn read_params(
    console: &Console,
    request: Request,
    is_upload: bool,
) -> axum::response::Result<Params> {
    if !is_upload {
        return Ok(Form::<Params>::from_request(request, &()).await?.0);
    }

    let query = request.uri().query().unwrap_or_default();
    let mut params = Params::from_iter(form_urlencoded::parse(query.as_bytes()).into_owned());
    let file = axum::body::to_bytes(request.into_body(), FILE_BYTES_MAX).await;
    params.insert(
        "import".to_owned(),
        console.uploads.add(file.or(Err(StatusCode::PAYLOAD_TOO_LARGE))?),
    );
    Ok(params)
}

/// The form is shown and posted at the address that the visitor wants.
async fn log_in(console: &Console, mut visitor: Visitor, mut form: Params, here: &str) -> Response {
    let (Some(user), Some(password)) = (form.remove("user"), form.remove("password")) else {
        return login_page(None);
    };
    visitor.name = Some(escape(cut(&user, LOGGED_BYTES_MAX).as_bytes()));
    match console.sessions.log_in(user, password, &console.guard.path()).await {
        Ok(cookie) => {
            visitor.log("login", &json!({}));
            ([(SET_COOKIE, cookie)], Redirect::to(here.trim_end_matches('?'))).into_response()
        }
        Err(error) => {
            visitor.log("login", &json!({ "error": error.to_string() }));
            login_page(Some(&error.to_string()))
        }
    }
}

fn login_page(refusal: Option<&str>) -> Response {
    (StatusCode::UNAUTHORIZED, Html(layout::login(refusal).into_string())).into_response()
}

async fn get(visit: &Visit) -> Result<Reply> {
    if let Some(address) = access::landing(visit) {
        return Ok(Reply::Redirect(address));
    }

    let content = match &*visit.page {
        "" => overview::page(visit).await,
        "member" => member::page(visit).await,
        "status" => Ok(status::refresh(visit).await),
        "keys" => keys::page(visit).await,
        "tree" => tree::folder(visit).await,
        "palette" => palette::matches(visit).await,
        "key" => key::value(visit).await,
        "download" => return key::download(visit).await,
        "history" => key::history(visit).await,
        "export" => return folder::export(visit).await,
        "new" | "edit" | "delete" | "import" if !visit.may_write() => Err(Error::Invalid(
            "the console is read-only. To make changes, start it with --write".into(),
        )),
        "new" => Ok(edit::new(visit)),
        "import" => folder::choose_file(visit),
        "edit" => edit::edit(visit).await,
        "delete" => edit::ask_to_delete(visit).await,
        "changes" => return Ok(changes::page(visit).await),
        "tail" => tail::rows(visit).await,
        "deleted" => return Ok(deleted::page(visit).await),
        "revert" => plan::page(visit).await,
        "reverted" => return Ok(reverts::result(visit)),
        "reverts" => reverts::list(visit).await,
        "load" => load::page(visit).await,
        "space" => space::page(visit).await,
        "leases" => leases::page(visit).await,
        "access" => access::page(visit).await,
        "audit" => return Ok(audit::page(visit).await),
        "tenants" => tenants::page(visit).await,
        "help" => Ok(help::page()),
        _ => return Ok(not_found()),
    };
    content.map(Reply::from)
}

async fn post(visit: &Visit) -> Result<Reply> {
    match &*visit.page {
        "new" | "edit" => Ok(edit::save(visit).await),
        "delete" => edit::delete(visit).await,
        "upload" => folder::uploaded(visit),
        "revert" => reverts::apply(visit).await,
        _ => Ok(not_found()),
    }
}

fn not_found() -> Reply {
    Reply::Page(StatusCode::NOT_FOUND, html! { p.empty { "This page does not exist." } })
}

async fn render(console: &Console, visit: &Visit, reply: Result<Reply>) -> Response {
    let (code, content) = match reply {
        Ok(Reply::Redirect(to)) => return Redirect::to(&to).into_response(),
        Ok(Reply::Download { name, bytes }) => {
            let disposition = format!("attachment; filename=\"{name}\"");
            return (
                [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, &disposition)],
                bytes,
            )
                .into_response();
        }
        Ok(Reply::Page(code, content)) => (code, content),
        Err(error) if error.is_denied() && !visit.is_part() => {
            let own = access::own_keys(visit).await.unwrap_or_default();
            (parts::status(&error), html! { (failure(&error)) (own) })
        }
        Err(error) => (parts::status(&error), failure(&error)),
    };
    if visit.is_part() {
        return (code, Html(content.into_string())).into_response();
    }
    if !code.is_success() && visit.session.is_revoked().await {
        console.sessions.log_out(&visit.session);
        return login_page(Some(
            "You were logged out because your user was deleted or your password was changed.",
        ));
    }
    visit.inspector().progress().clear();
    (code, Html(layout::page(visit, &content).into_string())).into_response()
}
