//! `txn`: comparisons and two lists of operations, read from standard input.

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::request_op::Request;

use super::exact_args;
use super::kv::{del_request, get_request, needs_input, put_request};
use crate::cli::{self, Command, Values};
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::io::read_line;
use crate::print::{Answer, RPC};
use crate::tree::ROOT;

#[cfg(test)]
mod tests;

pub(crate) async fn txn(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "txn command does not accept argument")?;
    let session = context.session(RPC, Limit::None).await?;
    let request = read_txn(context)?;
    let response = session.client.txn(request).await?;
    context.finish(&session, Answer::Txn(&response))
}

fn read_txn(context: &mut Context<'_>) -> Result<pb::TxnRequest, Failure> {
    prompt(context, "compares:")?;
    let compare = section(context, compare)?;
    prompt(context, "success requests (get, put, del):")?;
    let success = section(context, operation)?;
    prompt(context, "failure requests (get, put, del):")?;
    let failure = section(context, operation)?;
    Ok(pb::TxnRequest { compare, success, failure })
}

fn prompt(context: &mut Context<'_>, text: &str) -> Result<(), Failure> {
    match context.flags.bool("interactive") {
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
    let commands = ROOT.children.iter().filter(|command| OPERATIONS.contains(&command.name));
    let mut found = commands.filter(|command| !name.is_empty() && command.name.starts_with(&*name));
    let command = found.next().ok_or_else(invalid)?;
    let flags = parse(command, args).map_err(|usage| Failure { after: usage, ..invalid() })?;
    let request = match command.name {
        "put" if needs_input(&flags) => {
            let message = "put command needs 1 argument and input from stdin or 2 arguments";
            return Err(Failure::arguments(message));
        }
        "put" => Request::RequestPut(put_request(&flags)?),
        "get" => Request::RequestRange(get_request(&flags)?),
        _ => Request::RequestDeleteRange(del_request(&flags)?),
    };
    Ok(pb::RequestOp { request: Some(request) })
}

const OPERATIONS: [&str; 3] = ["put", "get", "del"];

/// Parses an operation's flags; the error is the usage text.
fn parse(command: &'static Command, args: &[Vec<u8>]) -> Result<Values, String> {
    Values::read(command.flags, args).map_err(|_| cli::usage("etcdctl", &[&ROOT, command]))
}
