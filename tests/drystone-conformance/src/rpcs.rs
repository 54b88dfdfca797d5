//! Every call of etcd's API, and whether a server has it: found out by calling.

use drystone_api::methods::Method;
use drystone_client::Client;
use std::time::Duration;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Request};
use tonic_prost::ProstCodec;

/// How long a missing call may take to answer that it does not exist.
const ANSWER: Duration = Duration::from_secs(1);

/// Whether a server has a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It answered, refused the empty request, or waits for more of it.
    There,
    /// It answered `UNIMPLEMENTED`.
    Absent,
    /// The call failed without an answer.
    Silent,
}

/// `package.Service/Method` of each of etcd's methods.
pub fn names() -> Vec<String> {
    let is_own = |it: &Method| {
        ["activitypb.", "drystonepb.", "transferpb.", "adminpb."]
            .iter()
            .any(|own| it.service().starts_with(own))
    };
    let mut methods = Vec::from_iter(Method::ALL.iter().filter(|method| !is_own(method)));
    // Adding a member could cost the cluster its quorum, so that call is last.
    methods.sort_by_key(|method| method.name() == "MemberAdd");
    methods.iter().map(|method| method.path()[1..].to_owned()).collect()
}

/// Makes every call with an empty request, on a member that may be thrown away afterwards.
pub async fn presence(client: &Client) -> Vec<(String, Presence)> {
    let mut found = Vec::new();
    for name in names() {
        let presence = call(client, &name).await;
        found.push((name, presence));
    }
    found
}

async fn call(client: &Client, name: &str) -> Presence {
    let Ok(path) = PathAndQuery::try_from(format!("/{name}")) else { return Presence::Silent };
    let call = async {
        let mut grpc = tonic::client::Grpc::new(client.transport());
        // The request is empty, and the answer is not checked.
        let codec = ProstCodec::<(), ()>::default();
        let mut answers = match grpc.server_streaming(Request::new(()), path, codec).await {
            Ok(answers) => answers.into_inner(),
            Err(status) => return status.code(),
        };
        match answers.message().await {
            Ok(_) => Code::Ok,
            Err(status) => status.code(),
        }
    };
    match tokio::time::timeout(ANSWER, call).await {
        Ok(Code::Unimplemented) => Presence::Absent,
        Ok(Code::Unavailable) => Presence::Silent,
        Ok(_) | Err(_) => Presence::There,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_of_the_api_is_named_once() {
        let mut names = names();
        assert_eq!(names.len(), 52);
        names.sort();
        names.dedup();
        assert_eq!(names.len(), 52);
    }
}
