//! Opens a bucket of Google Cloud Storage.

use super::credentials::{checked, login_retries, store_retries};
use super::env::{Env, Variable, configure, http_url};
use crate::Error;
use crate::http::ServiceConnector;
use object_store::gcp::{GoogleCloudStorage, GoogleCloudStorageBuilder, GoogleConfigKey as Key};

pub(super) fn open(bucket: &str, env: &Env) -> Result<GoogleCloudStorage, Error> {
    for name in ["GCE_METADATA_HOST", "GCE_METADATA_ROOT", "GCE_METADATA_IP"] {
        if let Some(variable) = env.exact(name)? {
            let url = format!("http://{}/", variable.trimmed());
            if http_url(&url).is_none() || url.parse::<http::Uri>().is_err() {
                return Err(variable.invalid("is not a host or host:port"));
            }
        }
    }
    let builder = GoogleCloudStorageBuilder::new()
        .with_bucket_name(bucket)
        .with_http_connector(ServiceConnector(env.http("GOOGLE_")?))
        .with_retry(login_retries());
    let mut source =
        "the gcloud login or the metadata server (GOOGLE_APPLICATION_CREDENTIALS is not set)";
    let mut settings = Vec::new();
    for (key, variable) in env.known("GOOGLE_") {
        let value = match key {
            Key::BaseUrl => variable.endpoint()?,
            Key::SkipSignature | Key::BearerToken => variable.ascii()?.to_owned(),
            Key::ServiceAccountKey => check_key(variable, variable.trimmed())?.to_owned(),
            Key::ServiceAccount | Key::ApplicationCredentials => {
                check_key(variable, &variable.file()?)?;
                variable.text()?.to_owned()
            }
            // Among these is `GOOGLE_BUCKET`, which is meant for another program.
            _ => continue,
        };
        if !matches!(key, Key::BaseUrl | Key::SkipSignature) {
            source = "the GOOGLE_* variables";
        }
        settings.push((key, variable, value));
    }
    configure(&settings, &builder, GoogleCloudStorageBuilder::with_config, |builder| {
        let credentials = checked(builder.clone().build()?.credentials(), source);
        builder.with_retry(store_retries()).with_credentials(credentials).build()
    })
}

/// A key can name an endpoint, for emulators.
fn check_key<'a>(variable: &Variable, json: &'a str) -> Result<&'a str, Error> {
    let key: serde_json::Value = serde_json::from_str(json)
        .map_err(|error| variable.invalid(format!("is not a valid JSON key: {error}")))?;
    let is_endpoint = |url: &str| {
        !url.contains('?') && http_url(url).is_some() && url.parse::<http::Uri>().is_ok()
    };
    if !key["gcs_base_url"].as_str().is_none_or(is_endpoint) {
        return Err(
            variable.invalid("has an invalid gcs_base_url; expected a URL such as https://host")
        );
    }
    Ok(json)
}
