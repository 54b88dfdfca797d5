//! `Debug` for messages with a password, a password hash or a token: the secret is left out.
//!
//! Debug output may end in a log, and more people can read logs than the store.

use crate::{adminpb, authpb, etcdserverpb as pb, transferpb};
use std::fmt::{Debug, Formatter, Result};

/// Implements `Debug`. Every field must be named, so that a new one is not shown by accident.
macro_rules! debug {
    ($module:ident::$name:ident: $($field:ident $(as $hidden:ident)?),+) => {
        impl Debug for $module::$name {
            fn fmt(&self, f: &mut Formatter<'_>) -> Result {
                let Self { $($field),+ } = self;
                $($(let $field = &$hidden::of($field);)?)+
                f.debug_struct(stringify!($name))$(.field(stringify!($field), $field))+.finish()
            }
        }
    };
}

debug!(authpb::User: name, password as Hidden, roles, options);
debug!(adminpb::Record: table, key, value as Hidden);
debug!(transferpb::Account: tenant, quota_bytes, password_hash as Hidden);
debug!(pb::InternalAuthenticateRequest: name, password as Hidden, simple_token as Hidden);
debug!(pb::AuthenticateRequest: name, password as Hidden);
debug!(pb::AuthenticateResponse: header, token as Hidden);
debug!(pb::AuthUserAddRequest: name, password as Hidden, options, hashed_password as Hidden);
debug!(pb::AuthUserChangePasswordRequest: name, password as Hidden, hashed_password as Hidden);

/// Replaces a secret: shows only whether there is one.
enum Hidden {
    Empty,
    Some,
}

impl Hidden {
    fn of(secret: impl AsRef<[u8]>) -> Self {
        if secret.as_ref().is_empty() { Self::Empty } else { Self::Some }
    }
}

impl Debug for Hidden {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.write_str(match self {
            Self::Empty => "(none)",
            Self::Some => "(hidden)",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;
    use prost_types::FileDescriptorSet;
    use prost_types::field_descriptor_proto::Type;

    const SECRET: &str = "pa55word";

    #[test]
    fn no_secret_is_shown_and_the_rest_is() {
        let secret = || SECRET.to_owned();
        let name = || "ada".to_owned();
        let user =
            authpb::User { name: name().into(), password: secret().into(), ..Default::default() };
        let login = pb::AuthenticateRequest { name: name(), password: secret() };
        let internal = pb::InternalAuthenticateRequest {
            name: name(),
            password: secret(),
            simple_token: secret(),
        };
        let add = pb::AuthUserAddRequest {
            name: name(),
            password: secret(),
            hashed_password: secret(),
            ..Default::default()
        };
        let change = pb::AuthUserChangePasswordRequest {
            name: name(),
            password: secret(),
            hashed_password: secret(),
        };
        let entry = pb::InternalRaftRequest {
            authenticate: Some(internal.clone()),
            auth_user_add: Some(add.clone()),
            auth_user_change_password: Some(change.clone()),
            ..Default::default()
        };
        let shown: [&dyn Debug; 6] = [&user, &login, &internal, &add, &change, &entry];
        for shown in shown.map(|message| format!("{message:?} {message:#?}")) {
            assert!(!shown.contains(SECRET), "{shown}");
            assert!(shown.contains("ada") && shown.contains("(hidden)"), "{shown}");
        }
        let answer = pb::AuthenticateResponse { header: None, token: secret() };
        assert_eq!(format!("{answer:?}"), "AuthenticateResponse { header: None, token: (hidden) }");
        let none = pb::AuthenticateRequest { name: name(), ..Default::default() };
        assert_eq!(format!("{none:?}"), "AuthenticateRequest { name: \"ada\", password: (none) }");
    }
    /// A new message with a secret must be added here together with its `Debug` implementation.
    #[test]
    fn every_message_with_a_secret_is_among_them() {
        let all = FileDescriptorSet::decode(crate::FILE_DESCRIPTOR_SET).unwrap();
        let mut found: Vec<String> = Vec::new();
        for file in &all.file {
            for message in &file.message_type {
                let secret = message.field.iter().any(|field| {
                    let text = matches!(field.r#type(), Type::String | Type::Bytes);
                    text && ["password", "token"].iter().any(|part| field.name().contains(part))
                });
                if secret {
                    found.push(format!("{}.{}", file.package(), message.name()));
                }
            }
        }
        found.sort();
        assert_eq!(
            found,
            [
                "authpb.User",
                "etcdserverpb.AuthUserAddRequest",
                "etcdserverpb.AuthUserChangePasswordRequest",
                "etcdserverpb.AuthenticateRequest",
                "etcdserverpb.AuthenticateResponse",
                "etcdserverpb.InternalAuthenticateRequest",
            ]
        );
    }
}
