//! Runs the steps that a command line asks for, and reports each of them.

use crate::address::Member;
use crate::args::Init;
use crate::directory::{Directory, Key, Login};
use anyhow::ensure;
use clap::Parser as _;
use drystone_common::text::{shell_path, shell_word};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Write as _;

/// Runs a command line that begins with `init`.
pub fn run(args: Vec<OsString>) -> anyhow::Result<()> {
    let mut text = String::new();
    let mut notices = String::new();
    let result = execute(&Init::parse_from(args), &mut text, &mut notices);

    // The operator must learn about a revocation even if a later step failed.
    let printed = std::io::stdout().write_all(text.as_bytes());
    // Scripts often discard stdout.
    eprint!("{notices}");
    result.and(printed.map_err(Into::into))
}

fn execute(init: &Init, text: &mut String, notices: &mut String) -> anyhow::Result<()> {
    init.check()?;
    let founders = init.is_new_cluster().then_some(&init.members[..]);
    let mut directory = Directory::open(&init.dir, founders, init.days)?;
    check(init, &directory)?;
    let invalid = check_settings(init, &directory)?;

    // First, so that the certificates that this run issues stay valid.
    if !init.revoke.is_empty() {
        revoke(init, &mut directory, text)?;
    }
    if !init.server_name.is_empty() {
        directory.add_server_names(&init.server_name)?;
    }

    if !init.members.is_empty() {
        write_members(init, &mut directory, text, notices)?;
    }
    for name in invalid {
        *notices += &format!(
            "\nThe earlier settings of {name} were not valid YAML, so they were not carried over. \
             Copy any that you need from {}.\n",
            init.dir.join(&name).join("drystone.yaml.old").display()
        );
    }
    if init.renew {
        renew(init, &mut directory, text)?;
    } else if !init.server_name.is_empty() {
        renew_servers(init, &mut directory, text)?;
    }

    for (name, login) in clients(init) {
        write_client(name, login, &mut directory, text)?;
    }
    Ok(())
}

fn clients(init: &Init) -> BTreeSet<(&str, Login)> {
    let users = init.client.iter().map(|name| (name.as_str(), Login::Certificate));
    users.chain(init.password_client.iter().map(|name| (name.as_str(), Login::Password))).collect()
}

fn check(init: &Init, directory: &Directory) -> anyhow::Result<()> {
    let dir = init.dir.display();
    if init.is_new_cluster() {
        for member in &init.members {
            ensure!(
                directory.members.contains(member),
                "{dir} already contains a cluster that does not include {member}. To add this \
                 member, use --join. To create a separate cluster, use a different --dir"
            );
        }
    }

    for (name, login) in clients(init) {
        ensure!(
            directory.login_of(name).is_none_or(|before| before == login)
                || init.revoke.iter().any(|revoked| revoked == name),
            "{name} already has the other kind of client certificate. Choose a different name, \
             or add `--revoke {name}` to replace that certificate"
        );
    }
    Ok(())
}

fn gets_new_settings(init: &Init, directory: &Directory, member: &Member) -> bool {
    !init.is_new_cluster() || !directory.has_settings(member)
}

/// New settings are modeled on the existing ones, so those are read before anything changes.
fn check_settings(init: &Init, directory: &Directory) -> anyhow::Result<BTreeSet<String>> {
    let replaced = init.members.iter().filter(|it| gets_new_settings(init, directory, it));
    let replaced = Vec::from_iter(replaced);
    if replaced.is_empty() { Ok(BTreeSet::new()) } else { directory.check_settings(&replaced) }
}

fn revoke(init: &Init, directory: &mut Directory, text: &mut String) -> anyhow::Result<()> {
    let dir = init.dir.display();
    let revocation = directory.revoke(&init.revoke)?;

    *text += &format!(
        "Revoked all certificates of {}. Copy the *.crl files in {dir} to their members.\n",
        init.revoke.join(", ")
    );
    *text += &if revocation.without_lists.is_empty() {
        "Members then reject these certificates and close their connections, without a restart.\n"
            .into()
    } else {
        format!(
            "The settings of {} did not name the lists, and now do. Copy drystone.yaml too, and \
             restart these members once, one at a time.\n",
            revocation.without_lists.join(", ")
        )
    };

    for (name, dir) in revocation.incomplete {
        *text += &format!(
            "Warning: {name} is older than the record in ca/issued. If a renewal replaced a \
             certificate back then, that certificate is unknown and stays valid until it expires.\n\
             If you have a copy, save it as {} and revoke {name} again. Otherwise, do not reuse \
             the name, or replace the CAs.\n",
            shell_path(dir.join("old.crt"))
        );
    }
    Ok(())
}

fn write_members(
    init: &Init,
    directory: &mut Directory,
    text: &mut String,
    notices: &mut String,
) -> anyhow::Result<()> {
    if init.start_over {
        directory.start_over(&init.members)?;
    }
    let moved = if init.join { directory.add_members(&init.members)? } else { Vec::new() };

    let mut commands = String::new();
    for member in &init.members {
        if gets_new_settings(init, directory, member) {
            directory.write_member(member, init.join)?;
        } else if init.revoke.contains(&member.holder()) {
            directory.certify(member)?;
        }
        commands += &format!(
            "  drystone --settings-dir {} --data-dir {}.data\n",
            shell_path(init.dir.join(&member.name)),
            member.name
        );
    }
    *text += &format!(
        "Wrote {}. Keep this directory private: it contains the CA keys.\n\
         \n\
         Copy each member's directory to its machine, and start the member there:\n{commands}",
        init.dir.display()
    );

    if init.join
        && let Some(name) = directory.update_lone_founder()?
    {
        *notices += &format!(
            "\nThe settings of {name} now list all members, so that {name} cannot bootstrap a second \
             cluster if it loses its data.\n\
             Copy {} to its machine. {name} does not need a restart.\n\
             If {name} has never started, there is no cluster to join: run `drystone init \
             --start-over` with all members instead.\n",
            init.dir.join(name).join("drystone.yaml").display()
        );
    }
    if !init.client.iter().any(|name| name == "root") {
        write_root(directory, text)?;
    }
    for member in moved {
        *text += &format!(
            "\n{} has new keys. Its old certificates stay valid until you run `drystone init \
             --revoke {} --join {}`.\n",
            member.name,
            member.holder(),
            shell_word(member.to_string())
        );
    }
    Ok(())
}

fn write_root(directory: &mut Directory, text: &mut String) -> anyhow::Result<()> {
    if directory.is_revoked("root") {
        *text += "\nThe certificate of root is revoked. To issue a new one, run `drystone init \
                  --client root`.\n";
        return Ok(());
    }

    let env = directory.write_client("root", Login::Certificate, Key::Kept)?;
    *text += &format!(
        "\nThen use the cluster as root:\n  . {}\n  drystone ctl cluster status\n",
        shell_path(env)
    );
    Ok(())
}

fn renew(init: &Init, directory: &mut Directory, text: &mut String) -> anyhow::Result<()> {
    for member in directory.renewable_members()? {
        directory.certify(&member)?;
    }
    directory.renew_clients()?;

    *text += &format!(
        "Renewed all certificates in {}. Copy the *.crt files to their members and clients.\n\
         Members pick them up without a restart.\n",
        init.dir.display()
    );
    for member in directory.members.iter().filter(|it| directory.is_revoked(&it.holder())) {
        *text += &format!("Skipped {}, because its certificates are revoked.\n", member.name);
    }
    Ok(())
}

fn renew_servers(init: &Init, directory: &mut Directory, text: &mut String) -> anyhow::Result<()> {
    let mut renewed = Vec::new();
    for member in directory.renewable_members()? {
        if directory.lacks_server_names(&member) {
            directory.certify_server(&member)?;
            renewed.push(member.name);
        }
    }

    let names = init.server_name.join(", ");
    *text += &if renewed.is_empty() {
        format!("All server certificates include {names}.\n")
    } else {
        format!(
            "Added {names} to the server certificates of {}. Copy each server.crt to its member.\n\
             Members pick them up without a restart.\n",
            renewed.join(", ")
        )
    };
    Ok(())
}

fn write_client(
    name: &str,
    login: Login,
    directory: &mut Directory,
    text: &mut String,
) -> anyhow::Result<()> {
    let had_certificate = directory.has_valid_certificate(name);
    let env = shell_path(directory.write_client(name, login, Key::New)?);

    *text += &format!("Wrote a certificate for {name}. To use it, run `. {env}`.\n");
    *text += &match login {
        Login::Certificate => format!(
            "If the cluster has no such user or tenant yet, add one with `drystone ctl user add {name} --no-password`.\n"
        ),
        Login::Password => {
            "The certificate names no user, so the client needs a password to access keys.\n".into()
        }
    };
    if had_certificate {
        let flag = if login == Login::Password { "--password-client" } else { "--client" };
        *text += &format!(
            "The key is new. The old certificate stays valid until you run `drystone init --revoke \
             {name} {flag} {name}`.\n"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
