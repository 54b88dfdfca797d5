//! `ca/issued`: one line for every certificate, including those that a renewal has replaced.
//!
//! No line is ever dropped, not even for an expired certificate, so a wrong clock on this machine
//! cannot undo a revocation.

use crate::files::{read, write};
use anyhow::Context as _;
use std::fmt;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;
use x509_parser::certificate::X509Certificate;

const FILE: &str = "issued";
const HEADING: &str = "\
# Written by `drystone init`, which needs this file to revoke certificates. Do not edit it.
# CA SERIAL HOLDER USER KEY ORIGIN EXPIRES REVOKED
";
/// In place of an empty field.
const NONE: &str = "-";
/// The end of a public key identifies it, because that part is random for elliptic curves and RSA.
const KEY_ID_BYTES: usize = 16;

/// One of the two CAs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Peer,
}

impl Side {
    pub(crate) const BOTH: [Self; 2] = [Self::Client, Self::Peer];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) side: Side,
    serial: Vec<u8>,
    /// A client's name, or `member:NAME`.
    pub(crate) holder: String,
    /// The common name. It differs from the holder for a password client and a join certificate.
    user: String,
    key: String,
    /// It was found in a file, so there may be earlier certificates that the record lacks.
    pub(crate) is_found: bool,
    expires: OffsetDateTime,
    revoked: Option<OffsetDateTime>,
}

fn key_id(public_key: &[u8]) -> String {
    hex::encode(&public_key[public_key.len().saturating_sub(KEY_ID_BYTES)..])
}

impl Entry {
    pub(crate) fn new(side: Side, holder: &str, certificate: &X509Certificate<'_>) -> Self {
        let user = certificate.subject().iter_common_name().last().and_then(|it| it.as_str().ok());
        Self {
            side,
            serial: certificate.raw_serial().to_vec(),
            holder: holder.to_owned(),
            // A certificate that was signed by hand can have any name.
            user: user
                .filter(|it| !it.is_empty() && !it.contains(char::is_whitespace))
                .unwrap_or(NONE)
                .to_owned(),
            key: key_id(&certificate.public_key().subject_public_key.data),
            is_found: false,
            expires: certificate.validity().not_after.to_datetime(),
            revoked: None,
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let time = |text: &str| OffsetDateTime::from_unix_timestamp(text.parse().ok()?).ok();
        let [side, serial, holder, user, key, origin, expires, revoked] =
            Vec::from_iter(line.split_whitespace()).try_into().ok()?;
        Some(Self {
            side: Side::BOTH.into_iter().find(|it| it.name() == side)?,
            serial: hex::decode(serial).ok()?,
            holder: holder.to_owned(),
            user: user.to_owned(),
            key: key.to_owned(),
            is_found: origin == "found",
            expires: time(expires)?,
            revoked: if revoked == NONE { None } else { Some(time(revoked)?) },
        })
    }

    /// A join certificate belongs to its member, and also to root, whose rights it has.
    fn belongs_to(&self, name: &str) -> bool {
        self.holder == name || self.user == name
    }

    pub(crate) fn has_user(&self) -> bool {
        self.user != NONE
    }

    pub(crate) fn is_revoked(&self) -> bool {
        self.revoked.is_some()
    }

    pub(crate) fn is_valid(&self) -> bool {
        !self.is_revoked() && self.expires > OffsetDateTime::now_utc()
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { holder, user, key, .. } = self;
        let origin = if self.is_found { "found" } else { "issued" };
        let expires = self.expires.unix_timestamp();
        let revoked = self.revoked.map_or(NONE.to_owned(), |at| at.unix_timestamp().to_string());
        let side = self.side.name();
        let serial = hex::encode(&self.serial);
        write!(f, "{side} {serial} {holder} {user} {key} {origin} {expires} {revoked}")
    }
}

pub(crate) struct Record {
    dir: PathBuf,
    entries: Vec<Entry>,
    is_saved: bool,
}

impl Record {
    /// Drystone 0.3.0 wrote no record.
    pub(crate) fn open(dir: &Path) -> anyhow::Result<Self> {
        let path = dir.join(FILE);
        let text = if path.exists() { read(&path)? } else { String::new() };

        let parse = |(number, line)| {
            Entry::parse(line).with_context(|| {
                let shown = path.display();
                format!("line {number} of {shown} is corrupted; restore the file from a backup")
            })
        };
        let lines = (1..).zip(text.lines());
        let lines = lines.filter(|(_, line)| !line.starts_with('#') && !line.trim().is_empty());
        let entries = lines.map(parse).collect::<anyhow::Result<_>>()?;
        Ok(Self { dir: dir.to_owned(), entries, is_saved: true })
    }

    pub(crate) fn save(&mut self) -> anyhow::Result<()> {
        if !self.is_saved {
            let lines = String::from_iter(self.entries.iter().map(|entry| format!("{entry}\n")));
            write(&self.dir, FILE, &format!("{HEADING}{lines}"))?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Does nothing if the certificate is known.
    pub(crate) fn add(&mut self, entry: Entry) {
        if !self.entries.iter().any(|it| it.side == entry.side && it.serial == entry.serial) {
            self.entries.push(entry);
            self.is_saved = false;
        }
    }

    /// The oldest comes first.
    pub(crate) fn held_by<'a>(&'a self, holder: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.entries.iter().filter(move |entry| entry.holder == holder)
    }

    pub(crate) fn knows(&self, name: &str) -> bool {
        self.entries.iter().any(|entry| entry.belongs_to(name))
    }

    pub(crate) fn is_key_revoked(&self, public_key: &[u8]) -> bool {
        let key = key_id(public_key);
        self.entries.iter().any(|entry| entry.key == key && entry.is_revoked())
    }

    pub(crate) fn revoke(&mut self, name: &str) {
        self.revoke_where(|entry| entry.belongs_to(name));
    }

    /// Revokes a certificate of which only the serial number may be known.
    pub(crate) fn revoke_serial(&mut self, side: Side, serial: &[u8]) {
        self.add(Entry {
            side,
            serial: serial.to_vec(),
            holder: NONE.to_owned(),
            user: NONE.to_owned(),
            key: NONE.to_owned(),
            is_found: true,
            expires: OffsetDateTime::UNIX_EPOCH,
            revoked: None,
        });
        self.revoke_where(|entry| entry.side == side && entry.serial == serial);
    }

    fn revoke_where(&mut self, matches: impl Fn(&Entry) -> bool) {
        for entry in self.entries.iter_mut().filter(|entry| !entry.is_revoked() && matches(entry)) {
            entry.revoked = Some(OffsetDateTime::now_utc());
            self.is_saved = false;
        }
    }

    /// The serial numbers for one CA's list, and when each was revoked.
    pub(crate) fn revoked(&self, side: Side) -> Vec<(&[u8], OffsetDateTime)> {
        let of_side = self.entries.iter().filter(|entry| entry.side == side);
        of_side.filter_map(|entry| Some((&entry.serial[..], entry.revoked?))).collect()
    }
}
