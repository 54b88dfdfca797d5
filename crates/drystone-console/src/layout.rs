//! The frame around every page.

use crate::visit::{Visit, link};
use drystone_inspect::Error;
use drystone_inspect::text::escape;
use maud::{DOCTYPE, Markup, html};

/// The entries of the navigation: whether one needs a cluster, and its pages with their titles.
const SECTIONS: [(bool, &[(&str, &str)]); 7] = [
    (false, &[("", "Overview")]),
    (
        false,
        &[
            ("keys", "Keys"),
            ("key", "Key"),
            ("history", "History"),
            ("new", "New key"),
            ("edit", "Edit key"),
            ("delete", "Delete key"),
        ],
    ),
    (false, &[("changes", "Changes"), ("revert", "Revert")]),
    (true, &[("load", "Load")]),
    (false, &[("space", "Space")]),
    (true, &[("leases", "Leases and locks")]),
    (true, &[("access", "Access")]),
];

fn document(title: &str, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Drystone" }
                link rel="icon" href="icon.svg";
                link rel="stylesheet" href="style.css";
                script src="script.js" {}
            }
            body { (body) }
        }
    }
}

pub(crate) fn page(visit: &Visit, content: &Markup) -> Markup {
    let mut pages = SECTIONS.iter().flat_map(|(_, pages)| *pages);
    let title = pages.find(|(page, _)| *page == visit.page).map_or("Not found", |(_, title)| title);
    let body = html! {
        (sidebar(visit))
        main #main {
            .heading {
                h1 { (title) }
                button #pause type="button" hidden { "Pause" }
            }
            #trouble role="status" {}
            (content)
            #busy role="status" {}
        }
    };
    document(&format!("{title} {}{}", visit.text("key"), visit.text("prefix")), &body)
}

fn sidebar(visit: &Visit) -> Markup {
    let endpoints = visit.client().map(|client| &client.config().endpoints);
    let sections = SECTIONS.iter().filter(|(needs_cluster, _)| endpoints.is_ok() || !needs_cluster);
    html! {
        header.sidebar {
            a.skip href="#main" { "Skip to the content" }
            .brand { img src="icon.svg" alt=""; "Drystone" }
            nav aria-label="Pages" {
                @for (number, (_, pages)) in (1..).zip(sections) {
                    @let is_current = pages.iter().any(|(page, _)| *page == visit.page);
                    a href=(link(pages[0].0, &[])) aria-current=[is_current.then_some("page")] aria-keyshortcuts=(number) {
                        (pages[0].1)
                        kbd aria-hidden="true" { (number) }
                    }
                }
            }
            .about {
                span { (endpoints.iter().flat_map(|all| all.iter().map(|it| it.as_str())).min().unwrap_or("snapshot")) }
                span {
                    @if let Some(user) = visit.session.user() { (escape(user.as_bytes())) ", " }
                    @if visit.may_write { "changes allowed" } @else { "read-only" }
                }
                .actions {
                    button #theme type="button" { "Light or dark" }
                    @if visit.session.is_login {
                        form method="post" action="logout" { button { "Log out" } }
                    }
                }
            }
        }
    }
}

pub(crate) fn login(refusal: Option<Error>) -> Markup {
    let body = html! {
        main.login {
            .brand { img src="icon.svg" alt=""; "Drystone" }
            form.card.fields method="post" {
                h1 { "Log in" }
                p.muted { "Use a user of the cluster. The console can do only what that user may." }
                @if let Some(error) = refusal { p.notice.bad role="alert" { (error) } }
                label { "User" input name="user" autocomplete="username" required autofocus; }
                label { "Password" input name="password" type="password" autocomplete="current-password" required; }
                button.primary { "Log in" }
            }
        }
    };
    document("Log in", &body)
}
