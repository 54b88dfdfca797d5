//! Connections to each member, for what only that member knows.

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::text::escape;
use drystone_api::etcdserverpb::{MemberListResponse, StatusRequest, StatusResponse};
use drystone_client::raw::Transport;
use drystone_client::{Client, Code, Error as CallError, ErrorKind};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a member may take to connect and to report its status.
const STATUS_MAX: Duration = Duration::from_millis(1_500);

/// A member of a cluster.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its name with escapes, or its id if it has never started.
    pub name: String,
    /// Whether it has no vote.
    pub is_learner: bool,
    /// Its answer.
    pub reached: std::result::Result<Reached, CallError>,
}

/// A member that answers.
#[derive(Clone, Debug)]
pub struct Reached {
    /// A client of this member alone.
    pub client: Client,
    /// Its status.
    pub status: StatusResponse,
}

impl Cluster {
    /// Asks each member for its status, at the client's endpoints or else at its client URLs. This needs
    /// no quorum.
    ///
    /// # Errors
    /// If no member lists the others.
    pub async fn members(&self) -> Result<Vec<Member>> {
        let list = self.members_unless_proxy("does not expose individual members").await?;
        Ok(self.reach_listed(&list, STATUS_MAX).await)
    }

    pub(crate) async fn reach_listed(
        &self,
        list: &MemberListResponse,
        patience: Duration,
    ) -> Vec<Member> {
        let cluster = list.header.unwrap_or_default().cluster_id;
        let given = self.client.config().endpoints.iter().map(|it| it.as_str().to_owned());
        let mut answers = self.ask(given.collect(), patience).await;
        let find = |answers: &Answers, id| {
            let is_it = |it: &&Reached| {
                it.status.header.is_some_and(|it| (it.cluster_id, it.member_id) == (cluster, id))
            };
            answers.values().flatten().find(is_it).cloned()
        };
        let missing = list.members.iter().filter(|member| find(&answers, member.id).is_none());
        let urls = missing
            .flat_map(|member| &member.client_ur_ls)
            .filter(|url| answer_of(&answers, url).is_none());
        let urls = urls.cloned().collect();
        answers.extend(self.ask(urls, patience).await);
        *self.connected.lock() = answers
            .iter()
            .filter_map(|(url, it)| Some((url.clone(), it.as_ref().ok()?.client.clone())))
            .collect();
        let mut members = Vec::new();
        for member in &list.members {
            let error =
                member.client_urls().iter().find_map(|url| answer_of(&answers, url)?.clone().err());
            let message = "the member is not reachable at any endpoint or client URL".to_owned();
            let name = if member.name.is_empty() {
                format!("{:x}", member.id)
            } else {
                escape(member.name.as_bytes())
            };
            let reached =
                find(&answers, member.id).ok_or(error.unwrap_or(CallError::unreachable(message)));
            members.push(Member { id: member.id, name, is_learner: member.is_learner, reached });
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members
    }

    async fn ask(&self, endpoints: Vec<String>, patience: Duration) -> Answers {
        let ask = |endpoint: String| async move {
            let answer =
                tokio::time::timeout(STATUS_MAX.max(patience), self.reach(&endpoint)).await;
            (endpoint, answer.unwrap_or(Err(CallError::Deadline)))
        };
        join_all(endpoints.into_iter().map(ask)).await.into_iter().collect()
    }

    async fn reach(&self, endpoint: &str) -> std::result::Result<Reached, CallError> {
        let known = self.connected.lock().get(endpoint).cloned();
        let client = known.map_or_else(|| self.client.member(endpoint), Ok)?;
        // A call would try to connect until its deadline.
        client.transport().connect().await?;
        Ok(Reached { status: client.status(StatusRequest {}).await?, client })
    }
}

/// The answers of members.
pub(crate) struct Answered<R> {
    /// By the names of the members; at least one.
    pub(crate) answers: Vec<(String, R)>,
    /// Why the others are missing.
    pub(crate) missing: Vec<String>,
}

/// Calls one of Drystone's own services on each member.
pub(crate) async fn ask_each<Q, R, A>(
    members: &[Member],
    request: Q,
    attempt: impl Fn(Transport, tonic::Request<Q>) -> A,
) -> Result<Answered<R>>
where
    Q: prost::Message + Clone,
    A: Future<Output = std::result::Result<tonic::Response<R>, tonic::Status>>,
{
    let attempt = &attempt;
    let request = &request;
    let ask = |Member { name, reached, .. }| async move {
        (name, async { reached?.client.read_with("inspect", request.clone(), attempt).await }.await)
    };
    let mut answers = Vec::new();
    let mut missing = Vec::new();
    for (name, answer) in join_all(members.iter().cloned().map(ask)).await {
        match answer {
            Ok(response) => answers.push((name, response)),
            Err(error) if error.code() == Code::Unimplemented => missing.push(format!(
                "member {name} runs etcd or an older Drystone version, which does not record this data"
            )),
            Err(error) if error.kind() == ErrorKind::Denied => return Err(Error::NeedsRoot),
            Err(error) => missing.push(format!("member {name} is not responding ({error})")),
        }
    }
    if answers.is_empty() {
        return Err(Error::Unreadable(missing.join("; ")));
    }
    Ok(Answered { answers, missing })
}

/// Endpoints are often given without a scheme.
fn answer_of<'a>(
    answers: &'a Answers,
    url: &str,
) -> Option<&'a std::result::Result<Reached, CallError>> {
    answers.get(url).or_else(|| answers.get(url.split_once("://")?.1))
}

/// By endpoint.
type Answers = BTreeMap<String, std::result::Result<Reached, CallError>>;
