//! Flags with pflag's types, declared in constant tables.

use clap::Arg;

/// A flag of a command.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name without dashes.
    pub name: &'static str,
    /// The letter of the short form.
    pub short: Option<char>,
    /// The type of the value.
    pub kind: Kind,
    /// The default, as on the command line; empty for the zero of the type.
    pub default: &'static str,
    /// The line of help.
    pub about: &'static str,
    /// Values that shells suggest. Others are not refused here; empty if any text may be valid.
    pub values: &'static [&'static str],
}

/// The type of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `--f` or `--f=true`; never uses the next argument.
    Bool,
    /// Any text.
    Text,
    /// Go's integer literals.
    Int,
    /// The same without a sign.
    Uint,
    /// The same with 32 bits.
    Uint32,
    /// Go's durations.
    Duration,
    /// A line of CSV; repeating appends.
    List,
    /// Any bytes, commas too; repeating appends.
    Repeated,
}

impl Kind {
    /// The name in help texts.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bool => "",
            Self::Text => "string",
            Self::Int => "int",
            Self::Uint => "uint",
            Self::Uint32 => "uint32",
            Self::Duration => "duration",
            Self::List => "strings",
            Self::Repeated => "stringArray",
        }
    }
}

impl Flag {
    /// A flag of any type.
    #[must_use]
    pub const fn new(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        about: &'static str,
    ) -> Flag {
        Flag { name, short: None, kind, default, about, values: &[] }
    }

    /// A switch that is off.
    #[must_use]
    pub const fn bool(name: &'static str, about: &'static str) -> Flag {
        Flag::new(name, Kind::Bool, "false", about)
    }

    /// A text.
    #[must_use]
    pub const fn text(name: &'static str, default: &'static str, about: &'static str) -> Flag {
        Flag::new(name, Kind::Text, default, about)
    }

    /// A number that is 0.
    #[must_use]
    pub const fn int(name: &'static str, about: &'static str) -> Flag {
        Flag::new(name, Kind::Int, "0", about)
    }

    /// A duration.
    #[must_use]
    pub const fn duration(name: &'static str, default: &'static str, about: &'static str) -> Flag {
        Flag::new(name, Kind::Duration, default, about)
    }

    /// The same flag with a short form.
    #[must_use]
    pub const fn short(mut self, short: char) -> Flag {
        self.short = Some(short);
        self
    }

    /// The same flag with values that shells suggest.
    #[must_use]
    pub const fn values(mut self, values: &'static [&'static str]) -> Flag {
        self.values = values;
        self
    }

    /// The default, unless it is the zero of the type, which help texts do not show.
    #[must_use]
    pub fn shown_default(&self) -> Option<&'static str> {
        Some(self.default).filter(|default| !matches!(*default, "" | "false" | "0"))
    }

    /// The flag for `clap`.
    #[must_use]
    pub fn arg(&self) -> Arg {
        let arg = Arg::new(self.name).long(self.name).short(self.short).help(self.about);
        let arg = match self.kind {
            _ if !self.values.is_empty() => arg.num_args(1).value_parser(self.values.to_vec()),
            Kind::Bool => arg.num_args(0..=1).require_equals(true).value_parser(["true", "false"]),
            kind => arg.num_args(1).value_name(kind.name().to_uppercase()),
        };
        arg.default_value(self.shown_default())
    }
}
