//! The values of a table's flags on one command line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::split::{ParseError, invalid, lossy, split};
use super::table::{Flag, Kind};

/// Flags and arguments of one command line. A flag that is not in the table has the zero of its type.
#[derive(Clone, Debug, Default)]
pub struct Values {
    values: BTreeMap<&'static str, Value>,
    changed: BTreeSet<&'static str>,
    /// Arguments that are not flags, in order. Keys and values need not be UTF-8.
    pub args: Vec<Vec<u8>>,
    /// How many of [`args`](Values::args) are before `--`, if it was given.
    pub dash: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Value {
    Bool(bool),
    Text(String),
    Int(i64),
    Duration(Duration),
    List(Vec<String>),
    Repeated(Vec<Vec<u8>>),
}

impl Values {
    /// Reads the arguments without the command's name.
    ///
    /// # Errors
    /// pflag's.
    pub fn read(flags: &[Flag], args: &[Vec<u8>]) -> Result<Values, ParseError> {
        let declared: Vec<clap::Arg> = flags.iter().map(Flag::arg).collect();
        let split = split(&declared.iter().collect::<Vec<_>>(), args)?;
        let mut values = Values { args: split.args, dash: split.dash, ..Values::default() };
        for flag in flags.iter().filter(|flag| !flag.default.is_empty()) {
            values.set(flag, flag.default).map_err(ParseError::Bad)?;
        }
        for (arg, value) in split.flags {
            let flag = flags.iter().find(|flag| arg.get_id() == flag.name);
            let flag = flag.expect("only the table's flags were declared");
            if flag.kind == Kind::Repeated {
                values.append(flag, value);
            } else {
                values.set(flag, &lossy(value)).map_err(|reason| invalid(arg, value, &reason))?;
            }
            values.changed.insert(flag.name);
        }
        Ok(values)
    }

    /// Sets a flag from text, like `--name text`. Does not count as changed.
    ///
    /// # Errors
    /// Why the text is no value of the flag's type.
    pub fn set(&mut self, flag: &Flag, text: &str) -> Result<(), String> {
        let unsigned = |max| {
            let number = crate::parse_u64_any_base(text, max)?;
            Ok::<_, String>(Value::Int(i64::try_from(number).unwrap_or(i64::MAX)))
        };
        let value = match flag.kind {
            Kind::Bool => Value::Bool(crate::parse_bool(text)?),
            Kind::Text => Value::Text(text.to_owned()),
            Kind::Int => Value::Int(crate::parse_i64_any_base(text).or_else(|error| {
                let is_size = flag.name.ends_with("-bytes");
                let size = if is_size { crate::read::size(text).ok() } else { None };
                size.or(crate::read::with_exponent(text))
                    .and_then(|it| i64::try_from(it).ok())
                    .ok_or(error)
            })?),
            Kind::Uint => unsigned(u64::MAX)?,
            Kind::Uint32 => unsigned(u32::MAX.into())?,
            Kind::Duration => {
                // A negative timeout has passed already.
                let nanoseconds =
                    u64::try_from(crate::read::nanoseconds(text)?).unwrap_or_default();
                Value::Duration(Duration::from_nanos(nanoseconds))
            }
            Kind::List if self.changed(flag.name) => {
                Value::List([self.list(flag.name), &csv(text)?].concat())
            }
            Kind::List => Value::List(csv(text)?),
            Kind::Repeated => {
                self.append(flag, text.as_bytes());
                return Ok(());
            }
        };
        self.values.insert(flag.name, value);
        Ok(())
    }

    fn append(&mut self, flag: &Flag, item: &[u8]) {
        let value = self.values.entry(flag.name).or_insert(Value::Repeated(Vec::new()));
        if let Value::Repeated(items) = value {
            items.push(item.to_vec());
        }
    }

    /// The values of a repeated flag.
    #[must_use]
    pub fn repeated(&self, name: &str) -> &[Vec<u8>] {
        match self.values.get(name) {
            Some(Value::Repeated(items)) => items,
            _ => &[],
        }
    }

    /// Whether the flag was on the command line.
    #[must_use]
    pub fn changed(&self, name: &str) -> bool {
        self.changed.contains(name)
    }

    /// The value of a switch.
    #[must_use]
    pub fn bool(&self, name: &str) -> bool {
        matches!(self.values.get(name), Some(Value::Bool(true)))
    }

    /// The value of a text.
    #[must_use]
    pub fn text(&self, name: &str) -> &str {
        match self.values.get(name) {
            Some(Value::Text(text)) => text,
            _ => "",
        }
    }

    /// The value of a number; at most `i64::MAX`.
    #[must_use]
    pub fn int(&self, name: &str) -> i64 {
        match self.values.get(name) {
            Some(Value::Int(int)) => *int,
            _ => 0,
        }
    }

    /// The value of a duration; zero for a negative one.
    #[must_use]
    pub fn duration(&self, name: &str) -> Duration {
        match self.values.get(name) {
            Some(Value::Duration(duration)) => *duration,
            _ => Duration::ZERO,
        }
    }

    /// The items of a list.
    #[must_use]
    pub fn list(&self, name: &str) -> &[String] {
        match self.values.get(name) {
            Some(Value::List(list)) => list,
            _ => &[],
        }
    }

    /// A flag's value as pflag prints it.
    #[must_use]
    pub fn shown(&self, name: &str) -> String {
        match self.values.get(name) {
            Some(Value::Bool(value)) => value.to_string(),
            Some(Value::Text(value)) => value.clone(),
            Some(Value::Int(value)) => value.to_string(),
            Some(Value::Duration(value)) => crate::format_duration(*value),
            Some(Value::List(value)) => format!("[{}]", value.join(",")),
            Some(Value::Repeated(items)) => format!("[{}]", lossy(&items.join(&b','))),
            None => String::new(),
        }
    }
}

/// The fields of a line of CSV. Quotes reach a program from files of variables that no shell reads.
fn csv(text: &str) -> Result<Vec<String>, String> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut is_quoted = false;
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => field.push('"'),
            '"' if is_quoted || field.is_empty() => is_quoted = !is_quoted,
            ',' if !is_quoted => fields.push(std::mem::take(&mut field)),
            letter => field.push(letter),
        }
    }
    if is_quoted {
        return Err("extraneous or missing \" in quoted-field".to_owned());
    }
    fields.push(field);
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const FLAGS: &[Flag] = &[
        Flag::bool("prefix", ""),
        Flag::bool("interactive", "").short('i'),
        Flag::int("rev", ""),
        Flag::duration("command-timeout", "5s", ""),
        Flag::text("write-out", "simple", "").short('w'),
        Flag::new("endpoints", Kind::List, "a:1", ""),
        Flag::new("size", Kind::Uint32, "", ""),
    ];

    fn run(line: &str) -> Result<Values, ParseError> {
        let args: Vec<Vec<u8>> = line.split_whitespace().map(|w| w.as_bytes().to_vec()).collect();
        Values::read(FLAGS, &args)
    }

    fn args(parsed: &Values) -> Vec<String> {
        parsed.args.iter().map(|arg| lossy(arg)).collect()
    }

    fn bad(line: &str) -> String {
        match run(line).unwrap_err() {
            ParseError::Bad(message) => message,
            ParseError::Help => "help".to_owned(),
        }
    }

    #[test]
    fn forms() {
        for line in ["-w json", "-wjson", "-w=json", "--write-out json", "--write-out=json"] {
            assert_eq!(run(line).unwrap().text("write-out"), "json", "{line}");
        }
        for (line, value) in [("--prefix", true), ("--prefix=true", true), ("--prefix=0", false)] {
            assert_eq!(run(line).unwrap().bool("prefix"), value, "{line}");
        }
        let parsed = run("a --prefix false -iwjson -- -x --y").unwrap();
        assert_eq!(args(&parsed), ["a", "false", "-x", "--y"]);
        assert_eq!(parsed.dash, Some(2));
        assert!(parsed.bool("prefix") && parsed.bool("interactive"));
        assert_eq!(parsed.text("write-out"), "json");
        assert_eq!(args(&run("- a").unwrap()), ["-", "a"]);
    }

    #[test]
    fn last_one_wins_and_lists_append() {
        let parsed = run("--rev 1 --rev 0x10 --endpoints b:1,c:1 --endpoints d:1").unwrap();
        assert_eq!(parsed.int("rev"), 16);
        assert_eq!(parsed.list("endpoints"), ["b:1", "c:1", "d:1"]);
        assert_eq!(run("").unwrap().list("endpoints"), ["a:1"]);
        assert_eq!(run("--endpoints=").unwrap().list("endpoints"), [""; 0]);
        let quoted = run(r#"--endpoints="a,""b""",c,"#).unwrap();
        assert_eq!(quoted.list("endpoints"), [r#"a,"b""#, "c", ""]);
        assert!(!run("").unwrap().changed("rev") && parsed.changed("rev"));
    }

    #[test]
    fn messages() {
        assert_eq!(bad("--bad"), "unknown flag: --bad");
        assert_eq!(bad("--pre"), "unknown flag: --pre");
        assert_eq!(bad("-v"), "unknown shorthand flag: 'v' in -v");
        assert_eq!(bad("-iv"), "unknown shorthand flag: 'v' in -v");
        assert_eq!(bad("--rev"), "flag needs an argument: --rev");
        assert_eq!(bad("-w"), "flag needs an argument: 'w' in -w");
        assert_eq!(bad("--=x"), "bad flag syntax: --=x");
        assert_eq!(
            bad("--command-timeout 1"),
            r#"invalid argument "1" for "--command-timeout" flag: time: missing unit in duration "1""#
        );
        assert_eq!(
            bad("--rev x"),
            r#"invalid argument "x" for "--rev" flag: strconv.ParseInt: parsing "x": invalid syntax"#
        );
        assert_eq!(
            bad("-i=x"),
            "invalid argument \"x\" for \"-i, --interactive\" flag: \
             strconv.ParseBool: parsing \"x\": invalid syntax"
        );
        assert!(bad("--size=-1").ends_with("ParseUint: parsing \"-1\": invalid syntax"));
        assert!(bad("--size=4294967296").ends_with("value out of range"));
        assert!(bad("--endpoints=\"a").ends_with("extraneous or missing \" in quoted-field"));
        assert_eq!((bad("-h"), bad("a --help")), ("help".into(), "help".into()));
    }

    #[test]
    fn plain_messages_say_what_is_expected() {
        for (arg, expected) in [
            ("--rev=x", "a whole number"),
            ("--size=-1", "a whole number that is not negative"),
            ("--size=4294967296", "a smaller number"),
            ("--command-timeout=1", "a duration with a unit, such as 30s or 5m"),
            ("-i=x", "true or false"),
        ] {
            assert_eq!(crate::flags::in_plain_words("etcdctl", &bad(arg)), bad(arg));
            let message = crate::flags::in_plain_words("drystone ctl", &bad(arg));
            assert!(message.ends_with(&format!("\" flag: expected {expected}")), "{message}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(args: Vec<Vec<u8>>) {
            let _ = Values::read(FLAGS, &args);
        }
    }
}
