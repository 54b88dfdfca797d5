//! What the plan of a restore or a rollback says about who gains access.

use bytes::Bytes;
use drystone_admin::restore::plan::Plan;
use drystone_admin::restore::tenants::Fate;
use drystone_auth::{Auth, Identity, Need, Permission, PermissionKind};
use drystone_common::text::escape;
use drystone_machine::Privilege;
use drystone_machine::restore::accounts::permissions_of;
use drystone_machine::tenancy::Tenancy as _;
use drystone_types::{KeyRange, RangeEnd};
use std::collections::BTreeSet;

/// `has_keys` says whether the source may have a key in a range.
pub(super) fn lines(plan: &Plan, has_keys: impl Fn(KeyRange) -> bool) -> Vec<String> {
    if !plan.keeps_users {
        return restored(plan);
    }

    let present = &plan.present;
    let mut lines = vec!["The current users, roles, tenants and quotas are kept.".to_owned()];
    if present.is_enabled() {
        // A tenant gets only the keys that it had itself.
        let users = present.users().filter(|user| present.tenant(user).is_none());
        lines.extend(list(
            "Users who can then read keys that they could not read in the source",
            users.filter(|user| gains_keys(plan, user, &has_keys)),
        ));
    }
    lines
}

/// Names everything that the source's accounts give, and that nobody has now.
pub(super) fn restored(plan: &Plan) -> Vec<String> {
    let Plan { present, source, .. } = plan;
    let returns = |name: &&str| present.user(name).is_none();
    let password_returns = |name: &&str| {
        let users = present.user(name).zip(source.user(name));
        users.is_some_and(|(now, then)| now.password_hash() != then.password_hash())
    };
    let stays =
        |name: &str| plan.tenants.iter().any(|it| it.0.name == name && it.1 != Fate::Missing);
    let is_deleted = |name: &&str| source.user(name).is_none() && !stays(name);

    let mut grants = Vec::new();
    for name in source.users() {
        let has_now = |role: &&String| present.user(name).is_some_and(|it| it.has_role(role));
        let roles = source.user(name).into_iter().flat_map(|user| user.roles());
        grants.extend(roles.filter(|role| !has_now(role)).map(|role| format!("{role} to {name}")));
    }

    let mut lines = vec!["Users, roles, tenants and quotas are restored too.".to_owned()];
    lines.extend(list("Users that return", source.users().filter(returns)));
    lines.extend(list(
        "Users whose earlier password returns",
        source.users().filter(password_returns),
    ));
    lines.extend(list("Roles that return to users", grants));
    lines.extend(source.roles().filter_map(|role| returning_permissions(plan, role)));
    lines.extend(list("Users that are deleted", present.users().filter(is_deleted)));
    lines
}

fn returning_permissions(plan: &Plan, role: &str) -> Option<String> {
    let Plan { present, source, .. } = plan;
    let now = present.role(role).map_or(&[][..], |it| it.permissions());
    let returning = source.role(role)?.permissions().iter().filter(|it| !now.contains(it));

    let has_role = |name: &&str| source.user(name).is_some_and(|user| user.has_role(role));
    let holders = Vec::from_iter(source.users().filter(has_role)).join(", ");
    let holders = if holders.is_empty() { "nobody" } else { &holders };
    let title = format!("Permissions that return to role {role} (held by {holders})");
    list(&title, returning.map(describe))
}

fn describe(permission: &Permission) -> String {
    let kind = match permission.kind {
        PermissionKind::Read => "read",
        PermissionKind::Write => "write",
        PermissionKind::ReadWrite => "readwrite",
        PermissionKind::Other(_) => "an unknown permission",
    };
    let range = permission.range();
    let start = escape(&range.start);
    match &range.end {
        RangeEnd::Single => format!("{kind} on {start}"),
        RangeEnd::Unbounded if range.contains(&[0]) => format!("{kind} on all keys"),
        RangeEnd::Unbounded => format!("{kind} on all keys from {start}"),
        _ if range == KeyRange::prefix(&range.start) => format!("{kind} on the prefix {start}"),
        RangeEnd::Before(end) => format!("{kind} on [{start}, {})", escape(end)),
    }
}

/// Whether a restored key is readable for `user` now, and was not in the source.
fn gains_keys(plan: &Plan, user: &str, has_keys: impl Fn(KeyRange) -> bool) -> bool {
    let Plan { present, source, untouched, .. } = plan;
    let identity = Identity { user: user.to_owned(), revision: u64::MAX };
    let may_read = |auth: &Auth, key: &Bytes| {
        auth.decide(Some(&identity), &[Need::Read(KeyRange::key(key.clone()))]).is_ok()
            || Privilege::Snapshot.role_of(auth, user).is_some()
    };

    // All keys between two neighboring bounds are treated alike.
    let permissions = [present, source].into_iter().flat_map(|auth| permissions_of(auth, user));
    let ranges =
        permissions.map(Permission::range).chain(untouched.prefixes().map(KeyRange::prefix));
    let mut bounds = BTreeSet::from([Bytes::from_static(&[0])]);
    for KeyRange { start, end } in ranges {
        bounds.extend(match end {
            RangeEnd::Single => Some([&start[..], &[0]].concat().into()),
            RangeEnd::Before(end) => Some(end),
            RangeEnd::Unbounded => None,
        });
        bounds.insert(start);
    }
    bounds.remove(&Bytes::new());

    let ends = bounds.iter().skip(1).cloned().map(RangeEnd::Before).chain([RangeEnd::Unbounded]);
    bounds.iter().zip(ends).any(|(start, end)| {
        may_read(present, start)
            && !may_read(source, start)
            && !untouched.contains(start)
            && has_keys(KeyRange { start: start.clone(), end })
    })
}

/// A line of the plan, unless there is nothing to name.
pub(super) fn list<T: AsRef<str>>(
    title: &str,
    items: impl IntoIterator<Item = T>,
) -> Option<String> {
    let items = Vec::from_iter(items.into_iter().map(|it| it.as_ref().to_owned()));
    (!items.is_empty()).then(|| format!("{title}: {}.", items.join(", ")))
}
