//! From a request to its page. Every request passes [`respond`].

use crate::action_log::Visitor;
use crate::guard::{Guard, HEADERS, content_policy, new_secret};
use crate::pages::{
    access, audit, changes, deleted, edit, folder, help, key, keys, leases, load, member, overview,
    palette, plan, reverts, space, status, tail, tenants, tree,
};
use crate::parts::{self, cut, failure};
use crate::password::is_wrong_password;
use crate::sessions::{Session, Sessions, cookie, secret_in};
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

const SESSION_ENDED: &str = "Your session has ended. That happens after eight hours, when your \
    password changes or your user is deleted, and when the console restarts.";
const NOT_SAVED: &str = "Your session has ended, so nothing was changed. Log in, and go back to \
    make the change again.";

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
    if page == "logout" {
        return Ok(log_out(&console, visitor, session, is_post));
    }

    let here = address_after_login(&page, &request);
    let Some(session) = session else {
        if !is_post {
            return Ok(login_page("", secret_in(request.headers()).map(|_| SESSION_ENDED)));
        }
        let form = read_login_form(request).await?;
        return log_in(&console, visitor, form, &here, None).await;
    };
    if page == "progress" {
        let holds = console.sessions.holds(&session).await;
        let text = session.inspector.progress().text();
        return Ok(if holds { text.into_response() } else { ended(&session, false) });
    }

    let turn = take_turn(&console.turns).await?;
    let is_upload = is_post && page == "upload" && console.settings.may_write;
    let params = timeout(FORM_TIME_MAX, read_params(&console, request, is_upload)).await;
    let params = params.or(Err(StatusCode::REQUEST_TIMEOUT))??;
    // Another tab has logged in since this one showed the login form.
    if is_post && session.is_login && params.contains_key("password") {
        drop(turn);
        return log_in(&console, visitor, params, &here, Some(session)).await;
    }
    if !console.sessions.holds(&session).await {
        return Ok(ended(&session, is_post));
    }

    if session.is_login {
        visitor.name = session.user().map(|user| escape(user.as_bytes()));
    }
    let settings = console.settings.clone();
    let uploads = console.uploads.clone();
    let visit = Visit { session, settings, uploads, visitor, page, params, style_nonce };
    if !is_post {
        if !visit.is_part() {
            visit.session.refresh_permissions().await;
        }
        return Ok(render(&visit, get(&visit).await).await);
    }
    if !visit.may_write() {
        return Err(
            refuse("The console is read-only. To make changes, start it with --write.").into()
        );
    }
    // A revert goes on if its tab is closed.
    let posting = tokio::spawn(async move {
        let _turn = turn;
        render(&visit, post(&visit).await).await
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

/// The login form is shown and posted at the address that the visitor wants.
fn address_after_login(page: &str, request: &Request) -> String {
    match request.uri().query() {
        Some(query) => format!("./{page}?{query}"),
        None => format!("./{page}"),
    }
}

/// `replaced` is the session that the browser has now.
async fn log_in(
    console: &Console,
    mut visitor: Visitor,
    mut form: Params,
    here: &str,
    replaced: Option<Arc<Session>>,
) -> axum::response::Result<Response> {
    let (Some(user), Some(password)) = (form.remove("user"), form.remove("password")) else {
        return Ok(login_page("", Some(NOT_SAVED)));
    };
    let _turn = take_turn(&console.logins).await?;
    let shown = cut(&user, LOGGED_BYTES_MAX).to_owned();
    visitor.name = Some(escape(shown.as_bytes()));

    let secret = match console.sessions.log_in(user, password).await {
        Ok(secret) => secret,
        Err(error) => {
            visitor.log("login", &json!({ "error": error.to_string() }));
            return Ok(login_page(&shown, Some(&why_no_login(&error))));
        }
    };
    visitor.log("login", &json!({}));
    if let Some(replaced) = replaced {
        console.sessions.log_out(&replaced);
    }
    Ok(([(SET_COOKIE, cookie(&secret, &console.guard.path()))], Redirect::to(here)).into_response())
}

fn why_no_login(error: &Error) -> String {
    match error {
        _ if is_wrong_password(error) => "The user name or password is incorrect.".to_owned(),
        Error::Call(error) if error.is_transient() => format!(
            "The cluster is not responding ({error}). Logging in requires a majority of its \
             members. Try again later."
        ),
        _ => format!("{error}."),
    }
}

/// Also works for a session that has ended, so that the login form is never at this address.
fn log_out(
    console: &Console,
    mut visitor: Visitor,
    session: Option<Arc<Session>>,
    is_post: bool,
) -> Response {
    let home = Redirect::to("./");
    if !is_post {
        return home.into_response();
    }

    if let Some(session) = session.filter(|session| session.is_login) {
        console.sessions.log_out(&session);
        visitor.name = session.user().map(|user| escape(user.as_bytes()));
        visitor.log("logout", &json!({}));
    }
    ([(SET_COOKIE, cookie("", &console.guard.path()))], home).into_response()
}

/// The response for a session that no longer holds. Its status makes the script reload the page.
fn ended(session: &Session, is_post: bool) -> Response {
    if session.is_login {
        return login_page("", Some(if is_post { NOT_SAVED } else { SESSION_ENDED }));
    }
    let page = layout::password_rejected(session.user().unwrap_or_default());
    (StatusCode::UNAUTHORIZED, Html(page.into_string())).into_response()
}

fn login_page(user: &str, refusal: Option<&str>) -> Response {
    (StatusCode::UNAUTHORIZED, Html(layout::login(user, refusal).into_string())).into_response()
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
        "help" => Ok(help::page(visit)),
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

async fn render(visit: &Visit, reply: Result<Reply>) -> Response {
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
    visit.inspector().progress().clear();
    (code, Html(layout::page(visit, &content).into_string())).into_response()
}
