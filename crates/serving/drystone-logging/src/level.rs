//! Log levels with etcd's names.

/// Levels in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Level {
    Debug,
    Info,
    Warn,
    Error,
    Panic,
    Fatal,
}

impl Level {
    /// The level with this name, or `info` if there is none.
    pub(crate) fn named(name: &str) -> Self {
        let all = [Self::Debug, Self::Info, Self::Warn, Self::Error, Self::Panic, Self::Fatal];
        all.into_iter().find(|level| level.name() == name).unwrap_or(Self::Info)
    }

    pub(crate) fn of(level: tracing::Level) -> Self {
        match level {
            tracing::Level::ERROR => Self::Error,
            tracing::Level::WARN => Self::Warn,
            tracing::Level::INFO => Self::Info,
            tracing::Level::DEBUG | tracing::Level::TRACE => Self::Debug,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        self.into()
    }

    /// The priority in systemd's journal, as in etcd.
    pub(crate) fn priority(self) -> u8 {
        match self {
            Self::Debug => 7,
            Self::Info => 6,
            Self::Warn => 4,
            Self::Error => 3,
            Self::Panic | Self::Fatal => 2,
        }
    }
}
