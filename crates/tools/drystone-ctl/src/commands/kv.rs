//! `put`, `get`, `del` and `compaction`; the first three also as parts of transactions.

use std::io::Read as _;
use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};

use super::exact_args;
use super::range::{range, serializable};
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::go;
use crate::print::{ANY, Answer, Format, GetStyle, RPC};
use crate::tree::{DelFlags, GetFlags, PutFlags};

pub(crate) async fn put(context: &mut Context<'_>, flags: &PutFlags) -> Result<Exit, Failure> {
    let mut request = put_request(flags, context.args())?;
    if needs_input(flags, context.args()) {
        request.value = read_value(context)?.into();
    }
    let session = context.session(RPC, Limit::Command).await?;
    let response = session.client.put(request).await?;
    context.finish(&session, Answer::Put(&response))
}

pub(super) const PUT_ARGUMENTS: &str =
    "put command needs 1 argument and input from stdin or 2 arguments";

/// Whether the value is to be read from standard input.
pub(crate) fn needs_input(flags: &PutFlags, args: &[Vec<u8>]) -> bool {
    args.len() < 2 && !flags.ignore_value
}

/// The largest value that is read from standard input, in bytes, if no request limit is given:
/// every server refuses larger ones.
const VALUE_BYTES_MAX: u64 = 64 << 20;

fn read_value(context: &mut Context<'_>) -> Result<Vec<u8>, Failure> {
    let limit = u64::try_from(context.global.max_request_bytes).unwrap_or(0);
    let mut value = Vec::new();
    (&mut context.io.stdin).take(limit.max(VALUE_BYTES_MAX) + 1).read_to_end(&mut value)?;
    if value.is_empty() {
        return Err(Failure::arguments(PUT_ARGUMENTS));
    }
    Ok(value)
}

/// The request for `put`'s arguments; without its value if [`needs_input`].
pub(crate) fn put_request(flags: &PutFlags, args: &[Vec<u8>]) -> Result<pb::PutRequest, Failure> {
    let ignore_value = flags.ignore_value;
    let Some(key) = args.first() else { return Err(Failure::arguments(PUT_ARGUMENTS)) };
    if ignore_value && args.len() > 1 {
        return Err(Failure::arguments(
            "put command needs only 1 argument when 'ignore-value' is set",
        ));
    }
    let lease = go::read::lease_id(&flags.lease).map_err(|reason| {
        Failure::arguments(format!("bad lease ID ({reason}), expecting ID in Hex"))
    })?;
    Ok(pb::PutRequest {
        key: key.clone().into(),
        value: args.get(1).cloned().unwrap_or_default().into(),
        lease,
        prev_kv: flags.prev_kv,
        ignore_value,
        ignore_lease: flags.ignore_lease,
    })
}

pub(crate) async fn get(context: &mut Context<'_>, flags: &GetFlags) -> Result<Exit, Failure> {
    let request = get_request(flags, context.args())?;
    let value_only = flags.print_value_only;
    let settings = context.settings(RPC, Limit::Command, false)?;
    let format = settings.printer.format;
    if request.count_only && !matches!(format, Format::Fields | Format::Json) {
        return Err(Failure::arguments("--count-only is only for `--write-out=fields`"));
    }
    if value_only && format != Format::Simple {
        return Err(Failure::arguments("print-value-only is only for `--write-out=simple`"));
    }
    let session = context.open(&settings).await?;
    let response = if flags.stream {
        session.client.range_stream(request).await?.merged().await?
    } else {
        session.client.range(request).await?
    };
    context.finish(&session, Answer::Get(&response, GetStyle { value_only }))
}

/// The request for `get`'s arguments.
pub(crate) fn get_request(flags: &GetFlags, args: &[Vec<u8>]) -> Result<pb::RangeRequest, Failure> {
    let Some(key) = args.first() else {
        return Err(Failure::arguments(
            "get command needs one argument as key and an optional argument as range_end",
        ));
    };
    let keys_only = flags.keys_only;
    let count_only = flags.count_only;
    if keys_only && count_only {
        return Err(Failure::arguments(
            "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
        ));
    }
    let end = args.get(1).map(Vec::as_slice);
    let (key, range_end) = range(flags.range_flags, key, end)?;
    let serializable = serializable(&flags.consistency)?;
    let (sort_order, sort_target) = sort(flags)?;
    let bounds = |min: i64, max: i64, shown: &str| {
        if max > 0 && min > max {
            let message = format!("getMin{shown}Rev(={min}) > getMax{shown}Rev(={max})");
            return Err(Failure::feature(message));
        }
        Ok((min, max))
    };
    let (min_mod_revision, max_mod_revision) = bounds(flags.min_mod_rev, flags.max_mod_rev, "Mod")?;
    let (min_create_revision, max_create_revision) =
        bounds(flags.min_create_rev, flags.max_create_rev, "Create")?;
    Ok(pb::RangeRequest {
        key,
        range_end,
        limit: flags.limit,
        revision: flags.rev.max(0),
        sort_order: sort_order.into(),
        sort_target: sort_target.into(),
        serializable,
        keys_only,
        count_only,
        min_mod_revision,
        max_mod_revision,
        min_create_revision,
        max_create_revision,
    })
}

fn sort(flags: &GetFlags) -> Result<(SortOrder, SortTarget), Failure> {
    let order = &flags.order;
    let by = &flags.sort_by;
    let sort_order = match order.to_uppercase().as_str() {
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        "" => SortOrder::None,
        _ => return Err(Failure::feature(format!("bad sort order {order}"))),
    };
    let target = match by.to_uppercase().as_str() {
        "CREATE" => SortTarget::Create,
        "" | "KEY" => SortTarget::Key,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return Err(Failure::feature(format!("bad sort target {by}"))),
    };
    // Keys are in ascending order anyway; requesting it would only cost time.
    let plain = target == SortTarget::Key && sort_order == SortOrder::Ascend;
    Ok((if plain { SortOrder::None } else { sort_order }, target))
}

/// The delay before a range is deleted without `--range`.
const DEL_PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn del(context: &mut Context<'_>, flags: &DelFlags) -> Result<Exit, Failure> {
    let request = del_request(flags, context.args())?;
    let settings = context.settings(RPC, Limit::Command, false)?;
    if let ([key, end], false) = (context.args(), flags.range) {
        let key = go::quote(key);
        let end = go::quote(end);
        context.err(format!(
            "Warning: Keys between {key} and {end} will be deleted. Please interrupt the command \
             within next 2 seconds to cancel. You can provide `--range` flag to avoid the delay."
        ));
        tokio::time::sleep(DEL_PAUSE).await;
    }
    let session = context.open(&settings).await?;
    let response = session.client.delete_range(request).await?;
    context.finish(&session, Answer::Del(&response))
}

/// The request for `del`'s arguments.
pub(crate) fn del_request(
    flags: &DelFlags,
    args: &[Vec<u8>],
) -> Result<pb::DeleteRangeRequest, Failure> {
    let (key, end) = match args {
        [key] => (key, None),
        [key, end] => (key, Some(end.as_slice())),
        _ => {
            return Err(Failure::arguments(
                "del command needs one argument as key and an optional argument as range_end",
            ));
        }
    };
    let (key, range_end) = range(flags.range_flags, key, end)?;
    Ok(pb::DeleteRangeRequest { key, range_end, prev_kv: flags.prev_kv })
}

pub(crate) async fn compaction(context: &mut Context<'_>, physical: bool) -> Result<Exit, Failure> {
    let [revision] = exact_args(context, "compaction command needs 1 argument")?;
    let revision = go::parse_i64(&revision).map_err(|reason| Failure::new(Exit::ERROR, reason))?;
    let request = pb::CompactionRequest { revision, physical };
    let session = context.session(ANY, Limit::Command).await?;
    session.client.compact(request).await?;
    context.out(format!("compacted revision {revision}\n"))?;
    Ok(Exit::SUCCESS)
}
