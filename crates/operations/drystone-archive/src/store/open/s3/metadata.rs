//! Clients for the services that give a container or an instance its role. They check what
//! `object_store` would put into the next request unchecked.

use crate::http::{Http, failure};
use crate::store::open::env::{is_header, read_text};
use async_trait::async_trait;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use http_body_util::{BodyExt, Limited};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService};
use std::fmt;
use std::path::PathBuf;

/// The longest token or name of a role.
const ANSWER_BYTES_MAX: usize = 4096;

/// Asks the agent of ECS or of EKS Pod Identity.
#[derive(Clone, Debug)]
pub(super) struct Container {
    pub(super) http: Http,
    pub(super) token: Option<Token>,
}

#[derive(Clone)]
pub(super) enum Token {
    Text(String),
    File(PathBuf),
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

impl Token {
    fn header(&self) -> Result<HeaderValue, String> {
        let text = match self {
            Self::Text(text) => text.clone(),
            Self::File(path) => {
                read_text(path).map_err(|error| format!("{}: {error}", path.display()))?
            }
        };
        text.trim().parse().map_err(|_| {
            "the token contains characters that are not allowed in HTTP headers".to_owned()
        })
    }
}

#[async_trait]
impl HttpService for Container {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        request.headers_mut().remove(AUTHORIZATION);
        if let Some(token) = &self.token {
            let token = token.header().map_err(|reason| failure(HttpErrorKind::Unknown, reason))?;
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        self.http.call(request).await
    }
}

/// Asks the instance metadata service. Outside of AWS anything may answer at its address.
#[derive(Clone, Debug)]
pub(super) struct Instance(pub(super) Http);

#[async_trait]
impl HttpService for Instance {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (what, is_valid): (_, fn(&str) -> bool) = match request.uri().path() {
            path if path.ends_with("/api/token") => ("token", is_header),
            path if path.ends_with("/security-credentials/") => ("role", is_role),
            _ => return self.0.call(request).await,
        };
        let answer = self.0.call(request).await?;
        if !answer.status().is_success() {
            return Ok(answer);
        }
        let (head, body) = answer.into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await;
        let body = body.map_err(|error| failure(HttpErrorKind::Interrupted, error.to_string()))?;
        let text = String::from_utf8_lossy(&body.to_bytes()).trim().to_owned();
        if text.is_empty() || !is_valid(&text) {
            return Err(failure(
                HttpErrorKind::Decode,
                format!("the response is not a valid {what}"),
            ));
        }
        Ok(HttpResponse::from_parts(head, text.into()))
    }
}

fn is_role(name: &str) -> bool {
    name.chars().all(|c| c.is_ascii_alphanumeric() || "+=,.@_-:/".contains(c))
}
