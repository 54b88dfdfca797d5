//! Stores against servers in this process. [`Fixture`] points every endpoint at its own.

mod buckets;
mod credentials;
mod directory;
mod mock;
mod network;
mod variables;

use super::Env;
use crate::{Archive, Error};
use mock::{Answer, Mock, Request};
use object_store::{ObjectStore, ObjectStoreExt};
use std::collections::BTreeMap;
use std::sync::Arc;

const S3: &str = "s3://bucket/prefix";
const GCS: &str = "gs://bucket/prefix";
const AZURE: &str = "az://bucket/prefix";

struct Fixture {
    mock: Mock,
    variables: BTreeMap<String, String>,
    folder: tempfile::TempDir,
}

impl Fixture {
    /// With a fixed login for each kind of store.
    fn of(mock: Mock) -> Self {
        let url = mock.url.clone();
        let folder = tempfile::tempdir().unwrap();
        let mut fixture = Self { mock, variables: BTreeMap::new(), folder };
        for (name, value) in [
            ("AWS_ENDPOINT_URL", url.as_str()),
            ("AWS_ENDPOINT_URL_STS", &format!("{url}/sts")),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &url),
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "SECRET"),
            ("GOOGLE_BASE_URL", &url),
            ("GOOGLE_BEARER_TOKEN", "SECRET"),
            ("AZURE_STORAGE_ENDPOINT", &url),
            ("AZURE_AUTHORITY_HOST", &format!("{url}/login/")),
            ("AZURE_MSI_ENDPOINT", &format!("{url}/identity")),
            ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
            ("AZURE_STORAGE_ACCOUNT_KEY", "SECRETAA"),
        ] {
            fixture.set(name, value);
        }
        fixture
    }

    /// Its server accepts every request.
    fn new() -> Self {
        Self::of(Mock::start(|_| Answer::ok("")))
    }

    fn set(&mut self, name: &str, value: &str) -> &mut Self {
        self.variables.insert(name.to_owned(), value.to_owned());
        self
    }

    fn without_keys(&mut self) -> &mut Self {
        self.set("AWS_ACCESS_KEY_ID", "").set("AWS_SECRET_ACCESS_KEY", "");
        self.set("AZURE_STORAGE_ACCOUNT_KEY", "")
    }

    /// Sets the variable to the path of a file with this content.
    fn file(&mut self, name: &str, content: impl AsRef<[u8]>) -> &mut Self {
        let path = self.folder.path().join(name);
        std::fs::write(&path, content).unwrap();
        self.set(name, path.to_str().unwrap())
    }

    /// Sends no request.
    fn open(&self, url: &str) -> Result<Arc<dyn ObjectStore>, Error> {
        Ok(Archive::open(url, None, self.variables.clone())?.store)
    }

    fn refusal(&self, url: &str) -> String {
        let refusal = self.open(url).map(drop).unwrap_err().to_string();
        assert!(!refusal.contains("SECRET\"") && !refusal.contains(":SECRET"), "{refusal}");
        refusal
    }

    /// Writes an object. Returns the request that did it.
    async fn put(&self, url: &str) -> Result<Request, Error> {
        self.open(url)?.put(&"object".into(), "data".into()).await?;
        Ok(self.mock.requests().pop().unwrap())
    }
}

#[track_caller]
fn assert_has(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}
