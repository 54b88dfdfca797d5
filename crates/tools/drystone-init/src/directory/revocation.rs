//! Revokes certificates, and deletes their keys.
//!
//! The record is saved first, then the lists, and the keys are deleted last. So no key disappears
//! while the lists still allow its certificate. After an interruption, the record already keeps a
//! renewal from using the key, and the same command finishes the work.

use super::members::PAIRS;
use super::{Directory, SETTINGS};
use crate::address::{MEMBER_PREFIX, Member};
use crate::files::{remove, write};
use crate::record::{Entry, Side};
use crate::settings::{self, Existing, list_file};
use anyhow::{Context as _, bail};
use std::path::PathBuf;

/// What a revocation leaves for the operator to do.
pub(crate) struct Revocation {
    /// The members whose settings did not name the lists before.
    pub(crate) without_lists: Vec<String>,
    /// The names that may have certificates that the record lacks, and their directories.
    pub(crate) incomplete: Vec<(String, PathBuf)>,
}

impl Directory {
    /// Whether the holder had certificates, and all of them are revoked.
    pub(crate) fn is_revoked(&self, holder: &str) -> bool {
        let mut entries = self.record.held_by(holder).peekable();
        entries.peek().is_some() && entries.all(Entry::is_revoked)
    }

    pub(crate) fn revoke(&mut self, names: &[String]) -> anyhow::Result<Revocation> {
        names.iter().try_for_each(|name| self.check_known(name))?;
        let edits = self.settings_that_lack_lists()?;

        names.iter().for_each(|name| self.record.revoke(name));
        self.record.save()?;

        self.members.iter().try_for_each(|member| self.write_lists(member))?;
        for (member, text) in &edits {
            write(&self.path.join(member), SETTINGS, text)?;
        }

        names.iter().try_for_each(|name| self.remove_pairs(name))?;

        let incomplete =
            names.iter().filter(|name| self.record.held_by(name).any(|it| it.is_found));
        Ok(Revocation {
            without_lists: edits.into_iter().map(|(member, _)| member).collect(),
            incomplete: incomplete.map(|name| (name.clone(), self.dir_of(name))).collect(),
        })
    }

    fn check_known(&self, name: &str) -> anyhow::Result<()> {
        if self.record.knows(name) {
            return Ok(());
        }
        if self.record.knows(&format!("{MEMBER_PREFIX}{name}")) {
            bail!(
                "{name} is a member, not a client. To revoke it, use --revoke {MEMBER_PREFIX}{name}"
            );
        }
        bail!(
            "cannot revoke {name}: no certificate for this name is known. Check the spelling. If \
             you have the certificate, copy it to {} and try again",
            self.dir_of(name).join("old.crt").display()
        )
    }

    /// The names of such members, and their settings with the lists.
    fn settings_that_lack_lists(&self) -> anyhow::Result<Vec<(String, String)>> {
        let mut edits = Vec::new();
        for member in &self.members {
            let path = self.path.join(&member.name).join(SETTINGS);
            let before = Existing::read(&path).with_context(|| {
                format!(
                    "cannot revoke without the settings of {}. Copy them back from the member's \
                     machine. If the member no longer exists, delete its line from ca/members",
                    member.name
                )
            })?;

            let after = settings::with_lists(&before).with_context(|| {
                format!("cannot add the revocation lists to {}", path.display())
            })?;
            edits.extend(after.map(|text| (member.name.clone(), text)));
        }
        Ok(edits)
    }

    pub(super) fn write_lists(&self, member: &Member) -> anyhow::Result<()> {
        Side::BOTH.into_iter().try_for_each(|side| {
            let list = self.authority(side).sign_list(&self.record.revoked(side))?;
            write(&self.path.join(&member.name), &list_file(side), &list)
        })
    }

    fn remove_pairs(&self, holder: &str) -> anyhow::Result<()> {
        let dir = self.dir_of(holder);
        let pairs = if holder.starts_with(MEMBER_PREFIX) { &PAIRS[..] } else { &["client"] };
        for extension in ["crt", "key"] {
            pairs.iter().try_for_each(|name| remove(&dir, &format!("{name}.{extension}")))?;
        }
        Ok(())
    }
}
