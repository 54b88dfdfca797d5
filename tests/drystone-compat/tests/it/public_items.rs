//! Every public item of the library crates, named by its path with its signature, its fields or
//! its variants, as a program might use it. That these modules compile is the test.
//!
//! New fields, variants, methods and items are welcome; none that is here may go. After a rename
//! the old name stays as a deprecated alias, and these files stay as they are.

#![allow(deprecated, reason = "old names may have become aliases of new ones")]
#![allow(unused_qualifications, reason = "items are named by their whole path")]
#![allow(dead_code, reason = "signatures are checked by compiling them")]
#![allow(unreachable_patterns, irrefutable_let_patterns, reason = "enums may get more variants")]
#![allow(clippy::type_complexity, reason = "signatures are written as they are")]

/// Traits that a type implements.
macro_rules! implements {
    ($type:ty: $($bounds:tt)+) => {
        const _: () = {
            const fn check<T: $($bounds)+>() {}
            check::<$type>();
        };
    };
}

/// Public fields of a struct.
macro_rules! fields {
    ($type:ty { $($name:tt: $field:ty),+ $(,)? }) => {
        const _: fn(&$type) = |it| {
            $(let _: &$field = &it.$name;)+
        };
    };
}

/// Variants of an enum, with what they hold.
macro_rules! variants {
    ($type:ty { $(
        $name:ident
            $(($($part:ty),+ $(,)?))?
            $({ $($field:ident: $kind:ty),+ $(,)? })?
    ),+ $(,)? }) => {
        const _: () = {
            type It = $type;
            $(
                const _: fn(&It) -> bool = |it| matches!(it, It::$name { .. });
                $(const _: fn($($part),+) -> It = It::$name;)?
                $(const _: fn(&It) = |it| {
                    if let It::$name { $($field,)+ .. } = it {
                        $(let _: &$kind = $field;)+
                    }
                };)?
            )+
        };
    };
}

mod auth;
mod backend;
mod bolt;
mod client;
mod gateway;
mod http2;
mod lease;
mod machine;
mod member;
mod mvcc;
mod peer;
mod raft;
mod server;
mod tls;
mod types;
mod wal;
mod watch;
