//! The directory of one cluster.
//!
//! ```text
//! ca/             both CAs, the cluster's token, members and server names, and the record
//! NAME/           everything that one member needs
//! clients/USER/   a client certificate, and the variables that use it
//! ```

mod clients;
mod found;
mod members;
mod revocation;

pub(crate) use clients::Login;

use crate::address::{MEMBER_PREFIX, Member, parse_server_name};
use crate::authority::{Authority, Request, read_key};
use crate::files::{create_dir, lock, read, write, write_if_missing};
use crate::record::{Entry, Record, Side};
use anyhow::{Context as _, anyhow, ensure};
use rcgen::KeyPair;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

const SETTINGS: &str = "drystone.yaml";
const SERVER_NAMES: &str = "server-names";

pub(crate) struct Directory {
    pub(crate) members: Vec<Member>,
    /// The members before this run.
    earlier_members: Vec<Member>,
    server_names: Vec<String>,
    path: PathBuf,
    days: u16,
    client_ca: Authority,
    /// With one CA for both, any client could pass for a member.
    peer_ca: Authority,
    record: Record,
    _lock: File,
}

/// The key of a new certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Key {
    /// The existing key unless it is revoked, so that a renewal replaces only one file.
    Kept,
    New,
}

fn read_words<T>(path: &Path, parse: fn(&str) -> Result<T, String>) -> anyhow::Result<Vec<T>> {
    let parse = |word| parse(word).map_err(|why| anyhow!("{word} in {}: {why}", path.display()));
    read(path)?.split_whitespace().map(parse).collect()
}

fn write_members(ca: &Path, members: &[Member]) -> anyhow::Result<()> {
    write(ca, "members", &String::from_iter(members.iter().map(|member| format!("{member}\n"))))
}

/// The token gives the cluster its own ID, and so its own folder in a backup.
fn write_token(ca: &Path) -> anyhow::Result<()> {
    write(ca, "token", &format!("drystone-{:016x}\n", rand::random::<u64>()))
}

/// The CAs appear with one rename, which fails if another run was faster.
fn create(path: &Path, members: &[Member]) -> anyhow::Result<()> {
    for name in members.iter().map(|member| member.name.as_str()).chain(["clients"]) {
        ensure!(
            !path.join(name).exists(),
            "{} contains {name}, but its ca directory is missing. Restore the ca directory, \
             or use a different --dir to create a new cluster",
            path.display()
        );
    }

    create_dir(path)?;
    let cannot_write = || format!("cannot write to {}", path.display());
    let scratch = tempfile::tempdir_in(path).with_context(cannot_write)?;
    let ca = scratch.path().join("ca");
    create_dir(&ca)?;
    Authority::create(&ca, "client-ca")?;
    Authority::create(&ca, "peer-ca")?;
    write_token(&ca)?;
    write_members(&ca, members)?;
    fs::rename(ca, path.join("ca"))
        .and_then(|()| File::open(path)?.sync_all())
        .with_context(cannot_write)
}

impl Directory {
    /// Creates the directory if it has no CAs and there are `founders`.
    pub(crate) fn open(
        path: &Path,
        founders: Option<&[Member]>,
        days: u16,
    ) -> anyhow::Result<Self> {
        let ca = path.join("ca");
        if !ca.exists() {
            let missing = || {
                format!(
                    "{} has no CAs; set --dir to the directory that `drystone init` created \
                     for this cluster",
                    path.display()
                )
            };
            create(path, founders.with_context(missing)?)?;
        }

        let lock = lock(&ca)?;
        let members = read_words(&ca.join("members"), str::parse)?;
        let names = ca.join(SERVER_NAMES);
        let mut directory = Self {
            earlier_members: members.clone(),
            members,
            server_names: if names.exists() {
                read_words(&names, parse_server_name)?
            } else {
                Vec::new()
            },
            path: path.to_owned(),
            days,
            client_ca: Authority::open(&ca, "client-ca")?,
            peer_ca: Authority::open(&ca, "peer-ca")?,
            record: Record::open(&ca)?,
            _lock: lock,
        };

        directory.record_existing_files()?;
        Ok(directory)
    }

    fn authority(&self, side: Side) -> &Authority {
        match side {
            Side::Client => &self.client_ca,
            Side::Peer => &self.peer_ca,
        }
    }

    fn dir_of(&self, holder: &str) -> PathBuf {
        match holder.strip_prefix(MEMBER_PREFIX) {
            Some(member) => self.path.join(member),
            None => self.path.join("clients").join(holder),
        }
    }

    /// Writes `name.crt`, its key and its CA to the holder's directory.
    fn issue(
        &mut self,
        side: Side,
        holder: &str,
        name: &str,
        request: &Request,
        key: Key,
    ) -> anyhow::Result<()> {
        let dir = self.dir_of(holder);
        let key_file = format!("{name}.key");
        create_dir(&dir)?;
        write_if_missing(&dir, &format!("{}-ca.crt", side.name()), &self.authority(side).pem)?;

        let has_key = key == Key::Kept && dir.join(&key_file).exists();
        let kept = if has_key { Some(read_key(&dir, name)?) } else { None };
        let kept = kept.filter(|pair| !self.record.is_key_revoked(pair.public_key_raw()));
        let is_new = kept.is_none();
        let pair = kept.map_or_else(KeyPair::generate, Ok)?;

        let certificate = self.authority(side).sign(request, &pair)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate.der())?;
        self.record.add(Entry::new(side, holder, &parsed));
        self.record.save()?;

        if is_new {
            write(&dir, &key_file, &pair.serialize_pem())?;
        }
        write(&dir, &format!("{name}.crt"), &certificate.pem())
    }
}
