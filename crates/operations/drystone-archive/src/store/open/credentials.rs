//! Checks credentials that a service issued, before `object_store` panics on them.

use super::env::is_header;
use async_trait::async_trait;
use object_store::aws::AwsCredential;
use object_store::azure::AzureCredential;
use object_store::gcp::GcpCredential;
use object_store::{CredentialProvider, Error, RetryConfig};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

/// How long one request is repeated. The server repeats whole uploads itself.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// Few, so that a machine without a metadata service learns soon that it has no credentials.
const LOGIN_RETRIES_MAX: usize = 2;

pub(super) fn store_retries() -> RetryConfig {
    RetryConfig { retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() }
}

pub(super) fn login_retries() -> RetryConfig {
    RetryConfig { max_retries: LOGIN_RETRIES_MAX, ..store_retries() }
}

pub(super) trait Credential: Debug + Send + Sync + 'static {
    const STORE: &'static str;

    fn fits_headers(&self) -> bool;
}

impl Credential for AwsCredential {
    const STORE: &'static str = "S3";

    fn fits_headers(&self) -> bool {
        is_header(&self.key_id) && self.token.as_deref().is_none_or(is_header)
    }
}

impl Credential for GcpCredential {
    const STORE: &'static str = "GCS";

    fn fits_headers(&self) -> bool {
        is_header(&self.bearer)
    }
}

impl Credential for AzureCredential {
    const STORE: &'static str = "MicrosoftAzure";

    fn fits_headers(&self) -> bool {
        !matches!(self, Self::BearerToken(token) if !is_header(token))
    }
}

type Provider<C> = Arc<dyn CredentialProvider<Credential = C>>;

/// `source` says in errors where the credentials were expected from.
pub(super) fn checked<C: Credential>(provider: &Provider<C>, source: &'static str) -> Provider<C> {
    Arc::new(Checked { provider: provider.clone(), source })
}

struct Checked<C> {
    provider: Provider<C>,
    source: &'static str,
}

/// Some providers print their secrets.
impl<C> Debug for Checked<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.source)
    }
}

#[async_trait]
impl<C: Credential> CredentialProvider for Checked<C> {
    type Credential = C;

    async fn get_credential(&self) -> object_store::Result<Arc<C>> {
        let reason = match self.provider.get_credential().await {
            Ok(credential) if credential.fits_headers() => return Ok(credential),
            Ok(_) => {
                "the credentials contain characters that are not allowed in HTTP headers".to_owned()
            }
            Err(Error::Generic { source, .. }) => source.to_string(),
            Err(error) => error.to_string(),
        };
        let source = format!("cannot get credentials from {}: {reason}", self.source).into();
        Err(Error::Generic { store: C::STORE, source })
    }
}
