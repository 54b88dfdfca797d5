//! Users, roles, and what each may touch.

use crate::parts::{count, key, notice, table};
use crate::visit::{Visit, prefix_link};
use drystone_api::authpb::Permission;
use drystone_api::authpb::permission::Type;
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, ErrorKind};
use drystone_inspect::text::escape;
use drystone_inspect::{Error, Result};
use drystone_types::{KeyRange, RangeEnd};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use maud::{Html, html};
use std::collections::{BTreeMap, BTreeSet};

/// Users and roles on one page.
const ROWS_MAX: usize = 50;
/// Roles that are shown of a user, and permissions of a role.
const ITEMS_MAX: usize = 20;
/// Each of these calls is an entry of the log, and concurrent ones share a sync.
const CALLS_MAX: usize = 32;

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let client = visit.client()?;
    let start = visit.number::<usize>("start")?.unwrap_or(0);
    let users = match client.user_list(pb::AuthUserListRequest {}).await {
        Err(error) if error.kind() == ErrorKind::Denied && visit.session.user().is_some() => {
            let own = own_keys(visit).await?;
            return Ok(
                html! { (notice("info", "Only a user with the root role can see other users", "")) (own) },
            );
        }
        list => list?.users,
    };
    let roles = client.role_list(pb::AuthRoleListRequest {}).await?.roles;
    let is_enabled = client.auth_status(pb::AuthStatusRequest {}).await?.enabled;
    let next = start.checked_add(ROWS_MAX).filter(|next| *next < users.len().max(roles.len()));
    let [users, roles] =
        [users, roles].map(|all| Vec::from_iter(all.into_iter().skip(start).take(ROWS_MAX)));
    let (users, grants) = read(client, users, &roles).await?;
    let roles = html! { @for role in &roles { tr { td { strong.key { (escape(role.as_bytes())) } } td { (grants[role]) } } } };
    Ok(html! {
        @if !is_enabled { (notice("warn", "Authentication is disabled", "Any client that can connect has full access. To enable authentication, run `drystone ctl auth enable`.")) }
        (table("Users", &["User", "Roles", "Permissions"], "There are no users.", users))
        (table("Roles", &["Role", "Permissions"], "There are no roles.", roles))
        @if let Some(next) = next { .actions { a.button rel="next" href=(visit.with(&[("start", &next.to_string())])) { "More users and roles" } } }
    })
}

/// The pages that show all keys unless they are given a prefix.
const PREFIX_PAGES: [&str; 4] = ["keys", "changes", "space", "deleted"];

/// Where such a page opens for a user who may not read all keys.
pub(crate) fn landing(visit: &Visit) -> Option<String> {
    let has_selection = visit.has("prefix") || visit.has("namespace");
    if has_selection || visit.is_part() || !PREFIX_PAGES.contains(&&*visit.page) {
        return None;
    }
    Some(visit.with(&[("prefix", &escape(visit.session.permissions().prefixes.first()?))]))
}

/// Links to that user's other prefixes.
pub(crate) fn own_prefixes(visit: &Visit) -> Html {
    let prefixes = visit.session.permissions().prefixes;
    html! {
        @if prefixes.len() > 1 && PREFIX_PAGES.contains(&&*visit.page) {
            nav.tabs aria-label="Your prefixes" {
                @for prefix in &prefixes {
                    @let name = escape(prefix);
                    a.key href=(prefix_link(&visit.page, prefix)) aria-current=[visit.text("prefix").starts_with(&name).then_some("page")] { (name) }
                }
            }
        }
    }
}

/// What the session's user may touch, which every user may ask.
pub(crate) async fn own_keys(visit: &Visit) -> Result<Html> {
    let Some(user) = visit.session.user() else { return Ok(Html::default()) };
    // A tenant's role names its prefix, which the tenant itself does not see.
    let row = if visit.session.permissions().is_tenant {
        let name = escape(user.as_bytes());
        html! { tr { td { strong.key { (name) } } td.key { (name) } td { a href="./keys" { "all keys of this tenant" } } } }
    } else {
        read(visit.client()?, vec![user.to_owned()], &[]).await?.0
    };
    Ok(table("Your permissions", &["User", "Roles", "Permissions"], "", row))
}

/// The rows of users, and the permissions of their roles and of `more_roles`.
async fn read(
    client: &Client,
    users: Vec<String>,
    more_roles: &[String],
) -> Result<(Html, BTreeMap<String, Html>)> {
    let user = |name: String| async move {
        Ok::<_, Error>((
            escape(name.as_bytes()),
            client.user_get(pb::AuthUserGetRequest { name }).await?.roles,
        ))
    };
    let users: Vec<_> = stream::iter(users).map(user).buffered(CALLS_MAX).try_collect().await?;
    let roles: BTreeSet<String> = users
        .iter()
        .flat_map(|(_, roles)| roles.iter().take(ITEMS_MAX))
        .chain(more_roles)
        .cloned()
        .collect();
    let grants: BTreeMap<_, _> = stream::iter(roles)
        .map(|role| grants(client, role))
        .buffered(CALLS_MAX)
        .try_collect()
        .await?;
    let rows = html! {
        @for (name, roles) in &users {
            tr {
                td { strong.key { (name) } }
                td { @for role in roles.iter().take(ITEMS_MAX) { p.key { (escape(role.as_bytes())) } } (rest(roles.len(), "none")) }
                td { @for role in roles.iter().take(ITEMS_MAX) { (grants[role]) } }
            }
        }
    };
    Ok((rows, grants))
}

async fn grants(client: &Client, role: String) -> Result<(String, Html)> {
    // A user can have this role although it was never added.
    if role == "root" {
        return Ok((role, html! { p { span.tag.bad { "full access" } } }));
    }
    let all = client.role_get(pb::AuthRoleGetRequest { role: role.clone() }).await?.perm;
    Ok((
        role,
        html! { @for one in all.iter().take(ITEMS_MAX) { (permission(one)) } (rest(all.len(), "")) },
    ))
}

fn rest(items: usize, none: &str) -> Html {
    html! { p.muted { @if items > ITEMS_MAX { "and " (count(items - ITEMS_MAX)) " more" } @else if items == 0 { (none) } } }
}

fn permission(permission: &Permission) -> Html {
    let range = KeyRange::from_fields(permission.key.clone(), permission.range_end.clone());
    let what = match permission.perm_type() {
        Type::Read => "read",
        Type::Write => "write",
        Type::Readwrite => "read, write",
    };
    html! {
        p {
            span.tag { (what) } " "
            @match &range.end {
                RangeEnd::Single => { "key " (key("key", &range.start, 0)) }
                RangeEnd::Unbounded if matches!(range.start[..], [] | [0]) => "all keys",
                _ if range == KeyRange::prefix(&range.start) => { "prefix " (key("keys", &range.start, 0)) }
                RangeEnd::Unbounded => { "all keys from " (key("keys", &range.start, 0)) }
                RangeEnd::Before(end) => { "from " (key("keys", &range.start, 0)) " up to but not including " span.key { (escape(end)) } }
            }
        }
    }
}
