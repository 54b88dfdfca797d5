//! Turns the declared accounts into log commands, and tries those on an empty store.
//!
//! A typing mistake can turn a password into a name, so errors give the line and never quote the file.

use drystone_api::authpb::{Permission, permission::Type};
use drystone_api::drystonepb::{Tenant, TenantSettings};
use drystone_api::etcdserverpb as pb;
use drystone_auth::{Identity, ROOT};
use drystone_backend::own::OwnRecord;
use drystone_backend::{Backend as _, Batch, MemBackend, Table};
use drystone_config::initial_auth::{InitialAuth, Role, Text};
use drystone_machine::Privilege;
use drystone_machine::command::{AuthCommand, Command, TenancyChange};
use drystone_machine::tenancy::Refusal;
use drystone_machine::{FeatureLevel, Machine, MachineConfig, header};
use drystone_types::{Entry, LogIndex, Term};
use prost::Message as _;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(super) const SETUP_USER: &str = "drystone:initial-auth";

/// Each with its line in the file.
type Commands = Vec<(usize, Command)>;

pub(super) fn passwords_of(file: &InitialAuth) -> Vec<(&Text, &Text)> {
    file.users
        .iter()
        .chain(&file.tenants)
        .filter_map(|(name, it)| Some((name, it.password.as_ref()?)))
        .collect()
}

/// `hashes` are those of the passwords, by user. A user without one needs a certificate.
pub(super) fn commands(
    file: &InitialAuth,
    hashes: &BTreeMap<String, String>,
) -> Result<Commands, String> {
    let hash = |name: &str| hashes.get(name).cloned().unwrap_or_default();
    let add_user = |name: &str| {
        Command::Auth(AuthCommand::UserAdd(pb::AuthUserAddRequest {
            name: name.into(),
            hashed_password: hash(name),
            ..Default::default()
        }))
    };
    let grant = |user: &str, role: &str| {
        Command::Auth(AuthCommand::UserGrantRole(pb::AuthUserGrantRoleRequest {
            user: user.into(),
            role: role.into(),
        }))
    };
    let mut all = vec![(1, add_user(SETUP_USER)), (1, grant(SETUP_USER, ROOT))];

    for (name, role) in &file.roles {
        add_role(name, role, &mut all)?;
    }
    if !file.roles.iter().any(|(name, _)| name.text == ROOT) {
        add_role(&Text { text: ROOT.into(), line: 1 }, &Role::default(), &mut all)?;
    }

    if !file.users.iter().any(|(name, _)| name.text == ROOT) {
        return Err("authentication requires a root user: add `root:` under `users:`".to_owned());
    }
    for (name, user) in &file.users {
        all.push((name.line, add_user(&name.text)));
        for role in &user.roles {
            if role.text != ROOT
                && !file.roles.iter().any(|(declared, _)| declared.text == role.text)
            {
                return Err(role.error("unknown role: declare it under `roles:`"));
            }
            all.push((role.line, grant(&name.text, &role.text)));
        }
    }
    all.extend([
        (1, grant(ROOT, ROOT)),
        (1, Command::Auth(AuthCommand::AuthEnable(pb::AuthEnableRequest {}))),
    ]);

    for (Text { text: name, line }, account) in &file.tenants {
        let prefix = account
            .prefix
            .as_ref()
            .map_or_else(|| format!("/tenants/{name}/"), |it| it.text.clone());
        let tenant = Some(Tenant {
            name: name.clone(),
            prefix,
            id: rand::random_range(1..1 << 63),
            ..Tenant::default()
        });
        all.push((
            *line,
            Command::Tenancy(TenancyChange::AddTenant(TenantSettings {
                tenant,
                quota_bytes: account.quota_bytes,
            })),
        ));

        let password = pb::AuthUserChangePasswordRequest {
            name: name.clone(),
            hashed_password: hash(name),
            ..Default::default()
        };
        all.push((*line, Command::Auth(AuthCommand::UserChangePassword(password))));
    }

    all.push((
        1,
        Command::Auth(AuthCommand::UserDelete(pb::AuthUserDeleteRequest {
            name: SETUP_USER.into(),
        })),
    ));
    Ok(all)
}

fn add_role(name: &Text, role: &Role, all: &mut Commands) -> Result<(), String> {
    all.push((
        name.line,
        Command::Auth(AuthCommand::RoleAdd(pb::AuthRoleAddRequest { name: name.text.clone() })),
    ));
    let mut permit = |line, kind: Type, key: Vec<u8>, range_end: Vec<u8>| {
        let perm = Some(Permission {
            perm_type: kind.into(),
            key: key.into(),
            range_end: range_end.into(),
        });
        let request = pb::AuthRoleGrantPermissionRequest { name: name.text.clone(), perm };
        all.push((line, Command::Auth(AuthCommand::RoleGrantPermission(request))));
    };

    // A second grant for the same prefix would replace the first.
    let mut kinds = BTreeMap::new();
    for (kind, prefixes) in
        [(Type::Read, &role.read), (Type::Write, &role.write), (Type::Readwrite, &role.readwrite)]
    {
        for Text { text, line } in prefixes {
            let kind =
                if *kinds.entry(text).or_insert(kind) == kind { kind } else { Type::Readwrite };
            let key = if text.is_empty() { vec![0] } else { text.clone().into() };
            permit(
                *line,
                kind,
                key,
                drystone_types::prefix_end(text.as_bytes()).map_or(vec![0], Vec::from),
            );
        }
    }
    for given in &role.privileges {
        let privilege: Privilege = given
            .text
            .parse()
            .map_err(|_| given.error("unknown privilege: use snapshot, maintenance or monitor"))?;
        permit(given.line, Type::Read, privilege.key().into(), Vec::new());
    }
    Ok(())
}

/// Applies the commands to an empty store, so that the cluster never gets half of an invalid file.
pub(super) fn rehearse(file: &InitialAuth) -> Result<(), String> {
    for (_, password) in passwords_of(file) {
        if password.text.is_empty()
            || drystone_access::passwords::check_length(&password.text).is_err()
        {
            return Err(password.error("a password must be 1 to 72 bytes long"));
        }
    }

    let store = MemBackend::new();
    let mut level = Batch::new();
    level.put(Table::Meta, OwnRecord::FeatureLevel.key(), FeatureLevel::SUPPORTED.to_string());
    store.write(&level).map_err(|error| error.to_string())?;
    let mut machine = Machine::open(Arc::new(store), MachineConfig::default())
        .map_err(|error| error.to_string())?;

    for (index, (line, command)) in (1..).zip(commands(file, &BTreeMap::new())?) {
        if let Command::Tenancy(change) = &command {
            drystone_machine::tenancy::check(
                change,
                machine.membership(),
                machine.auth(),
                &machine.reader().snapshot(),
            )
            .map_err(|refusal| format!("line {line}: {}", without_names(&refusal)))?;
        }

        let mut request = pb::InternalRaftRequest {
            header: Some(header(index, Some(&Identity::server()))),
            ..Default::default()
        };
        let extension = command.put_into(&mut request);
        let data = [request.encode_to_vec(), extension].concat().into();
        let entry = Entry { term: Term(1), index: LogIndex(index), data, ..Entry::default() };
        let output = machine.apply(&[entry], Duration::ZERO).map_err(|error| error.to_string())?;
        if let Err(error) = &output.outcomes[0].answer {
            return Err(format!("line {line}: {error}"));
        }
    }
    Ok(())
}

fn without_names(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Name | Refusal::Prefix | Refusal::Zero | Refusal::Invalid(_) => {
            refusal.to_string()
        }
        Refusal::Exists(kind, _) => {
            format!("a {kind} with this name already exists: choose a different name")
        }
        _ => "the tenant's prefix is too long or overlaps another tenant's prefix: choose a \
              different prefix"
            .to_owned(),
    }
}
