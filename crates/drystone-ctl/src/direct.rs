//! Calls for which the client has no method, made over its connections.

use std::future::Future;
use std::task::{Context, Poll};
use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::auth_client::AuthClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_client::{Client, Code, Credentials, Error, Transport};
use http::{HeaderValue, Request};
use tower_service::Service;

/// The maintenance service of the client's servers, with the client's token. Waits up to `patience`
/// for a connection.
pub(crate) async fn maintenance(
    client: &Client,
    patience: Duration,
) -> Result<MaintenanceClient<WithToken>, Error> {
    with_token(client, patience).await.map(MaintenanceClient::new)
}

/// The same connections for any service.
pub(crate) async fn with_token(client: &Client, patience: Duration) -> Result<WithToken, Error> {
    let transport = client.transport();
    connect(client, patience).await?;
    let token = match token(client).await? {
        Some(token) => {
            let mut token: HeaderValue = token.parse().map_err(|_| Error::Token)?;
            // Hides it in `Debug` output.
            token.set_sensitive(true);
            Some(token)
        }
        None => None,
    };
    Ok(WithToken { transport, token })
}

/// Applies the client's timeout to a whole call.
pub(crate) async fn limited<T>(
    client: &Client,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    match client.config().timeouts.call {
        Some(limit) => tokio::time::timeout(limit, call).await.unwrap_or(Err(Error::Deadline)),
        None => call.await,
    }
}

/// The error that a server's status stands for.
pub(crate) fn refused(code: Code, message: &str) -> Error {
    Error::Server { code, message: message.to_owned() }
}

/// Tries to connect until `patience` has passed.
async fn connect(client: &Client, patience: Duration) -> Result<(), Error> {
    let retries = client.config().retries;
    let begun = tokio::time::Instant::now();
    let mut pause = retries.pause;
    loop {
        match client.transport().connect().await {
            Err(_) if begun.elapsed() + pause < patience => tokio::time::sleep(pause).await,
            done => return done,
        }
        pause = pause.saturating_mul(2).min(retries.pause_max);
    }
}

/// The token of the client's user; `None` without a user, and when auth is disabled.
pub(crate) async fn token(client: &Client) -> Result<Option<String>, Error> {
    let (name, password) = match &client.config().credentials {
        Credentials::None => return Ok(None),
        Credentials::Token(token) => return Ok(Some(token.clone())),
        Credentials::Password { user, password } => (user.clone(), password.clone()),
    };
    let request = pb::AuthenticateRequest { name, password };
    let answer = AuthClient::new(client.transport()).authenticate(request).await;
    match answer.map_err(|status| refused(status.code(), status.message())) {
        Ok(response) => Ok(Some(response.into_inner().token)),
        Err(error) if error.is_server("etcdserver: authentication is not enabled") => Ok(None),
        Err(error) => Err(error),
    }
}

/// Connections whose requests carry a token.
#[derive(Clone, Debug)]
pub(crate) struct WithToken {
    transport: Transport,
    token: Option<HeaderValue>,
}

impl<B> Service<Request<B>> for WithToken
where
    Transport: Service<Request<B>>,
{
    type Response = <Transport as Service<Request<B>>>::Response;
    type Error = <Transport as Service<Request<B>>>::Error;
    type Future = <Transport as Service<Request<B>>>::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.transport.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        if let Some(token) = &self.token {
            request.headers_mut().insert("token", token.clone());
        }
        self.transport.call(request)
    }
}
