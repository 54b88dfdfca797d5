//! Who proposed an entry, from where and when (`docs/internals/formats/feature-levels.md`).
//!
//! It is one more field behind the request or the change of membership. Nothing that is applied depends on
//! it, and etcd skips it.

use drystone_common::field::{self, Value};
use drystone_common::varint;
use std::net::{IpAddr, SocketAddr};

/// Fields of `InternalRaftRequest`, and of its header.
const AUTHOR: u64 = 60_010;
const HEADER: u64 = 100;
const USER: u64 = 2;
const AUTH_REVISION: u64 = 3;
/// Fields of the author.
const TIME: u64 = 1;
const ADDRESS: u64 = 2;
const NAME: u64 = 3;
const KIND: u64 = 4;
const PROXY: u64 = 5;
const COUNT: u64 = 6;
/// A longer name is cut, so that a failed login cannot make a large entry.
const NAME_BYTES_MAX: usize = 256;

/// On whose behalf an entry was proposed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AuthorKind {
    /// A client's, or that is unknown.
    #[default]
    Client = 0,
    /// The member's own.
    Member = 1,
    /// It records a login.
    Login = 2,
    /// It records a login with a wrong name or password.
    FailedLogin = 3,
}

/// Who proposed an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Author<'a> {
    /// In milliseconds since 1970, by the clock of the member that proposed it; 0 if unknown.
    pub time_ms: u64,
    /// The client's address.
    pub address: Option<SocketAddr>,
    /// The address of the gRPC proxy that has reported the client.
    pub proxy: Option<SocketAddr>,
    /// The user, or else the name in the client's certificate. An entry need not repeat the user of its header.
    pub name: &'a [u8],
    /// On whose behalf.
    pub kind: AuthorKind,
    /// How many failed logins the entry stands for; 0 if it does not count them.
    pub count: u64,
}

impl<'a> Author<'a> {
    /// More than [`Author::append_to`] adds without the name.
    pub const OTHER_BYTES_MAX: usize = 68;

    /// Adds the field to an encoded request or change of membership.
    pub fn append_to(&self, data: &mut Vec<u8>) {
        let [address, proxy] = &mut [[0; 18]; 2];
        let address = self.address.map_or(&[][..], |it| encode_address(it, address));
        let proxy = self.proxy.map_or(&[][..], |it| encode_address(it, proxy));
        let name = &self.name[..self.name.len().min(NAME_BYTES_MAX)];

        let numbers = [(TIME, self.time_ms), (KIND, self.kind as u64), (COUNT, self.count)];
        let numbers = numbers.iter().filter(|(_, number)| *number != 0);
        let texts = [(ADDRESS, address), (NAME, name), (PROXY, proxy)];
        let texts = texts.iter().filter(|(_, text)| !text.is_empty());
        let number_bytes: usize = numbers.clone().map(|(_, it)| 1 + varint::length(*it)).sum();
        let text_bytes: usize =
            texts.clone().map(|(_, it)| 1 + varint::length(it.len() as u64) + it.len()).sum();

        varint::put(data, AUTHOR << 3 | 2);
        varint::put(data, (number_bytes + text_bytes) as u64);
        for (field, number) in numbers {
            varint::put(data, field << 3);
            varint::put(data, *number);
        }
        for (field, text) in texts {
            varint::put(data, field << 3 | 2);
            varint::put(data, text.len() as u64);
            data.extend_from_slice(text);
        }
    }

    /// Reads the data of an entry. Without the field, as from etcd, only the user of its header is known.
    #[must_use]
    pub fn of(data: &'a [u8]) -> Self {
        let mut author = Self::default();
        let mut header: &[u8] = &[];
        for field in field::iter(data).flatten() {
            match field {
                (AUTHOR, Value::Bytes(fields)) => author = Self::decode(fields),
                (HEADER, Value::Bytes(fields)) => header = fields,
                _ => {}
            }
        }
        let (mut user, mut is_server): (&[u8], _) = (&[], false);
        for field in field::iter(header).flatten() {
            match field {
                (USER, Value::Bytes(name)) => user = name,
                // See `Identity::server`.
                (AUTH_REVISION, Value::Number(revision)) => is_server = revision == u64::MAX,
                _ => {}
            }
        }
        if is_server && author.time_ms == 0 {
            author.kind = AuthorKind::Member;
        } else if !is_server && !user.is_empty() {
            author.name = user;
        }
        author
    }

    fn decode(fields: &'a [u8]) -> Self {
        let mut author = Self::default();
        for field in field::iter(fields).flatten() {
            match field {
                (TIME, Value::Number(time_ms)) => author.time_ms = time_ms,
                (COUNT, Value::Number(count)) => author.count = count,
                (ADDRESS, Value::Bytes(address)) => author.address = decode_address(address),
                (PROXY, Value::Bytes(address)) => author.proxy = decode_address(address),
                (NAME, Value::Bytes(name)) => author.name = name,
                (KIND, Value::Number(1)) => author.kind = AuthorKind::Member,
                (KIND, Value::Number(2)) => author.kind = AuthorKind::Login,
                (KIND, Value::Number(3)) => author.kind = AuthorKind::FailedLogin,
                _ => {}
            }
        }
        author
    }
}

fn encode_address(address: SocketAddr, buffer: &mut [u8; 18]) -> &[u8] {
    let ip: &[u8] = match address.ip().to_canonical() {
        IpAddr::V4(ip) => &ip.octets(),
        IpAddr::V6(ip) => &ip.octets(),
    };
    buffer[..2].copy_from_slice(&address.port().to_be_bytes());
    buffer[2..2 + ip.len()].copy_from_slice(ip);
    &buffer[..2 + ip.len()]
}

/// The port, and then 4 or 16 bytes.
fn decode_address(bytes: &[u8]) -> Option<SocketAddr> {
    let (port, ip) = bytes.split_first_chunk()?;
    let ip = match <[u8; 4]>::try_from(ip) {
        Ok(octets) => IpAddr::from(octets),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(ip).ok()?),
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*port)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Change, Identity, decode_request, header};
    use drystone_api::etcdserverpb::{AuthStatusRequest, InternalRaftRequest};
    use drystone_types::MemberId;
    use proptest::prelude::*;
    use prost::Message as _;

    fn request(who: Option<Identity>) -> InternalRaftRequest {
        let header = Some(header(7, who.as_ref()));
        InternalRaftRequest {
            header,
            auth_status: Some(AuthStatusRequest {}),
            ..Default::default()
        }
    }

    #[test]
    fn the_user_of_the_header_counts_unless_it_is_the_server() {
        let ann = Identity { user: "ann".into(), revision: 3 };
        assert_eq!(Author::of(&request(Some(ann)).encode_to_vec()).name, b"ann");
        let mut own = request(Some(Identity::server())).encode_to_vec();
        assert_eq!(Author::of(&own), Author { kind: AuthorKind::Member, ..Author::default() });
        let for_bob = Author { time_ms: 5, name: b"bob", ..Author::default() };
        for_bob.append_to(&mut own);
        assert_eq!(Author::of(&own), for_bob);
    }

    proptest! {
        #[test]
        fn it_is_read_back_and_changes_nothing_else(time_ms in 1u64.., ip: IpAddr, port: u16, name: Vec<u8>) {
            let address = Some(SocketAddr::new(ip.to_canonical(), port));
            let author = Author { time_ms, address, proxy: address, name: &name, kind: AuthorKind::FailedLogin, count: 3 };
            let mut data = request(None).encode_to_vec();
            let before = data.len();
            author.append_to(&mut data);
            prop_assert!(data.len() <= before + Author::OTHER_BYTES_MAX + name.len());
            prop_assert_eq!(Author::of(&data), author);
            prop_assert_eq!(decode_request(&data.into()), Ok(request(None)));

            let change = Change::Remove(MemberId(3));
            let mut data = change.encode(9).to_vec();
            author.append_to(&mut data);
            prop_assert_eq!(Author::of(&data), author);
            prop_assert_eq!(Change::decode(&data.into()), Ok((9, change)));
        }

        #[test]
        fn no_bytes_cause_a_panic(data: Vec<u8>) {
            prop_assert!(Author::of(&data).name.len() <= data.len());
            prop_assert!(Author::decode(&data).name.len() <= data.len());
        }
    }
}
