use super::*;
use proptest::prelude::*;

fn shown(node: &Node) -> String {
    match &node.value {
        Value::Plain(text) => text.clone(),
        Value::Quoted(text) => format!("{text:?}"),
        Value::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(shown)).join(" ")),
        Value::Map(entries) => {
            let entries = entries.iter().map(|(key, it)| format!("{}={}", shown(key), shown(it)));
            format!("{{{}}}", Vec::from_iter(entries).join(" "))
        }
    }
}

fn read(text: &str) -> String {
    let all = documents(text).map(|it| it.map_or_else(|error| error.to_string(), |it| shown(&it)));
    Vec::from_iter(all).join(" | ")
}

#[test]
fn layouts_that_yaml_1_2_forbids_are_read_as_in_etcd() {
    for (text, expected) in [
        ("a: [\n  \"x\",\n  'y'\n]\n", r#"{a=["x" "y"]}"#),
        ("a: [\nx,\ny]\nb: 1", "{a=[x y] b=1}"),
        ("a:\n  b: {\n  c: 'x'\n}\n", r#"{a={b={c="x"}}}"#),
        ("a: \"x,\ny\"\n", r#"{a="x, y"}"#),
        ("a: \"x,\\\ny\"\n", r#"{a="x,y"}"#),
        ("a: 'x'# note\nb: [y]# note\n", r#"{a="x" b=[y]}"#),
        ("a: [\n\t\"x\"\n]\r\n", r#"{a=["x"]}"#),
        ("a: |\n  no last line end", r#"{a="no last line end"}"#),
    ] {
        assert_eq!(read(text), expected, "{text}");
    }
}

#[test]
fn documents_end_at_the_first_error() {
    assert_eq!(read("# nothing\n"), "");
    assert_eq!(read("a\n---\n---\nb"), "a |  | b");
    assert_eq!(
        read("a\n---\nb: c: d\n---\ne"),
        "a | line 3: mapping values are not allowed in this context"
    );
}

#[test]
fn aliases_and_merge_keys_are_resolved_as_in_etcd() {
    let anchors = "x: &x {a: 1, b: 1}\ny: &y {b: 2, c: 2}\n";
    for (value, expected) in [
        ("*x", "{a=1 b=1}"),
        ("{<<: *x, b: 3}", "{a=1 b=3}"),
        ("{b: 3, <<: *x}", "{a=1 b=1}"),
        ("{<<: [*x, *y]}", "{c=2 a=1 b=1}"),
        ("{'<<': 1, a: 1, a: 2}", r#"{"<<"=1 a=1 a=2}"#),
    ] {
        let found = read(&format!("{anchors}z: {value}"));
        assert!(found.ends_with(&format!("z={expected}}}")), "{value}: {found}");
    }
}

#[test]
fn errors_name_the_line_of_the_mistake() {
    for (text, expected) in [
        ("a: 1\nb: \"x\n\n", "that starts in line 2"),
        ("a: 1\nb\nc: 1", "that starts in line 2"),
        ("a:\n\tb: 1", "line 2: found character that cannot start any token; indent"),
        ("a: 1\nb: \u{1b}", "line 2: control characters are not allowed"),
        ("a: 1\nb: *x", "line 2: unknown anchor"),
        ("a: &x [*x]", "line 1: unknown anchor"),
        ("a: {b:}", "line 1: found unexpected ':'; add a space"),
        ("a: {b:, c:}", "line 1: found unexpected ':'; add a space"),
        ("<<: 1", "line 1: a merge key"),
    ] {
        assert!(read(text).contains(expected), "{text}: {}", read(text));
    }
}

#[test]
fn depth_and_aliases_are_limited() {
    for level in ["[", "{a: ", "- "] {
        assert_eq!(read(&level.repeat(1 << 20)), "line 1: values are nested too deeply");
    }

    let chain = |copies| {
        let level =
            |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(copies));
        read(&format!("a0: &a0 x\n{}", String::from_iter((1..200).map(level))))
    };
    assert!(chain(1).ends_with("nested too deeply"));
    assert!(chain(10).ends_with("too many values"));
}

proptest! {
    #[test]
    fn no_text_causes_a_panic(text in "[-a:<\\[\\]{},&*!|>'\"#%?~\\\\ \t\r\n0.]{0,40}|(?s).{0,40}") {
        prop_assert!(documents(&text).count() <= text.len());
    }
}
