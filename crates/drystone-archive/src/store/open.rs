//! Opens an archive by its URL.

use crate::http::Http;
use crate::{Archive, Error, Key};
use drystone_types::url::without_passwords;
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, RetryConfig};
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// How long one request is repeated. The server repeats whole uploads itself.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The variables that can name credentials. Without one, the client would ask the machine's
/// metadata service, which may not exist.
const CREDENTIALS: [&str; 4] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

impl Archive {
    /// Opens the archive at `file:///dir` or `s3://bucket/prefix`. `env` are the variables of the
    /// process: those that begin with `AWS_` configure S3. This sends no request.
    ///
    /// # Errors
    /// When the URL, the variables or the directory cannot be used.
    pub fn open(
        url: &str,
        key: Option<Key>,
        env: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, Error> {
        Self::open_dir(url, key, env, false)
    }

    /// [`Archive::open`], but a directory that does not exist is created.
    ///
    /// # Errors
    /// As [`Archive::open`].
    pub fn create(
        url: &str,
        key: Option<Key>,
        env: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, Error> {
        Self::open_dir(url, key, env, true)
    }

    fn open_dir(
        url: &str,
        key: Option<Key>,
        env: impl IntoIterator<Item = (String, String)>,
        creates: bool,
    ) -> Result<Self, Error> {
        let refuse = |reason: String| Error::Url { url: without_passwords(url), reason };
        let parsed = Url::parse(url).map_err(|error| refuse(error.to_string()))?;
        if parsed.query().is_some() || parsed.fragment().is_some() {
            return Err(refuse("it has more than a path".into()));
        }
        let (store, root): (Arc<dyn ObjectStore>, Path) = match parsed.scheme() {
            "file" => {
                let dir = parsed.to_file_path();
                let dir = dir.map_err(|()| refuse("it has no absolute path".into()))?;
                if creates {
                    std::fs::create_dir_all(&dir).map_err(|error| refuse(error.to_string()))?;
                }
                let store = LocalFileSystem::new_with_prefix(dir)?.with_fsync(true);
                (Arc::new(store), Path::default())
            }
            "s3" => {
                let bucket = parsed.host_str().ok_or_else(|| refuse("it has no bucket".into()))?;
                let root = Path::from_url_path(parsed.path());
                let root = root.map_err(|error| refuse(error.to_string()))?;
                (Arc::new(bucket_store(bucket, env, refuse)?), root)
            }
            scheme => return Err(refuse(format!("{scheme} is not supported"))),
        };
        Ok(Self { store, root, key })
    }
}

fn bucket_store(
    bucket: &str,
    env: impl IntoIterator<Item = (String, String)>,
    refuse: impl Fn(String) -> Error,
) -> Result<impl ObjectStore, Error> {
    let retry = RetryConfig { retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
    let mut builder =
        AmazonS3Builder::new().with_http_connector(Http).with_retry(retry).with_bucket_name(bucket);
    let mut has_credentials = false;
    for (name, value) in env.into_iter().filter(|(name, _)| name.starts_with("AWS_")) {
        has_credentials |= CREDENTIALS.contains(&&*name);
        if name == "AWS_ENDPOINT_URL" {
            // Who writes http:// means it.
            builder = builder.with_allow_http(value.starts_with("http://"));
        }
        if let Ok(setting) = name.to_ascii_lowercase().parse() {
            builder = builder.with_config(setting, value);
        }
    }
    if !has_credentials {
        return Err(refuse("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set".into()));
    }
    Ok(builder.build()?)
}
