//! Protobuf's wire format.

use drystone_common::varint::take_truncating;

#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    Varint(i64),
    Fixed(u64),
    Bytes(&'a [u8]),
}

impl<'a> Value<'a> {
    pub(super) fn bytes(self) -> Option<&'a [u8]> {
        if let Self::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    pub(super) fn string(self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    pub(super) fn integer(self) -> Option<i64> {
        if let Self::Varint(value) = self { Some(value) } else { None }
    }
}

/// The numbers and values of a message's fields, if all are well-formed.
pub(super) fn fields(mut message: &[u8]) -> Option<impl Iterator<Item = (usize, Value<'_>)>> {
    let mut rest = message;
    while !rest.is_empty() {
        field(&mut rest)?;
    }
    Some(std::iter::from_fn(move || field(&mut message)))
}

/// Fields 1 to `N` of a message that has no others, and none twice.
pub(super) fn numbered<const N: usize>(message: &[u8]) -> Option<[Option<Value<'_>>; N]> {
    let mut values = [None; N];
    for (number, value) in fields(message)? {
        if values.get_mut(number - 1)?.replace(value).is_some() {
            return None;
        }
    }
    Some(values)
}

fn field<'a>(rest: &mut &'a [u8]) -> Option<(usize, Value<'a>)> {
    let tag = usize::try_from(take_truncating(rest)?).ok()?;
    let value = match tag & 7 {
        0 => Value::Varint(take_truncating(rest)?.cast_signed()),
        1 => Value::Fixed(u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?)),
        2 => {
            let len = usize::try_from(take_truncating(rest)?).ok()?;
            Value::Bytes(rest.split_off(..len)?)
        }
        5 => Value::Fixed(u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?).into()),
        _ => return None,
    };
    (tag >= 8).then_some((tag >> 3, value))
}
