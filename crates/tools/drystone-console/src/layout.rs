//! The frame around every page.

use crate::pages::{access, plan, status, tree};
use crate::visit::{Visit, link};
use drystone_inspect::text::escape;
use maud::{DOCTYPE, Html, html};

/// An entry of the navigation.
pub(crate) struct Section {
    shortcut: char,
    needs: Needs,
    /// With their titles. The entry leads to the first.
    pub(crate) pages: &'static [(&'static str, &'static str)],
}

#[derive(Clone, Copy)]
enum Needs {
    Nothing,
    Cluster,
    Root,
}

/// The pages that have the tree of keys beside them.
const KEY_PAGES: &[(&str, &str)] = &[
    ("keys", "Keys"),
    ("key", "Key"),
    ("history", "History"),
    ("new", "New key"),
    ("edit", "Edit key"),
    ("delete", "Delete key"),
    ("import", "Import keys"),
    ("export", "Export keys"),
];

const SECTIONS: [Section; 11] = [
    Section {
        shortcut: '1',
        needs: Needs::Nothing,
        pages: &[("", "Overview"), ("member", "Member")],
    },
    Section { shortcut: '2', needs: Needs::Nothing, pages: KEY_PAGES },
    Section { shortcut: '3', needs: Needs::Nothing, pages: &[("changes", "Changes")] },
    Section { shortcut: '4', needs: Needs::Root, pages: &[("load", "Load")] },
    Section { shortcut: '5', needs: Needs::Nothing, pages: &[("space", "Space")] },
    Section { shortcut: '6', needs: Needs::Cluster, pages: &[("leases", "Leases and locks")] },
    Section { shortcut: '7', needs: Needs::Cluster, pages: &[("access", "Access")] },
    Section { shortcut: '8', needs: Needs::Cluster, pages: &[("deleted", "Recently deleted")] },
    Section {
        shortcut: '9',
        needs: Needs::Cluster,
        pages: &[("reverts", "Reverts"), ("revert", "Revert"), ("reverted", "Revert")],
    },
    Section { shortcut: 'a', needs: Needs::Root, pages: &[("audit", "Audit")] },
    Section { shortcut: 't', needs: Needs::Root, pages: &[("tenants", "Tenants")] },
];

/// Those that work in this console, for this user.
pub(crate) fn sections(visit: &Visit) -> impl Iterator<Item = &'static Section> {
    let has_cluster = visit.client().is_ok();
    let is_restricted = visit.session.permissions().is_restricted;
    SECTIONS.iter().filter(move |section| match section.needs {
        Needs::Nothing => true,
        Needs::Cluster => has_cluster,
        Needs::Root => has_cluster && !is_restricted,
    })
}

pub(crate) fn title(page: &str) -> Option<&'static str> {
    let mut pages = SECTIONS.iter().flat_map(|section| section.pages).chain(&[("help", "Help")]);
    pages.find(|(name, _)| *name == page).map(|(_, title)| *title)
}

fn document(title: &str, head: &Html, body: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Drystone" }
                link rel="icon" href="icon.svg";
                link rel="stylesheet" href="uplot.min.css";
                link rel="stylesheet" href="style.css";
                script src="theme.js" {}
                (head)
            }
            body { (body) }
        }
    }
}

pub(crate) fn page(visit: &Visit, content: &Html) -> Html {
    let title = plan::title(visit).or(title(&visit.page)).unwrap_or("Not found");
    let has_tree = KEY_PAGES.iter().any(|(page, _)| *page == visit.page);
    let body = html! {
        (sidebar(visit))
        .window {
            .topbar role="region" aria-label="Cluster" {
                (status::part(visit))
                button #jump type="button" hidden aria-keyshortcuts="Control+K" { "Go to…" kbd aria-hidden="true" { "Ctrl K" } }
            }
            .panes {
                @if has_tree { (tree::frame()) }
                main #main tabindex="-1" data-visitor=[visit.visitor.name.as_deref()] {
                    .heading {
                        h1 { (title) }
                        button #pause type="button" hidden { "Pause" }
                    }
                    #trouble role="status" {}
                    (access::own_prefixes(visit))
                    (content)
                }
            }
        }
        #busy role="status" {}
        dialog #palette aria-label="Go to" {
            input aria-label="Page or key" placeholder="Page name or part of a key" spellcheck="false" autocapitalize="off";
            div {}
        }
    };
    let head = html! { script type="module" src="script.js" nonce=(visit.style_nonce) {} };
    let subject =
        format!("{}{} {}", visit.text("key"), visit.text("prefix"), visit.settings.cluster_name);
    document(&format!("{title} {}", subject.trim()), &head, &body)
}

fn sidebar(visit: &Visit) -> Html {
    let endpoints = visit.client().map(|client| &client.config().endpoints);
    let user =
        visit.visitor.name.clone().or_else(|| Some(escape(visit.session.user()?.as_bytes())));
    html! {
        header.sidebar {
            a.skip href="#main" { "Skip to content" }
            .brand { img src="icon.svg" alt=""; "Drystone" }
            nav aria-label="Pages" {
                @for Section { shortcut, pages, .. } in sections(visit) {
                    @let is_current = pages.iter().any(|(page, _)| *page == visit.page);
                    a href=(link(pages[0].0, &[])) aria-current=[is_current.then_some("page")] aria-keyshortcuts=(shortcut) {
                        (pages[0].1)
                        kbd aria-hidden="true" title="Keyboard shortcut" { (shortcut) }
                    }
                }
                a href="help" aria-current=[(visit.page == "help").then_some("page")] aria-keyshortcuts="?" { "Help" kbd aria-hidden="true" title="Keyboard shortcut" { "?" } }
            }
            .about {
                span { (endpoints.iter().flat_map(|all| all.iter().map(|it| it.as_str())).min().unwrap_or("snapshot")) }
                span {
                    @if let Some(user) = user { (user) ", " }
                    @if visit.may_write() { "read-write" } @else { "read-only" }
                }
                .actions {
                    button #theme type="button" { "Toggle theme" }
                    @if visit.session.is_login {
                        form method="post" action="logout" { button { "Log out" } }
                    }
                }
            }
        }
    }
}

/// `user` is the name that was typed before.
pub(crate) fn login(user: &str, refusal: Option<&str>) -> Html {
    let form = html! {
        form.card.fields method="post" {
            h1 { "Log in" }
            p.muted { "Log in with a user of this cluster. The console will have that user's permissions." }
            @if let Some(error) = refusal { p.notice.bad role="alert" { (error) } }
            label { "User" input name="user" value=(user) autocomplete="username" required autofocus[user.is_empty()]; }
            label { "Password" input name="password" type="password" autocomplete="current-password" required autofocus[!user.is_empty()]; }
            button.primary { "Log in" }
        }
    };
    without_session("Log in", &form)
}

/// In place of every page, while the cluster rejects the password from the console's command line.
pub(crate) fn password_rejected(user: &str) -> Html {
    let title = "The console cannot log in";
    let card = html! {
        .card.fields {
            h1 { (title) }
            p.notice.bad role="alert" {
                "The cluster rejects the console's password for user " (escape(user.as_bytes())) ". The password "
                "was changed, or the user was deleted. Restart " code { "drystone ui" } " with a current user and password."
            }
        }
    };
    without_session(title, &card)
}

fn without_session(title: &str, content: &Html) -> Html {
    let body = html! { main.login { .brand { img src="icon.svg" alt=""; "Drystone" } (content) } };
    document(title, &Html::default(), &body)
}
