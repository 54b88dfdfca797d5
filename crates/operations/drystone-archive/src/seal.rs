//! Encryption of objects: AES-256-GCM in chunks, with a key of its own for each object.
//!
//! ```text
//! magic "DRYSEAL" and version   8 bytes
//! id of the operator's key      8, from version 2 on
//! salt                         32
//! chunks of 64 KiB, each with a tag of 16 bytes; the last one may be shorter
//! ```
//! HKDF-SHA-256 makes the object's key from the salt and the operator's key, so that nonces can
//! count from zero. A nonce is the number of the chunk and whether it is the last one: chunks
//! cannot be exchanged or cut off. The name of the object is authenticated too.

use crate::Error;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use std::fmt;
use std::path::Path;

const MAGIC: &[u8; 8] = b"DRYSEAL\x02";
const SALT_BYTES: usize = 32;
const CHUNK_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;

/// The operator's key, and further ones for reading.
#[derive(Clone)]
pub struct Key(Vec<Secret>);

#[derive(Clone, Copy)]
struct Secret([u8; 32]);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

impl Key {
    /// Reads a file with 64 hexadecimal digits, as `openssl rand -hex 32` writes it.
    ///
    /// # Errors
    /// When the file cannot be read or has something else.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let failed = |reason| Error::KeyFile { path: path.to_owned(), reason };
        let bytes = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
        let text = drystone_common::text::decode(&bytes).ok();
        text.and_then(|text| Self::parse(text.as_bytes().trim_ascii())).ok_or_else(|| {
            failed(
                "it must contain 64 hexadecimal digits; generate a key with `openssl rand -hex 32`"
                    .into(),
            )
        })
    }

    fn parse(text: &[u8]) -> Option<Self> {
        if text.len() != 64 {
            return None;
        }
        let mut key = [0; 32];
        for (byte, digits) in key.iter_mut().zip(text.as_chunks::<2>().0) {
            let digit = |digit: u8| char::from(digit).to_digit(16);
            *byte = u8::try_from(digit(digits[0])? * 16 + digit(digits[1])?).ok()?;
        }
        Some(Self::from(key))
    }

    /// This key, which also reads what `other` reads.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// A number that objects name their key by. It does not reveal the key.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0[0].id()
    }
}

impl From<[u8; 32]> for Key {
    fn from(bytes: [u8; 32]) -> Self {
        Self(vec![Secret(bytes)])
    }
}

impl Secret {
    fn id(&self) -> u64 {
        let id = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), b"drystone key id");
        crate::record::number(id.as_ref(), 0)
    }

    fn of_object(&self, salt: &[u8]) -> Option<LessSafeKey> {
        let extracted = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let expanded = extracted.expand(&[b"drystone archive"], &AES_256_GCM).ok()?;
        Some(LessSafeKey::new(UnboundKey::from(expanded)))
    }
}

fn nonce(chunk: u64, is_last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&chunk.to_le_bytes());
    nonce[8] = u8::from(is_last);
    Nonce::assume_unique_for_key(nonce)
}

/// Whether an object is encrypted, by its first bytes.
pub(crate) fn is_sealed(head: &[u8]) -> bool {
    head.starts_with(&MAGIC[..7])
}

/// Encrypts an object piece by piece.
pub(crate) struct Sealer {
    key: LessSafeKey,
    name: String,
    chunk: u64,
    waiting: Vec<u8>,
    out: Vec<u8>,
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sealer").field("chunk", &self.chunk).finish_non_exhaustive()
    }
}

impl Sealer {
    pub(crate) fn new(key: &Key, name: &str) -> Result<Self, Error> {
        let mut salt = [0; SALT_BYTES];
        let random = SystemRandom::new().fill(&mut salt);
        let out = [MAGIC.as_slice(), &key.id().to_le_bytes(), &salt].concat();
        let key = random.ok().and_then(|()| key.0[0].of_object(&salt));
        let key =
            key.ok_or_else(|| Error::damaged(name, "the system's random number generator failed"))?;
        Ok(Self { key, name: name.to_owned(), chunk: 0, waiting: Vec::new(), out })
    }

    /// Takes plain bytes; returns encrypted ones.
    pub(crate) fn push(&mut self, mut bytes: &[u8]) -> Result<Vec<u8>, Error> {
        while !bytes.is_empty() {
            // A full chunk waits for what follows it, because the last one is marked.
            if self.waiting.len() == CHUNK_BYTES {
                self.seal(false)?;
            }
            let (now, later) = bytes.split_at(bytes.len().min(CHUNK_BYTES - self.waiting.len()));
            self.waiting.extend_from_slice(now);
            bytes = later;
        }
        Ok(std::mem::take(&mut self.out))
    }

    /// Returns the rest.
    pub(crate) fn finish(mut self) -> Result<Vec<u8>, Error> {
        self.seal(true)?;
        Ok(self.out)
    }

    fn seal(&mut self, is_last: bool) -> Result<(), Error> {
        let nonce = nonce(self.chunk, is_last);
        let aad = Aad::from(self.name.as_bytes());
        self.key
            .seal_in_place_append_tag(nonce, aad, &mut self.waiting)
            .map_err(|_| Error::damaged(&*self.name, "it is too large to be encrypted"))?;
        self.chunk += 1;
        self.out.append(&mut self.waiting);
        Ok(())
    }
}

/// Decrypts an object piece by piece.
pub(crate) struct Opener {
    master: Key,
    /// The keys that the object may have; none until its head is read.
    keys: Vec<LessSafeKey>,
    name: String,
    chunk: u64,
    waiting: Vec<u8>,
}

impl Opener {
    pub(crate) fn new(key: &Key, name: &str) -> Self {
        let master = key.clone();
        let name = name.to_owned();
        Self { master, keys: Vec::new(), name, chunk: 0, waiting: Vec::new() }
    }

    /// Takes encrypted bytes; returns plain ones, which are authentic but may not be all.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<Vec<u8>, Error> {
        self.waiting.extend_from_slice(bytes);
        if self.keys.is_empty() {
            self.read_head()?;
        }
        let mut plain = Vec::new();
        if !self.keys.is_empty() {
            const SEALED_BYTES: usize = CHUNK_BYTES + TAG_BYTES;
            let waiting = std::mem::take(&mut self.waiting);
            let mut rest = &waiting[..];
            while rest.len() > SEALED_BYTES {
                let (chunk, later) = rest.split_at(SEALED_BYTES);
                plain.extend(self.open(chunk.to_vec(), false)?);
                rest = later;
            }
            self.waiting = rest.to_vec();
        }
        Ok(plain)
    }

    /// Finds the keys, once the head has arrived.
    fn read_head(&mut self) -> Result<(), Error> {
        let salt_at = match self.waiting.get(MAGIC.len() - 1) {
            None => return Ok(()),
            Some(1) if is_sealed(&self.waiting) => MAGIC.len(),
            Some(2) if is_sealed(&self.waiting) => MAGIC.len() + 8,
            Some(_) => {
                return Err(Error::damaged(
                    &*self.name,
                    "it uses an unknown encryption format version",
                ));
            }
        };
        let Some(salt) = self.waiting.get(salt_at..salt_at + SALT_BYTES) else { return Ok(()) };
        let id = (salt_at > MAGIC.len()).then(|| crate::record::number(&self.waiting, MAGIC.len()));
        let secrets = self.master.0.iter().filter(|secret| id.is_none_or(|id| secret.id() == id));
        self.keys = secrets.filter_map(|secret| secret.of_object(salt)).collect();
        if self.keys.is_empty() {
            return Err(Error::OtherKey { object: self.name.clone(), key: id.unwrap_or_default() });
        }
        self.waiting.drain(..salt_at + SALT_BYTES);
        Ok(())
    }

    /// Returns the rest. Fails when the end is missing.
    pub(crate) fn finish(mut self) -> Result<Vec<u8>, Error> {
        let last = std::mem::take(&mut self.waiting);
        self.open(last, true)
    }

    fn open(&mut self, mut chunk: Vec<u8>, is_last: bool) -> Result<Vec<u8>, Error> {
        let open = |key: &LessSafeKey, chunk: &mut [u8]| {
            let nonce = nonce(self.chunk, is_last);
            let aad = Aad::from(self.name.as_bytes());
            Some(key.open_in_place(nonce, aad, chunk).ok()?.len())
        };
        if self.keys.len() > 1 {
            // Version 1 does not name its key.
            self.keys.retain(|key| open(key, &mut chunk.clone()).is_some());
        }
        let opened = self.keys.first().and_then(|key| open(key, &mut chunk));
        let bytes = opened.ok_or_else(|| {
            Error::damaged(
                &*self.name,
                "it cannot be decrypted; either the key is wrong or the data was modified",
            )
        })?;
        self.chunk += 1;
        chunk.truncate(bytes);
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn seal(plain: &[u8], piece: usize) -> Vec<u8> {
        let mut sealer = Sealer::new(&Key::from([7; 32]), "log/1").unwrap();
        let mut out = Vec::new();
        for bytes in plain.chunks(piece) {
            out.extend(sealer.push(bytes).unwrap());
        }
        out.extend(sealer.finish().unwrap());
        out
    }

    fn open(key: &Key, name: &str, sealed: &[u8], piece: usize) -> Result<Vec<u8>, Error> {
        let mut opener = Opener::new(key, name);
        let mut out = Vec::new();
        for bytes in sealed.chunks(piece) {
            out.extend(opener.push(bytes)?);
        }
        out.extend(opener.finish()?);
        Ok(out)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn only_the_key_and_all_bytes_open_an_object(
            bytes in prop_oneof![
                0..500_usize, Just(CHUNK_BYTES), Just(CHUNK_BYTES + 1), Just(3 * CHUNK_BYTES)
            ],
            pieces in (1_000..90_000_usize, 1_000..90_000_usize),
            at: prop::sample::Index,
        ) {
            let plain: Vec<u8> = (0..bytes).map(|at| at.to_le_bytes()[1]).collect();
            let key = Key::from([6; 32]).and(Key::from([7; 32]));
            let sealed = seal(&plain, pieces.0);
            prop_assert_eq!(&open(&key, "log/1", &sealed, pieces.1).unwrap(), &plain);
            let version_1 = [b"DRYSEAL\x01", &sealed[16..]].concat();
            prop_assert_eq!(open(&key, "log/1", &version_1, pieces.1).unwrap(), plain);
            prop_assert!(open(&key, "log/2", &sealed, pieces.1).is_err());
            prop_assert!(open(&Key::from([8; 32]), "log/1", &sealed, pieces.1).is_err());
            let at = at.index(sealed.len());
            prop_assert!(open(&key, "log/1", &sealed[..at], pieces.1).is_err());
            let mut changed = sealed;
            changed[at] ^= 4;
            prop_assert!(open(&key, "log/1", &changed, pieces.1).is_err());
        }
    }

    #[test]
    fn a_key_file_has_64_digits() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        std::fs::write(&path, format!("{}\n", "0aF1".repeat(16))).unwrap();
        assert_eq!(Key::read(&path).unwrap().0[0].0[..2], [0x0a, 0xf1]);
        let marked = format!("\u{feff}{}\r\n", "0aF1".repeat(16));
        let wide = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [wide, marked.into_bytes()] {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(Key::read(&path).unwrap().0[0].0[..2], [0x0a, 0xf1]);
        }
        for text in ["", "0aF1", &"0xF1".repeat(16)] {
            std::fs::write(&path, text).unwrap();
            assert!(Key::read(&path).is_err(), "{text:?}");
        }
    }
}
