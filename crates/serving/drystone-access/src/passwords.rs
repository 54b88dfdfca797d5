//! Hashing of passwords on blocking threads, a limited number at a time.

use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_auth::{
    COMPARE_COST_MAX, PASSWORD_BYTES_MAX, PasswordError, encode_hash, hash_password, is_comparable,
    password_matches,
};
use drystone_limits::account::{Account, LOGINS_MAX};
use drystone_limits::fair::ClientId;
use drystone_limits::pool::Pool;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

/// Passwords that are hashed at a time.
const THREADS: RangeInclusive<usize> = 2..=LOGINS_MAX;

/// Shorter passwords are accepted as in etcd, but with a warning (CVE-2020-15115). Existing short
/// passwords must keep working.
const ADVISED_CHARS_MIN: usize = 8;

/// Hashes and compares passwords with one cost.
#[derive(Debug)]
pub struct Passwords {
    cost: u32,
    /// Anyone can start a login, so logins must not delay the users who set passwords.
    logins: Pool,
    changes: Pool,
    /// A hash to compare with when the user does not exist or has no password, so that the response
    /// time does not reveal that.
    decoy: Arc<OnceLock<Vec<u8>>>,
}

impl Passwords {
    /// `cost` is bcrypt's, from 4 to 31.
    pub fn new(cost: u32) -> Self {
        Self {
            cost,
            logins: Pool::new(THREADS),
            changes: Pool::new(THREADS),
            decoy: Arc::default(),
        }
    }

    /// Hashes a password for a proposal.
    ///
    /// # Errors
    /// The password is too long.
    pub async fn hash(&self, client: ClientId, password: String) -> Result<String, EtcdError> {
        if is_short(&password) {
            // The user is not named, since it would help an attacker who can read the log.
            tracing::warn!("a password shorter than {ADVISED_CHARS_MIN} characters was set");
        }
        let cost = self.cost;
        let hash = self
            .changes
            .run(client, 1, move || hash_password(password.as_bytes(), cost, rand::random()));
        match hash.await? {
            Ok(hash) => Ok(encode_hash(&hash)),
            Err(PasswordError::TooLong) => Err(EtcdError::PasswordTooLong),
            Err(error) => {
                tracing::error!(%error, "failed to hash a password");
                Err(EtcdError::Stopped)
            }
        }
    }

    /// Whether `password` matches `hash`. Without a usable hash the result is false after the same time.
    ///
    /// # Errors
    /// [`EtcdError::Stopped`].
    pub async fn matches(
        &self,
        client: ClientId,
        password: String,
        hash: Option<Bytes>,
    ) -> Result<bool, EtcdError> {
        let cost = self.cost;
        let cost_max = cost.max(COMPARE_COST_MAX);
        let decoy = self.decoy.clone();
        self.logins
            .run(client, 1, move || match hash.filter(|hash| is_comparable(hash, cost_max)) {
                Some(hash) => password_matches(password.as_bytes(), &hash, cost_max),
                None => {
                    let decoy = decoy.get_or_init(|| {
                        let unknown: [u8; 32] = rand::random();
                        hash_password(&unknown, cost, rand::random()).unwrap_or_default()
                    });
                    let _ = password_matches(password.as_bytes(), decoy, cost_max);
                    false
                }
            })
            .await
    }

    /// [`Self::matches`] for a login. A tenant's logins get one share, however many connections they use.
    ///
    /// # Errors
    /// [`EtcdError::Stopped`].
    pub async fn matches_login(
        &self,
        tenant: Option<&Account>,
        client: ClientId,
        password: String,
        hash: Option<Bytes>,
    ) -> Result<bool, EtcdError> {
        let Some(tenant) = tenant else { return self.matches(client, password, hash).await };
        let (client, _turn) = tenant.login_turn(client).await;
        self.matches(client, password, hash).await
    }
}

/// Refuses a password that is too long to be hashed. As in etcd, this is checked before the
/// caller's permissions.
///
/// # Errors
/// [`EtcdError::PasswordTooLong`].
pub fn check_length(password: &str) -> Result<(), EtcdError> {
    let fits = password.len() <= PASSWORD_BYTES_MAX;
    if fits { Ok(()) } else { Err(EtcdError::PasswordTooLong) }
}

fn is_short(password: &str) -> bool {
    password.chars().count() < ADVISED_CHARS_MIN
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_auth::decode_hash;
    use std::task::{Context, Waker};

    #[tokio::test]
    async fn a_password_matches_its_hash_and_an_unknown_user_matches_nothing() {
        let passwords = Passwords::new(4);
        let hash = passwords.hash(ClientId::default(), "p".into()).await.unwrap();
        let hash = Bytes::from(decode_hash(&hash).unwrap());
        assert!(
            passwords.matches(ClientId::default(), "p".into(), Some(hash.clone())).await.unwrap()
        );
        assert!(!passwords.matches(ClientId::default(), "q".into(), Some(hash)).await.unwrap());
        assert!(!passwords.matches(ClientId::default(), "p".into(), None).await.unwrap());
        let long = passwords.hash(ClientId::default(), "x".repeat(73)).await;
        assert_eq!(long, Err(EtcdError::PasswordTooLong));
    }

    #[tokio::test]
    async fn every_user_without_a_usable_hash_is_compared_with_the_decoy() {
        for hash in [None, Some(""), Some("not a hash"), Some("$2a$31$")] {
            let passwords = Passwords::new(4);
            let matches =
                passwords.matches(ClientId::default(), String::new(), hash.map(Bytes::from));
            assert_eq!((matches.await, passwords.decoy.get().is_some()), (Ok(false), true));
        }
    }

    /// CVE-2020-15115: etcd accepts passwords of one character without a warning.
    #[tokio::test]
    async fn cve_2020_15115_short_passwords_are_accepted_and_recognised() {
        let passwords = Passwords::new(4);
        for (password, short) in [("", true), ("x", true), ("päßwört", true), ("päßwörter", false)]
        {
            assert_eq!(is_short(password), short, "{password}");
            let hash = passwords.hash(ClientId::default(), password.into()).await.unwrap();
            let hash = Bytes::from(decode_hash(&hash).unwrap());
            assert!(
                passwords.matches(ClientId::default(), password.into(), Some(hash)).await.unwrap(),
                "{password}"
            );
        }
    }

    #[tokio::test]
    async fn only_a_few_logins_of_a_tenant_are_ahead_of_other_clients() {
        let passwords = Passwords::new(4);
        let tenant = Account::default();
        let mut logins = Vec::new();
        for connection in 0..100 {
            let client = ClientId::named(&connection.to_string());
            let mut login =
                Box::pin(passwords.matches_login(Some(&tenant), client, "p".into(), None));
            let _ = login.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            logins.push(login);
        }
        let (running, waiting) = passwords.logins.load();
        assert!(running + waiting <= LOGINS_MAX, "{running} + {waiting}");
    }

    #[tokio::test]
    async fn one_password_per_two_processors_is_hashed_at_a_time() {
        let passwords = Passwords::new(4);
        let threads = (drystone_go::process::processors() / 2).clamp(2, 4);
        for pool in [&passwords.logins, &passwords.changes] {
            let mut jobs = Vec::new();
            for _ in 0..10 {
                let (release, released) = std::sync::mpsc::channel::<()>();
                let mut job = Box::pin(pool.run(ClientId::default(), 1, move || released.recv()));
                let _ = job.as_mut().poll(&mut Context::from_waker(Waker::noop()));
                jobs.push((job, release));
            }
            assert_eq!(pool.load(), (threads, 10 - threads));
        }
    }

    /// Regression: the 65th login was refused, and etcd's client does not retry it.
    #[tokio::test]
    async fn hundreds_that_log_in_at_once_wait_for_each_other() {
        let passwords = Arc::new(Passwords::new(4));
        let logins = (0..300).map(|_| {
            let passwords = passwords.clone();
            tokio::spawn(
                async move { passwords.matches(ClientId::default(), "p".into(), None).await },
            )
        });
        for login in logins.collect::<Vec<_>>() {
            assert_eq!(login.await.unwrap(), Ok(false));
        }
    }
}
