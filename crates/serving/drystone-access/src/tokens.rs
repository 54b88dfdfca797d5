//! Authentication tokens (`--auth-token`).

use anyhow::Context;
use drystone_auth::{
    Claims, Jwt, JwtError, JwtSpec, SIMPLE_TOKENS_MAX, SimpleTokens, TokenSpec, WORD_LETTERS,
    random_word,
};
use drystone_machine::TokenChange;
use parking_lot::{Mutex, RwLock};
use std::borrow::Cow;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Maximum size of a key file.
const KEY_BYTES_MAX: u64 = 64 << 10;

/// The configured kind of tokens.
#[derive(Debug)]
pub enum Tokens {
    /// No tokens are issued or accepted.
    Off,
    /// Random tokens that every member knows from the log.
    Simple(Mutex<Issued>),
    /// Signed tokens (JWT).
    Jwt(Keys),
}

/// The simple tokens that this member knows.
#[derive(Debug)]
pub struct Issued {
    tokens: SimpleTokens,
    /// The auth revision up to which tokens were ended. The state machine publishes users a moment
    /// before that.
    revision: u64,
}

/// The user of a token.
#[derive(Debug, PartialEq, Eq)]
pub struct TokenOwner {
    /// The user's name.
    pub user: String,
    /// An auth revision at which the login was valid.
    pub revision: u64,
    /// Whether the token is a JWT, whose revision is that of its login.
    pub is_signed: bool,
    /// The [`password_tag`] at the login, if the token has it.
    pub password_tag: Option<String>,
}

/// Identifies a password: the last 48 bits of its bcrypt hash. Without the salt, they cannot be used to guess it.
pub fn password_tag(hash: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&hash[hash.len().saturating_sub(8)..])
}

impl Tokens {
    /// Reads the keys of signed tokens. `ttl` is the lifetime of simple ones.
    ///
    /// # Errors
    /// The key that cannot be used, and why, after etcd's text.
    pub fn open(spec: &TokenSpec, ttl: Duration) -> anyhow::Result<Self> {
        Ok(match spec {
            TokenSpec::Off => Self::Off,
            TokenSpec::Simple => {
                let tokens = SimpleTokens::new(ttl, SIMPLE_TOKENS_MAX);
                Self::Simple(Mutex::new(Issued { tokens, revision: 0 }))
            }
            TokenSpec::Jwt(spec) => {
                Self::Jwt(Keys::open(spec).context("--auth-token: auth: invalid auth options")?)
            }
        })
    }

    /// The user of `token`; `None` if it is invalid. `now` is the server's own time. A simple
    /// token's lifetime starts again.
    pub fn read(&self, token: &str, now: Duration) -> Option<TokenOwner> {
        match self {
            Self::Off => None,
            Self::Simple(issued) => {
                let mut issued = issued.lock();
                let user = issued.tokens.user(token, now)?.to_owned();
                Some(TokenOwner {
                    user,
                    revision: issued.revision,
                    is_signed: false,
                    password_tag: None,
                })
            }
            Self::Jwt(keys) => match keys.jwt().verify_login(token, since_1970()) {
                Ok((Claims { user, revision }, password_tag)) => {
                    Some(TokenOwner { user, revision, is_signed: true, password_tag })
                }
                Err(error) => {
                    tracing::debug!(%error, "rejected an invalid token");
                    None
                }
            },
        }
    }

    /// The random part of a new simple token.
    pub fn random_part() -> String {
        let random: [u32; WORD_LETTERS] = std::array::from_fn(|_| rand::random());
        random_word(random)
    }

    /// A signed token; `None` when tokens are not signed here.
    pub fn sign(
        &self,
        user: &str,
        revision: u64,
        password_hash: &[u8],
    ) -> Option<Result<String, JwtError>> {
        match self {
            Self::Jwt(keys) => {
                let tag = password_tag(password_hash);
                Some(keys.jwt().sign_login(user, revision, Some(&tag), since_1970()))
            }
            Self::Off | Self::Simple(_) => None,
        }
    }

    /// Issues and ends simple tokens as the log says. `revision` is the auth revision after
    /// `changes`.
    pub fn change(&self, changes: Vec<TokenChange>, revision: u64, now: Duration) {
        let Self::Simple(issued) = self else { return };
        if changes.is_empty() {
            return;
        }
        let mut issued = issued.lock();
        issued.revision = revision;
        for change in changes {
            match change {
                TokenChange::Issued { user, token } => issued.tokens.assign(token, user, now),
                TokenChange::UserDropped(user) => issued.tokens.invalidate_user(&user),
                TokenChange::AllDropped => issued.tokens.clear(),
            }
        }
    }

    /// Ends all simple tokens.
    pub fn end_all(&self) {
        if let Self::Simple(issued) = self {
            issued.lock().tokens.clear();
        }
    }

    /// Reloads keys whose files have changed. Blocks on files. If the new keys are invalid, a
    /// warning is logged and the old ones stay in use: the files may be in the middle of being
    /// replaced.
    pub fn follow_keys(&self) {
        if let Self::Jwt(keys) = self {
            match keys.follow() {
                Ok(false) => {}
                Ok(true) => tracing::info!("reloaded the --auth-token keys after they changed"),
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::warn!(
                        error,
                        "cannot reload the --auth-token keys; still using the previous keys"
                    );
                }
            }
        }
    }
}

/// JSON Web Tokens and their key files.
#[derive(Debug)]
pub struct Keys {
    spec: JwtSpec,
    loaded: RwLock<Loaded>,
}

#[derive(Clone)]
struct Loaded {
    public: Option<Vec<u8>>,
    private: Option<Vec<u8>>,
    jwt: Arc<Jwt>,
}

/// Does not print the keys.
impl std::fmt::Debug for Loaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.jwt.fmt(f)
    }
}

impl Keys {
    fn open(spec: &JwtSpec) -> anyhow::Result<Self> {
        Ok(Self { spec: spec.clone(), loaded: RwLock::new(load(spec)?) })
    }

    fn jwt(&self) -> Arc<Jwt> {
        self.loaded.read().jwt.clone()
    }

    /// True if the keys changed.
    fn follow(&self) -> anyhow::Result<bool> {
        let now = load(&self.spec)?;
        let changed = {
            let loaded = self.loaded.read();
            loaded.public != now.public || loaded.private != now.private
        };
        if changed {
            *self.loaded.write() = now;
        }
        Ok(changed)
    }
}

fn load(spec: &JwtSpec) -> anyhow::Result<Loaded> {
    let public = spec.public_key.as_deref().map(read_key).transpose()?;
    let private = spec.private_key.as_deref().map(read_key).transpose()?;
    let jwt = Jwt::new(spec.algorithm, public.as_deref(), private.as_deref(), spec.ttl)?;
    Ok(Loaded { public, private, jwt: Arc::new(jwt) })
}

fn read_key(path: &Path) -> anyhow::Result<Vec<u8>> {
    let read = || -> std::io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(KEY_BYTES_MAX).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    read().with_context(|| format!("cannot read the key {}", path.display()))
}

fn since_1970() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_auth::{Algorithm, JWT_TTL_DEFAULT};

    #[test]
    fn changed_keys_are_reloaded_and_invalid_ones_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let secret = folder.path().join("secret");
        std::fs::write(&secret, "the first").unwrap();
        let spec = TokenSpec::Jwt(JwtSpec {
            algorithm: Algorithm::Hs256,
            public_key: None,
            private_key: Some(secret.clone()),
            ttl: JWT_TTL_DEFAULT,
        });
        let tokens = Tokens::open(&spec, Duration::ZERO).unwrap();
        let read = |token: &str| tokens.read(token, Duration::ZERO);
        let sign = || tokens.sign("alice", 7, b"a hash").unwrap().unwrap();
        let first = sign();
        let alice = TokenOwner {
            user: "alice".into(),
            revision: 7,
            is_signed: true,
            password_tag: Some("a hash".into()),
        };
        assert_eq!(read(&first), Some(alice));
        tokens.follow_keys();
        assert!(read(&first).is_some());

        std::fs::write(&secret, "").unwrap();
        tokens.follow_keys();
        assert!(read(&first).is_some(), "the old key stays");

        std::fs::write(&secret, "the second").unwrap();
        tokens.follow_keys();
        assert_eq!(read(&first), None);
        assert!(read(&sign()).is_some());
        assert!(!format!("{tokens:?}").contains("the second"));
    }

    #[test]
    fn a_key_that_is_not_there_stops_the_start_with_its_name() {
        let spec = TokenSpec::Jwt(JwtSpec {
            algorithm: Algorithm::Rs256,
            public_key: Some("/nowhere/key.pub".into()),
            private_key: None,
            ttl: JWT_TTL_DEFAULT,
        });
        let text = format!("{:#}", Tokens::open(&spec, Duration::ZERO).unwrap_err());
        assert!(
            text.contains("auth: invalid auth options: cannot read the key /nowhere"),
            "{text}"
        );
    }
}
