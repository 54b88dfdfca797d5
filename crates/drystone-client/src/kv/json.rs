//! Values as JSON.

use drystone_api::etcdserverpb::PutRequest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Call, Error, KeyValue, Kv};

/// Parses the value of any key-value pair as JSON, whether it comes from a range, an event or a
/// cache.
pub trait JsonValue {
    /// The value as a `T`, or [`Error::Json`].
    fn json<T: DeserializeOwned>(&self) -> Result<T, Error>;
}

impl JsonValue for KeyValue {
    fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        // `etcdctl put KEY < FILE` keeps the byte order mark of an editor.
        let text = self.value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.value);
        serde_json::from_slice(text).map_err(|error| failed(&self.key, error))
    }
}

impl Kv {
    /// Reads the value of one key as JSON.
    pub async fn get_json<T: DeserializeOwned>(
        &self,
        key: impl AsRef<[u8]>,
    ) -> Result<Option<T>, Error> {
        self.get(key).await?.map(|pair| pair.json()).transpose()
    }

    /// Like [`Kv::put`], but serializes `value` as JSON: `kv.put_json("a", &value)?.await?`.
    pub fn put_json(
        &self,
        key: impl AsRef<[u8]>,
        value: &(impl Serialize + ?Sized),
    ) -> Result<Call<PutRequest>, Error> {
        let value = serde_json::to_vec(value).map_err(|error| failed(key.as_ref(), error))?;
        Ok(self.put(key, value))
    }
}

fn failed(key: &[u8], error: serde_json::Error) -> Error {
    let key = String::from_utf8_lossy(key).into_owned();
    Error::Json { key, message: error.to_string(), cause: Some(std::sync::Arc::new(error)) }
}
