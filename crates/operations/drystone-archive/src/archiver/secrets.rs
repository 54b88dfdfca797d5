//! Keeps login tokens out of the archive. A token stays valid for as long as its client uses it, so anyone who can
//! read the backup could otherwise act as that client.

use drystone_api::etcdserverpb::InternalAuthenticateRequest;
use drystone_common::field::{self, Value};
use drystone_machine::seal;
use drystone_types::{Entry, EntryKind};
use prost::Message as _;

/// `InternalRaftRequest.authenticate`.
const LOGIN: u32 = 1012;

/// Removes the token from a login. Tokens are not part of the store, so the entry restores the same state.
pub(super) fn without_token(entry: &Entry) -> Entry {
    let mut rest = &entry.data[..];
    while entry.kind == EntryKind::Normal && !rest.is_empty() {
        let before = &entry.data[..entry.data.len() - rest.len()];
        let Ok((number, value)) = field::take(&mut rest) else { break };
        let (true, Value::Bytes(login)) = (number == u64::from(LOGIN), value) else { continue };

        let name = InternalAuthenticateRequest::decode(login).unwrap_or_default().name;
        let login = InternalAuthenticateRequest { name, ..Default::default() };
        let mut data = before.to_vec();
        prost::encoding::message::encode(LOGIN, &login, &mut data);
        data.extend_from_slice(rest);
        if seal::is_broken(&data) {
            seal::finish(&mut data);
        }
        return Entry { data: data.into(), ..entry.clone() };
    }
    entry.clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{InternalRaftRequest, PutRequest};
    use drystone_machine::{Author, decode_request, header};

    #[test]
    fn a_login_loses_its_token_and_nothing_else() {
        let login = |token: &str, is_sealed| {
            let name = "ada".to_owned();
            let login = InternalAuthenticateRequest {
                name,
                simple_token: token.into(),
                ..Default::default()
            };
            let request = InternalRaftRequest {
                header: Some(header(7, None)),
                authenticate: Some(login),
                ..Default::default()
            };
            let mut data = request.encode_to_vec();
            Author { time_ms: 1, ..Author::default() }.append_to(&mut data);
            if is_sealed {
                seal::finish(&mut data);
            }
            Entry { data: data.into(), ..Entry::default() }
        };
        for is_sealed in [false, true] {
            for token in ["secret", ""] {
                assert_eq!(without_token(&login(token, is_sealed)), login("", is_sealed));
            }
        }

        let put = PutRequest { value: login("secret", true).data, ..PutRequest::default() };
        let put = InternalRaftRequest { put: Some(put), ..Default::default() };
        let entry = Entry { data: put.encode_to_vec().into(), ..Entry::default() };
        assert_eq!(decode_request(&without_token(&entry).data).unwrap(), put);
    }
}
