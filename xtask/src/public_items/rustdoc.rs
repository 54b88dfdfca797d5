//! Reads public items from rustdoc's JSON. The crate `public-api` writes their signatures.

use super::{Current, IMPLEMENTS, Items, USE};
use crate::process::Step;
use anyhow::{Context as _, bail};
use cargo_metadata::MetadataCommand;
use public_api::PublicItem;
use public_api::tokens::Token;
use rustdoc_types::{
    Attribute, Crate, Id, Impl, Item, ItemEnum, StructKind, Use, VariantKind, Visibility,
};
use std::collections::HashMap;
use std::path::Path;

pub(super) const RUSTDOC: &str = "xtask/rustdoc-json";
/// Traits that stable Rust cannot name, and those that nearly every private field changes.
const IGNORED_TRAITS: [&str; 5] =
    ["Freeze", "StructuralPartialEq", "UnsafeUnpin", "UnwindSafe", "RefUnwindSafe"];

/// The items of the libraries in `crates/`. The same run checks the documentation of all crates.
pub(super) fn of_workspace(root: &Path) -> anyhow::Result<Current> {
    Step::cargo(root)
        .args("doc --workspace --all-features --no-deps --document-private-items")
        .env("RUSTDOC", &root.join(RUSTDOC).to_string_lossy())
        .env("RUSTDOCFLAGS", "-D warnings -A rustdoc::private_intra_doc_links")
        .run()?;
    let metadata = MetadataCommand::new().current_dir(root).no_deps().exec()?;
    let targets = metadata.packages.iter().flat_map(|package| &package.targets);
    let mut items = Current::default();
    let mut of_tests = Current::default();
    for library in targets.filter(|target| target.is_lib()) {
        let json = metadata.target_directory.join(format!("doc/{}.json", library.name));
        let is_product = library.src_path.starts_with(root.join("crates"));
        let into = if is_product { &mut items } else { &mut of_tests };
        let found = read(json.as_std_path(), &library.name)?;
        into.all.extend(found.all);
        into.shown.extend(found.shown);
    }
    // Of the crates in `tests/`, only what the product re-exports is promised.
    let facts = items.shown.values().flatten();
    let sources = Vec::from_iter(facts.filter_map(|it| it.strip_prefix(USE)));
    of_tests.shown.retain(|path, _| sources.contains(&path.as_str()));
    items.all.extend(of_tests.all);
    items.shown.extend(of_tests.shown);
    Ok(items)
}

pub(super) fn read(json: &Path, name: &str) -> anyhow::Result<Current> {
    let library: Crate = serde_json::from_slice(&std::fs::read(json)?).context(
        "this rustdoc writes another JSON format: use CI's Rust, as in `cargo +1.100 xtask`",
    )?;
    let api = public_api::Builder::from_rustdoc_json(json).omit_blanket_impls(true).build()?;
    let signatures = api.items().map(|item| (item.id(), signature(item))).collect();
    let mut library = Library { json: library, signatures, with_hidden: true };
    let all = library.public_items(name)?;
    library.with_hidden = false;
    Ok(Current { all, shown: library.public_items(name)? })
}

struct Library {
    json: Crate,
    signatures: HashMap<Id, String>,
    /// Whether items with `#[doc(hidden)]` count.
    with_hidden: bool,
}

impl Library {
    fn public_items(&self, name: &str) -> anyhow::Result<Items> {
        let mut items = Items::new();
        self.add(&self.json.index[&self.json.root], name, &mut items)?;
        Ok(items)
    }

    fn counts(&self, item: &Item) -> bool {
        self.with_hidden || !item.attrs.contains(&Attribute::Other("#[doc(hidden)]".to_owned()))
    }

    fn items<'a>(&'a self, ids: &'a [Id]) -> impl Iterator<Item = &'a Item> {
        ids.iter().filter_map(|id| self.json.index.get(id))
    }

    /// Adds the item that programs name by `path`, and all items of a module.
    fn add(&self, item: &Item, path: &str, items: &mut Items) -> anyhow::Result<()> {
        if !self.counts(item) {
            return Ok(());
        }
        let ItemEnum::Module(module) = &item.inner else {
            let mut facts = self.facts(item);
            // Without its name, which a re-export may change.
            if let (ItemEnum::Function(_), [signature]) = (&item.inner, &mut facts[..])
                && let Some((start, end)) = signature.find("fn ").zip(signature.find(['(', '<']))
            {
                signature.replace_range(start..end, "fn");
            }
            items.entry(path.to_owned()).or_default().extend(facts);
            return Ok(());
        };
        items.entry(path.to_owned()).or_default().insert("mod".to_owned());
        for child in
            self.items(&module.items).filter(|child| is_public(child) && self.counts(child))
        {
            let ItemEnum::Use(import) = &child.inner else {
                if child.name.is_some() && name(child) != "_" {
                    self.add(child, &format!("{path}::{}", name(child)), items)?;
                }
                continue;
            };
            let named = format!("{path}::{}", import.name);
            match import.id.and_then(|id| self.json.index.get(&id)) {
                Some(target) => {
                    self.add(target, if import.is_glob { path } else { &named }, items)?
                }
                None if import.is_glob => bail!("{path}: re-export {}::* by name", import.source),
                None => drop(items.insert(named, [self.source(import)].into())),
            }
        }
        Ok(())
    }

    /// The fact of a re-export from another crate, which may pass through modules of this one.
    fn source(&self, import: &Use) -> String {
        let sources = self.json.index.values().filter_map(|item| match &item.inner {
            ItemEnum::Use(it) if it.id == import.id => Some(&it.source),
            _ => None,
        });
        let first = sources.filter(|source| source.starts_with("drystone_")).min();
        format!("{USE}{}", first.unwrap_or(&import.source))
    }

    /// The signatures of an item and of its fields, variants, methods and traits.
    fn facts(&self, item: &Item) -> Vec<String> {
        let (members, impls): (&[Id], &[Id]) = match &item.inner {
            ItemEnum::Struct(it) => match &it.kind {
                StructKind::Plain { fields, .. } => (fields, &it.impls),
                StructKind::Unit => (&[], &it.impls),
                StructKind::Tuple(fields) => {
                    (&Vec::from_iter(fields.iter().flatten().copied()), &it.impls)
                }
            },
            ItemEnum::Enum(it) => (&it.variants, &it.impls),
            ItemEnum::Variant(it) => match &it.kind {
                VariantKind::Struct { fields, .. } => (fields, &[]),
                _ => (&[], &[]),
            },
            ItemEnum::Trait(it) => (&it.items, &it.implementations),
            _ => (&[], &[]),
        };
        // The fields of a tuple struct have none.
        let Some(own) = self.signatures.get(&item.id) else { return Vec::new() };
        let is_open = self.items(members).all(is_public);
        let own = match &item.inner {
            // A tuple struct's signature has its private fields too.
            ItemEnum::Struct(_) if !is_open => own.split('(').next().unwrap_or(own),
            _ => own,
        };
        let mut facts = vec![own.to_owned()];
        let prefix = match item.inner {
            ItemEnum::Variant(_) => format!("{}: ", name(item)),
            _ => String::new(),
        };
        for member in self.items(members).filter(|member| is_public(member) && self.counts(member))
        {
            facts.extend(self.facts(member).iter().map(|fact| format!("{prefix}{fact}")));
        }
        // A program that builds, matches or implements the item names all of these.
        let is_closed = matches!(item.inner, ItemEnum::Struct(_) | ItemEnum::Trait(_));
        if is_open
            && (is_closed || !members.is_empty())
            && !item.attrs.contains(&Attribute::NonExhaustive)
        {
            let required = self.items(members).filter(|member| !has_default(member)).count();
            facts.push(format!("{prefix}exactly {required} required members"));
        }
        for block in self.items(impls).filter(|block| self.counts(block)) {
            if let ItemEnum::Impl(it) = &block.inner {
                facts.extend(self.impl_facts(block.id, it, name(item)));
            }
        }
        facts
    }

    fn impl_facts(&self, id: Id, block: &Impl, owner: &str) -> Vec<String> {
        let Some(header) = self.signatures.get(&id) else { return Vec::new() };
        let signature = |member: &Item| self.signatures.get(&member.id);
        let members =
            self.items(&block.items).filter(|member| is_public(member) && self.counts(member));
        let Some(implemented) = &block.trait_ else {
            // Bounds on the block are bounds on its methods.
            let is_plain = block.generics.params.is_empty() && !header.contains('<');
            let bounds = if is_plain { String::new() } else { format!(" in {header}") };
            return members.filter_map(signature).map(|it| format!("{it}{bounds}")).collect();
        };
        let is_private = |id| match self.json.index.get(id) {
            Some(item) => !is_public(item),
            // A type that is declared inside a function of this crate.
            None => self.json.paths.get(id).is_none_or(|path| path.crate_id == 0),
        };
        if block.is_negative
            || IGNORED_TRAITS.contains(&implemented.path.as_str())
            || is_private(&implemented.id)
            || matches!(&block.for_, rustdoc_types::Type::ResolvedPath(it) if is_private(&it.id))
        {
            return Vec::new();
        }
        let short = header.strip_prefix("impl ").unwrap_or(header);
        let short = short.strip_suffix(&format!(" for {owner}")).unwrap_or(short);
        let types = members.filter(|member| matches!(member.inner, ItemEnum::AssocType { .. }));
        let types: String = types.filter_map(signature).map(|it| format!(", {it}")).collect();
        vec![format!("{IMPLEMENTS}{short}{types}")]
    }
}

fn name(item: &Item) -> &str {
    item.name.as_deref().unwrap_or_default()
}

fn is_public(item: &Item) -> bool {
    matches!(item.visibility, Visibility::Public | Visibility::Default)
}

fn has_default(member: &Item) -> bool {
    match &member.inner {
        ItemEnum::Function(it) => it.has_body,
        ItemEnum::AssocConst { value, .. } => value.is_some(),
        _ => false,
    }
}

/// A signature without the modules in its paths, so that it stays the same when a type moves. Only
/// external crates other than the standard library keep their name.
fn signature(item: &PublicItem) -> String {
    let mut text = String::new();
    let mut previous = None;
    let mut tokens = item.tokens().peekable();
    while let Some(token) = tokens.next() {
        let is_segment = matches!(token, Token::Identifier(_) | Token::Type(_));
        if is_segment && let Some(separator) = tokens.next_if(|next| next.text() == "::") {
            let is_own = token.text().starts_with("drystone");
            let is_std = ["core", "alloc", "std"].contains(&token.text());
            if previous != Some("::") && !is_own && !is_std {
                text += &format!("{}::", token.text());
            }
            previous = Some(separator.text());
        } else {
            // `Infallible` is an alias of `!`, which rustdoc expands only in some places.
            let is_never = matches!(token, Token::Primitive(name) if name == "never");
            text += if is_never { "Infallible" } else { token.text() };
            previous = Some(token.text());
        }
    }
    text.replace("pub ", "")
}
