//! Clients that find out what a certificate or a password is good for.

use super::{CALL_MAX, Clients};
use crate::members::with_timeout;
use drystone_api::mvccpb::KeyValue;
use drystone_client::{Client, Error, EtcdError, Keys, TlsSettings};

impl Clients {
    /// A client of the first member that is known only by this certificate.
    pub(in crate::operator) fn with_certificate(&self, tls: Option<TlsSettings>) -> Login {
        let mut config = self.config(&[0]);
        config.tls = tls;
        Login(with_timeout(config, CALL_MAX))
    }

    pub(in crate::operator) async fn accepts_password(
        &self,
        user: &str,
        password: &str,
    ) -> Result<bool, Error> {
        let client = with_timeout(self.config(&[0]).with_password(user, password), CALL_MAX);
        match client.log_in().await {
            Err(error) if error.is(EtcdError::AuthFailed) => Ok(false),
            done => done.map(|()| true),
        }
    }
}

pub(in crate::operator) struct Login(Client);

impl Login {
    /// Returns nothing if the client may not read these keys.
    pub(in crate::operator) async fn read(&self, keys: Keys) -> Result<Vec<KeyValue>, Error> {
        match self.0.kv().range(keys).await {
            Err(error) if error.is(EtcdError::PermissionDenied) => Ok(Vec::new()),
            found => Ok(found?.kvs),
        }
    }
}
