//! The table of Kubernetes' messages. `generate/main.go` writes it and describes its format.

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub(super) struct Field {
    pub(super) number: usize,
    /// Empty for a struct whose fields are inlined.
    pub(super) name: &'static str,
    pub(super) shape: Shape,
    pub(super) type_name: &'static str,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Shape {
    Single,
    OmitEmpty,
    List,
    Map,
}

static MESSAGES: LazyLock<BTreeMap<&str, Vec<Field>>> = LazyLock::new(|| {
    let lines = include_str!("schema.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| parse_line(line).expect("the table is generated")).collect()
});

pub(super) fn message(name: &str) -> Option<&'static [Field]> {
    MESSAGES.get(name).map(Vec::as_slice)
}

/// Of an unknown kind, only the metadata is known.
pub(super) fn kind(version: &str, kind: &str) -> &'static [Field] {
    const METADATA: Field =
        Field { number: 1, name: "metadata", shape: Shape::Single, type_name: "meta.ObjectMeta" };
    message(&format!("{version}.{kind}")).unwrap_or(&[METADATA])
}

fn parse_line(line: &'static str) -> Option<(&'static str, Vec<Field>)> {
    let mut words = line.split(' ');
    Some((words.next()?, words.map(parse_field).collect::<Option<_>>()?))
}

fn parse_field(word: &'static str) -> Option<Field> {
    let (number, rest) = word.split_once(':')?;
    let (name, rest) = rest.split_once(':')?;
    let (shape, type_name) = [("?", Shape::OmitEmpty), ("[]", Shape::List), ("{}", Shape::Map)]
        .into_iter()
        .find_map(|(prefix, shape)| Some((shape, rest.strip_prefix(prefix)?)))
        .unwrap_or((Shape::Single, rest));
    Some(Field { number: number.parse().ok()?, name, shape, type_name })
}
