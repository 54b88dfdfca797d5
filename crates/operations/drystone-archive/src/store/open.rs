//! Opens an archive by its URL.

mod azure;
mod credentials;
mod directory;
mod env;
mod gcs;
mod s3;
#[cfg(test)]
mod tests;

use crate::{Archive, Error, Key};
use directory::{Directory, Opener};
use drystone_common::url::without_passwords;
use env::Env;
use object_store::ObjectStore;
use object_store::path::Path;
use std::ffi::OsString;
use std::sync::Arc;
use url::Url;

/// The name of an object has at most 1,024 bytes.
const PREFIX_BYTES_MAX: usize = 900;

impl Archive {
    /// Opens the archive at `file:///dir`, `s3://bucket/prefix`, `gs://bucket/prefix` or
    /// `az://container/prefix`. `env` are the [variables of the process](Archive::environment), of
    /// which `docs/operate/backup-stores.md` lists those that configure a bucket. This sends no request.
    ///
    /// # Errors
    /// When the URL, the variables or the directory cannot be used.
    pub fn open(
        url: &str,
        key: Option<Key>,
        env: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, Error> {
        archive(url, key, Env::new(env), directory::check, Opener::Command)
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
        archive(url, key, Env::new(env), directory::create, Opener::Command)
    }

    /// [`Archive::open`] for a member, with the variables of this process. But a directory is not accessed until it is
    /// used, like a bucket. The first write creates it.
    pub fn open_lazily(url: &str, key: Option<Key>) -> Result<Self, Error> {
        archive(url, key, Env::new(Self::environment()), |_| Ok(()), Opener::Member)
    }

    /// The variables of this process. Unlike [`std::env::vars`], it does not panic if one is not UTF-8.
    pub fn environment() -> impl Iterator<Item = (String, String)> {
        let text = |text: OsString| text.to_string_lossy().into_owned();
        std::env::vars_os().map(move |(name, value)| (text(name), text(value)))
    }
}

/// What is done with a directory before it is used.
type Prepare = fn(&std::path::Path) -> std::io::Result<()>;

fn archive(
    url: &str,
    key: Option<Key>,
    env: Env,
    prepare: Prepare,
    opener: Opener,
) -> Result<Archive, Error> {
    let refuse = |reason: String| Error::Url { url: without_passwords(url), reason };
    let parsed = Url::parse(url).map_err(|error| refuse(error.to_string()))?;
    if parsed.query().is_some() || parsed.fragment().is_some() {
        return Err(refuse("it must not have a query string or fragment".into()));
    }
    if parsed.scheme() == "file" {
        let dir = parsed.to_file_path().map_err(|()| refuse("the path must be absolute".into()))?;
        let store = prepare(&dir).and_then(|()| Directory::new(&dir, opener));
        let store = store.map_err(|error| refuse(error.to_string()))?;
        return Ok(Archive::in_store(Arc::new(store), key));
    }
    if !matches!(parsed.scheme(), "s3" | "gs" | "az") {
        return Err(refuse(format!("the scheme {} is not supported", parsed.scheme())));
    }
    let (bucket, root) = bucket(&parsed, &env).map_err(refuse)?;
    let store: Arc<dyn ObjectStore> = match parsed.scheme() {
        "s3" => Arc::new(s3::open(bucket, env)?),
        "gs" => Arc::new(gcs::open(bucket, &env)?),
        _ => Arc::new(azure::open(bucket, env)?),
    };
    Ok(Archive { store, root, key })
}

/// The name of the bucket and the prefix.
fn bucket<'a>(url: &'a Url, env: &Env) -> Result<(&'a str, Path), String> {
    let name = url.host_str().ok_or("the bucket name is missing")?;
    if url.port().is_some() {
        return Err(
            "it must not have a port (set the storage endpoint with an environment variable)"
                .into(),
        );
    }
    // Beside an access key, a login has always been ignored.
    let has_key = url.scheme() == "s3" && env.get("AWS_ACCESS_KEY_ID").is_some();
    if url.authority().contains('@') && !has_key {
        return Err(
            "it must not have a user name (set the account and credentials with environment \
             variables)"
                .into(),
        );
    }
    // Ceph's buckets are `tenant%3Abucket`.
    let is_name = name.len() <= 255
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.replace("%3A", "").chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    if !is_name {
        return Err("a bucket name can contain only letters, digits, '-', '_' and '.'".into());
    }
    let root = Path::from_url_path(url.path()).map_err(|error| error.to_string())?;
    if root.as_ref().len() > PREFIX_BYTES_MAX {
        return Err(format!("its prefix is longer than {PREFIX_BYTES_MAX} bytes"));
    }
    Ok((name, root))
}

/// The library's messages contain those of their sources. As a source, it would be printed again.
impl From<object_store::Error> for Error {
    fn from(error: object_store::Error) -> Self {
        Self::Store(error)
    }
}
