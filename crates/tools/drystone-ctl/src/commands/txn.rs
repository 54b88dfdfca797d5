//! `txn`: comparisons and two lists of operations, read from standard input.

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;
use drystone_go::flags::{self, ParseError};

use super::exact_args;
use super::kv::{PUT_ARGUMENTS, del_request, get_request, needs_input, put_request};
use crate::cli;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::io::read_line;
use crate::print::{Answer, RPC};
use crate::tree::{self, DelFlags, GetFlags, PutFlags};

#[cfg(test)]
mod tests;

pub(crate) async fn txn(context: &mut Context<'_>, interactive: bool) -> Result<Exit, Failure> {
    let [] = exact_args(context, "txn command does not accept argument")?;
    let session = context.session(RPC, Limit::None).await?;
    let request = read_txn(context, interactive)?;
    let response = session.client.txn(request).await?;
    context.finish(&session, Answer::Txn(&response))
}

fn read_txn(context: &mut Context<'_>, interactive: bool) -> Result<pb::TxnRequest, Failure> {
    prompt(context, interactive, "compares:")?;
    let compare = section(context, compare)?;
    prompt(context, interactive, "success requests (get, put, del):")?;
    let success = section(context, operation)?;
    prompt(context, interactive, "failure requests (get, put, del):")?;
    let failure = section(context, operation)?;
    Ok(pb::TxnRequest { compare, success, failure })
}

fn prompt(context: &mut Context<'_>, interactive: bool, text: &str) -> Result<(), Failure> {
    match interactive {
        true => context.out(format!("{text}\n")),
        false => Ok(()),
    }
}

/// The lines up to an empty one, each converted by `parse`.
fn section<T>(
    context: &mut Context<'_>,
    parse: impl Fn(&[u8]) -> Result<T, Failure>,
) -> Result<Vec<T>, Failure> {
    let mut items = Vec::new();
    loop {
        // Input that was cut off must not run as a shorter transaction.
        let line = read_line(&mut context.io.stdin)?.ok_or_else(|| {
            Failure::input(
                "EOF: the transaction is incomplete. Each of its three sections (compares, \
                 success requests and failure requests) must end with an empty line",
            )
        })?;
        let line = line.trim_ascii();
        if line.is_empty() {
            return Ok(items);
        }
        items.push(parse(line)?);
    }
}

/// `target("key") op "value"`.
fn compare(line: &[u8]) -> Result<pb::Compare, Failure> {
    let shown = String::from_utf8_lossy(line);
    let malformed =
        |detail: String| Failure::input(format!("malformed comparison: {shown}{detail}"));
    let Some(open) = line.iter().position(|&b| b == b'(') else {
        return Err(malformed(String::new()));
    };
    let target = String::from_utf8_lossy(&line[..open]);
    let parts = CompareParts::scan(&line[open + 1..]);
    let CompareParts { key: Some(key), operator: Some(operator), value: Some(value) } = &parts
    else {
        let quoted = |bytes: &Option<Vec<u8>>| go::quote(bytes.as_deref().unwrap_or_default());
        let operator = parts.operator.as_deref().unwrap_or_default();
        return Err(malformed(format!(
            "; got {target}({}) {operator} {}",
            quoted(&parts.key),
            quoted(&parts.value)
        )));
    };
    let text = String::from_utf8_lossy(value);
    let invalid = |_| Failure::input(format!("invalid txn compare request: {shown}"));
    let number = || go::parse_i64(&text).map_err(invalid);
    let lease = || go::read::lease_id(&text).map_err(invalid);
    let (target, union) = match target.as_ref() {
        "ver" | "version" => (CompareTarget::Version, TargetUnion::Version(number()?)),
        "c" | "create" => (CompareTarget::Create, TargetUnion::CreateRevision(number()?)),
        "m" | "mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number()?)),
        "val" | "value" => (CompareTarget::Value, TargetUnion::Value(value.clone().into())),
        "lease" => (CompareTarget::Lease, TargetUnion::Lease(lease()?)),
        other => return Err(malformed(format!(" (unknown target {other})"))),
    };
    let result = match operator.as_str() {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        ">" => CompareResult::Greater,
        "<" => CompareResult::Less,
        other => return Err(malformed(format!(" (unknown operator {other})"))),
    };
    Ok(pb::Compare {
        result: result.into(),
        target: target.into(),
        key: key.clone().into(),
        range_end: Default::default(),
        target_union: Some(union),
    })
}

/// The parsed parts of `"key") op "value"`, up to the first error.
#[derive(Default)]
struct CompareParts {
    key: Option<Vec<u8>>,
    operator: Option<String>,
    value: Option<Vec<u8>>,
}

impl CompareParts {
    fn scan(text: &[u8]) -> CompareParts {
        let mut parts = CompareParts::default();
        let Some((key, rest)) = go::scan_quoted(text) else { return parts };
        parts.key = Some(key);
        let Some(rest) = rest.strip_prefix(b")").and_then(spaces) else { return parts };
        let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
        let (operator, rest) = rest.split_at(end);
        parts.operator = Some(String::from_utf8_lossy(operator).into_owned());
        let Some(rest) = spaces(rest) else { return parts };
        parts.value = go::scan_quoted(rest).map(|(value, _)| value);
        parts
    }
}

/// The text after one or more spaces.
fn spaces(text: &[u8]) -> Option<&[u8]> {
    let rest = text.trim_ascii_start();
    (rest.len() < text.len()).then_some(rest)
}

/// A `put`, `get` or `del` with its flags and arguments, as on a command line.
fn operation(line: &[u8]) -> Result<pb::RequestOp, Failure> {
    let shown = String::from_utf8_lossy(line);
    let args = go::split_args(line).ok_or_else(|| Failure::input("invalid syntax"))?;
    let Some((name, args @ [_, ..])) = args.split_first() else {
        return Err(Failure::input(format!("invalid txn compare request: {shown}")));
    };
    let invalid = || Failure::input(format!("invalid txn request: {shown}"));
    let name = String::from_utf8_lossy(name);
    let mut operations = ["put", "get", "del"].into_iter();
    let name =
        operations.find(|full| !name.is_empty() && full.starts_with(&*name)).ok_or_else(invalid)?;
    let bad_flags = |_: ParseError| Failure { after: usage(name), ..invalid() };

    let request = match name {
        "put" => {
            let line = flags::read::<PutFlags>(args).map_err(bad_flags)?;
            let flags = line.parse();
            if needs_input(&flags, &line.args) {
                return Err(Failure::arguments(PUT_ARGUMENTS));
            }
            Request::RequestPut(put_request(&flags, &line.args)?)
        }
        "get" => {
            let line = flags::read::<GetFlags>(args).map_err(bad_flags)?;
            Request::RequestRange(get_request(&line.parse(), &line.args)?)
        }
        _ => {
            let line = flags::read::<DelFlags>(args).map_err(bad_flags)?;
            Request::RequestDeleteRange(del_request(&line.parse(), &line.args)?)
        }
    };
    Ok(pb::RequestOp { request: Some(request) })
}

fn usage(operation: &str) -> String {
    let root = tree::ctl();
    let command = root.find_subcommand(operation).expect("every operation is also a command");
    cli::usage("etcdctl", &[&root, command])
}
