//! Single requests to members by URL, without a transport: for bootstrap and for forwarding lease
//! calls.

mod batches;
mod leases;
mod pool;

use crate::call::{Connection, Limits, empty, full};
use crate::digest::{DigestAnswer, DigestRequest, to_json};
use crate::info::{
    common_name_to_json, hash_kv_from_json, hash_kv_request_to_json, members_from_json,
    replacement_to_json,
};
use crate::peer::NEXT_URL_DELAY;
use crate::{
    ApiVersion, CallError, ClusterInfo, CommitProof, Dial, ForwardedClient, HashKv, HashKvRefused,
    MemberInfo, PeerUrl, PromoteRefused, ReplaceRefused, Replacement, VersionInfo, headers,
};
use bytes::Bytes;
use drystone_go::origin;
use drystone_net::{race, timeout};
use drystone_types::{ClusterId, MemberId};
use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::response::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use hyper::body::Incoming;
use pool::Pools;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::task::TaskTracker;

/// Maximum length of a list of members.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// How long [`Fetch::working_first`] waits for any URL to respond.
const PROBE_MAX: Duration = Duration::from_secs(2);

/// Calls single members. Lease calls reuse connections, and wait for their turn if there are many;
/// each other call opens its own. Every call ends within its timeout, except [`Fetch::hash_kv`] and
/// those [with their own handshake time](Fetch::with_own_handshake_time).
#[derive(Clone)]
pub struct Fetch {
    dialer: Arc<dyn Dial>,
    timeout: Duration,
    has_own_handshake_time: bool,
    tasks: TaskTracker,
    pools: Arc<Pools>,
    /// The headers of [`Fetch::sent_by`].
    sender: HeaderMap,
}

impl std::fmt::Debug for Fetch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Fetch").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// Why a request to a member failed: the call failed, or the member refused.
#[derive(Debug, thiserror::Error)]
pub enum FetchError<R: std::error::Error + 'static> {
    /// The call failed; retry, or try another URL.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The member refused.
    #[error(transparent)]
    Refused(R),
}

/// The program that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// etcd of this version.
    Etcd(ApiVersion),
    /// Drystone.
    Drystone {
        /// Whether its cluster is open to etcd.
        is_open_to_etcd: bool,
    },
}

#[derive(Clone)]
struct OutgoingRequest {
    method: Method,
    path: String,
    headers: HeaderMap,
    body: Bytes,
}

impl OutgoingRequest {
    fn get(path: &str) -> Self {
        let path = path.to_owned();
        Self { method: Method::GET, path, headers: HeaderMap::new(), body: Bytes::new() }
    }

    fn post(path: &str, content_type: &'static str, body: Vec<u8>) -> Self {
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        Self { method: Method::POST, path: path.to_owned(), headers, body: body.into() }
    }
}

impl Fetch {
    /// Calls that end after `timeout`, including the time for connecting, but not for resolving a name.
    #[must_use]
    pub fn new(dialer: Arc<dyn Dial>, timeout: Duration) -> Self {
        Self {
            dialer,
            timeout,
            has_own_handshake_time: false,
            tasks: TaskTracker::new(),
            pools: Arc::default(),
            sender: HeaderMap::new(),
        }
    }

    /// The same, but connecting and the request each get the timeout, and the TLS handshake between them has its own.
    /// Use it where a short timeout must not mistake a slow handshake for an absent member.
    #[must_use]
    pub fn with_own_handshake_time(self) -> Self {
        Self { has_own_handshake_time: true, ..self }
    }

    /// The same for a member with this history. Members with another one give
    /// it no hashes and no digests.
    #[must_use]
    pub fn sent_by(&self, member: MemberId, history: &str) -> Self {
        let mut sender = HeaderMap::new();
        sender.insert(headers::SERVER_FROM, headers::value(&member));
        headers::add_history(&mut sender, Some(history));
        Self { sender, ..self.clone() }
    }

    /// Moves the first URL that responds to the front. Use it before trying a member's URLs in turn, so that
    /// a silent one does not take the call's whole timeout, and an expensive call is not sent twice.
    pub async fn working_first(&self, mut urls: Vec<PeerUrl>) -> Vec<PeerUrl> {
        if urls.len() < 2 {
            return urls;
        }

        let probe = |(at, url)| async move { self.get(&url, "/raft/probing").await.map(|_| at) };
        let probes = urls.clone().into_iter().enumerate().map(probe).collect();
        let probing = race(probes, NEXT_URL_DELAY);
        if let Ok(Some(Ok(at))) = tokio::time::timeout(self.timeout.min(PROBE_MAX), probing).await {
            urls[..=at].rotate_right(1);
        }
        urls
    }

    /// `GET /members`: the members of the cluster at `url`.
    ///
    /// # Errors
    /// When the call failed, or the response lacks the cluster's id or has no member.
    pub async fn members(&self, url: &PeerUrl) -> Result<ClusterInfo, CallError> {
        let (answer, body) = self.get(url, "/members").await?;
        let members = parse_members(&body)?;
        let cluster = headers::parse_member(headers::text(&answer.headers, &headers::CLUSTER_ID));
        let cluster = cluster.ok_or(CallError::Malformed("the response has no cluster ID"))?;
        if members.is_empty() {
            return Err(CallError::Malformed("the member list is empty"));
        }

        let text = |name| headers::text(&answer.headers, &name);
        Ok(ClusterInfo {
            cluster: ClusterId(cluster.0),
            members,
            token_hash: text(headers::TOKEN_HASH).parse().ok(),
            sound_member: headers::parse_member(text(headers::SOUND_MEMBER)),
        })
    }

    /// `GET /version`: the version of the member at `url`.
    ///
    /// # Errors
    /// When the call failed, or the response is no version.
    pub async fn version(&self, url: &PeerUrl) -> Result<VersionInfo, CallError> {
        let (_, body) = self.get(url, "/version").await?;
        serde_json::from_slice(&body).map_err(|_| CallError::Malformed("expected a version"))
    }

    /// `GET /version`: the highest feature level that the member at `url` supports. It is 0 for etcd
    /// and for releases that know no levels.
    ///
    /// # Errors
    /// When the call failed.
    pub async fn feature_level(&self, url: &PeerUrl) -> Result<u32, CallError> {
        let (answer, _) = self.get(url, "/version").await?;
        Ok(headers::text(&answer.headers, &headers::FEATURE_LEVEL).parse().unwrap_or(0))
    }

    /// `GET /raft/probing`, and `/version` of an etcd: what runs at `url`.
    ///
    /// # Errors
    /// When a call failed.
    pub async fn program(&self, url: &PeerUrl) -> Result<Program, CallError> {
        let (answer, _) = self.get(url, "/raft/probing").await?;
        if headers::native_snapshot(&answer.headers) {
            let is_open_to_etcd = headers::text(&answer.headers, &headers::OPEN_TO_ETCD) == "true";
            return Ok(Program::Drystone { is_open_to_etcd });
        }
        let version = self.version(url).await?.server.parse();
        version.map(Program::Etcd).map_err(|_| CallError::Malformed("expected a version"))
    }

    /// The members that `member` can call. `None` from etcd, which does not report them.
    ///
    /// # Errors
    /// When the call failed, or a different member responds at `url`.
    pub async fn reachable_from(
        &self,
        member: MemberId,
        url: &PeerUrl,
    ) -> Result<Option<Vec<MemberId>>, CallError> {
        let (answer, _) = self.get(url, "/raft/probing").await?;

        let ids = headers::text(&answer.headers, &headers::REACHABLE).split(',');
        let mut ids = ids.filter_map(headers::parse_member);
        match ids.next() {
            None => Ok(None),
            Some(id) if id == member => Ok(Some(ids.collect())),
            Some(_) => Err(CallError::Malformed("expected a response from the requested member")),
        }
    }

    /// Whether the member at `url` confirms that it has removed `member`.
    pub async fn has_removed(&self, url: &PeerUrl, member: MemberId) -> bool {
        let mut request = OutgoingRequest::get("/members");
        request.headers.insert(headers::SERVER_FROM, headers::value(&member));
        let response = self.send(url, request).await;
        response.is_ok_and(|(head, _)| head.headers.contains_key(headers::SENDER_REMOVED))
    }

    /// Tells a new member at `url` that `cluster` is running, and where. Other processes ignore that.
    pub async fn announce(&self, url: &PeerUrl, cluster: ClusterId, own_urls: &[PeerUrl]) {
        let own_urls = Vec::from_iter(own_urls.iter().map(ToString::to_string));
        let mut request = OutgoingRequest::get("/version");
        request.headers.insert(headers::CLUSTER_ID, headers::value(&cluster));
        request.headers.insert(headers::PEER_URLS, headers::value(&own_urls.join(",")));
        let _ = self.send(url, request).await;
    }

    /// `GET /downgrade/enabled`: whether a downgrade is in progress.
    ///
    /// # Errors
    /// When the call failed, or the response is neither `true` nor `false`.
    pub async fn downgrade_enabled(&self, url: &PeerUrl) -> Result<bool, CallError> {
        let (_, body) = self.get(url, "/downgrade/enabled").await?;
        let text = std::str::from_utf8(&body).unwrap_or_default().trim();
        text.parse().map_err(|_| CallError::Malformed("expected true or false"))
    }

    /// `GET /members/hashkv`: the hash of the member's keys at a revision, 0 for its newest. The
    /// member reads its whole store, which may take longer than other calls: the timeout only
    /// applies while it sends nothing.
    ///
    /// # Errors
    /// When the call failed, or the member does not have the revision.
    pub async fn hash_kv(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
        revision: i64,
    ) -> Result<HashKv, FetchError<HashKvRefused>> {
        let mut outgoing = OutgoingRequest::get("/members/hashkv");
        outgoing.headers = self.sender.clone();
        outgoing.headers.insert(headers::CLUSTER_ID, headers::value(&cluster));
        outgoing.body = hash_kv_request_to_json(revision).into();
        let (answer, body) = self.send_without_timeout(url, outgoing).await?;
        if answer.status == StatusCode::BAD_REQUEST {
            let text = String::from_utf8_lossy(&body);
            let known = [HashKvRefused::Compacted, HashKvRefused::Future];
            let refusal = known.into_iter().find(|known| text.contains(&known.to_string()));
            return Err(FetchError::Refused(
                refusal.unwrap_or_else(|| HashKvRefused::Other(text.trim_end().to_owned())),
            ));
        }
        if answer.status == StatusCode::PRECONDITION_FAILED {
            return Err(CallError::ClusterMismatch.into());
        }
        let body = accept(&answer, &body)?;
        Ok(hash_kv_from_json(&body).map_err(|_| CallError::Malformed("expected a hash"))?)
    }

    /// `GET /drystone/digest`: the marks that the member has for `revisions`, 256 at most, and its position.
    ///
    /// # Errors
    /// When the call failed, or the member is no Drystone.
    pub async fn digests(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
        revisions: &[i64],
    ) -> Result<DigestAnswer, CallError> {
        let mut outgoing = OutgoingRequest::get("/drystone/digest");
        outgoing.headers = self.sender.clone();
        outgoing.headers.insert(headers::CLUSTER_ID, headers::value(&cluster));
        outgoing.body = to_json(&DigestRequest { revisions: revisions.to_vec() }).into();
        let pool = self.pools.of(url);
        let (connection, answer, body) =
            self.in_time(self.send_repeatable(&pool, &outgoing)).await?;
        pool.put(connection);
        serde_json::from_slice(&accept(&answer, &body)?)
            .map_err(|_| CallError::Malformed("expected a list of digests"))
    }

    /// `POST /drystone/commit`: makes the member at `url` commit an entry.
    ///
    /// # Errors
    /// When the call failed, or the member could not do it.
    pub async fn prove_commit(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
    ) -> Result<CommitProof, CallError> {
        let mut outgoing =
            OutgoingRequest::post("/drystone/commit", "application/json", Vec::new());
        outgoing.headers.insert(headers::CLUSTER_ID, headers::value(&cluster));
        let (answer, body) = self.send(url, outgoing).await?;
        serde_json::from_slice(&accept(&answer, &body)?)
            .map_err(|_| CallError::Malformed("expected a commit proof"))
    }

    /// `GET /drystone/report`: an encoded `adminpb.Report`. `None` from etcd.
    pub async fn report(&self, url: &PeerUrl) -> Result<Option<Bytes>, CallError> {
        let (answer, body) = self.send(url, OutgoingRequest::get("/drystone/report")).await?;
        (answer.status != StatusCode::NOT_FOUND).then(|| accept(&answer, &body)).transpose()
    }

    /// `POST /drystone/recovery`: the survivor that may recover the cluster. `None` from a member that does not know the request.
    pub async fn promise_recovery(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
        candidate: MemberId,
    ) -> Result<Option<MemberId>, CallError> {
        let body = candidate.to_string().into_bytes();
        let mut outgoing = OutgoingRequest::post("/drystone/recovery", "text/plain", body);
        outgoing.headers.insert(headers::CLUSTER_ID, headers::value(&cluster));
        let (answer, body) = self.send(url, outgoing).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }

        let holder =
            headers::parse_member(String::from_utf8_lossy(&accept(&answer, &body)?).trim());
        holder.map(Some).ok_or(CallError::Malformed("expected a member ID"))
    }

    /// The same with another timeout, and connections of its own.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { sender: self.sender.clone(), ..Self::new(self.dialer.clone(), timeout) }
    }

    /// `POST /members/promote/<id>`: makes the leader promote a learner, on behalf of a client.
    ///
    /// # Errors
    /// When the call failed, or the leader refused.
    pub async fn promote_member(
        &self,
        url: &PeerUrl,
        id: MemberId,
        caller: &ForwardedClient,
    ) -> Result<Vec<MemberInfo>, FetchError<PromoteRefused>> {
        let path = format!("/members/promote/{}", id.0);
        let body = caller.common_name.as_deref().map(common_name_to_json).unwrap_or_default();
        let mut outgoing = OutgoingRequest::post(&path, "application/json", body.into());
        if let Some(token) = caller.token.as_deref() {
            let mut token = HeaderValue::from_str(token)
                .map_err(|_| CallError::Malformed("the token is not a valid HTTP header value"))?;
            token.set_sensitive(true);
            outgoing.headers.insert(AUTHORIZATION, token);
        }
        if let Some(origin) = &caller.origin {
            outgoing.headers.insert(origin::HEADER, origin.to_header());
        }

        let (answer, body) = self.send(url, outgoing).await?;
        let text = String::from_utf8_lossy(&body);
        let known = [PromoteRefused::NotLearner, PromoteRefused::NotReady];
        match answer.status {
            StatusCode::NOT_FOUND => Err(FetchError::Refused(PromoteRefused::NotFound)),
            StatusCode::PRECONDITION_FAILED => Err(FetchError::Refused(
                known
                    .into_iter()
                    .find(|known| text.contains(&known.to_string()))
                    .unwrap_or_else(|| PromoteRefused::Other(text.trim_end().to_owned())),
            )),
            _ => Ok(parse_members(&accept(&answer, &body)?)?),
        }
    }

    /// `POST /drystone/members/replace`: makes the leader replace a member that lost its data by a
    /// new learner. May be repeated.
    ///
    /// # Errors
    /// When the call failed, or the member refused.
    pub async fn replace_member(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
        replacement: &Replacement,
    ) -> Result<Vec<MemberInfo>, FetchError<ReplaceRefused>> {
        let body = replacement_to_json(replacement).into();
        let outgoing = OutgoingRequest::post("/drystone/members/replace", "application/json", body);
        self.send_to_own_cluster(url, cluster, outgoing).await
    }

    /// `POST /drystone/members/promote/<id>`: makes the leader promote the learner that replaced a
    /// member.
    ///
    /// # Errors
    /// When the call failed, or the member refused, also because the learner has not caught up.
    pub async fn promote_replacement(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
        id: MemberId,
    ) -> Result<Vec<MemberInfo>, FetchError<ReplaceRefused>> {
        let path = format!("/drystone/members/promote/{id}");
        let outgoing = OutgoingRequest::post(&path, "application/json", Vec::new());
        self.send_to_own_cluster(url, cluster, outgoing).await
    }

    async fn send_to_own_cluster(
        &self,
        url: &PeerUrl,
        cluster: ClusterId,
        mut outgoing: OutgoingRequest,
    ) -> Result<Vec<MemberInfo>, FetchError<ReplaceRefused>> {
        outgoing.headers.insert(headers::CLUSTER_ID, headers::value(&cluster));
        let (answer, body) = self.send(url, outgoing).await?;
        let text = || String::from_utf8_lossy(&body[..body.len().min(1024)]).trim_end().to_owned();
        let refused = match answer.status {
            StatusCode::MISDIRECTED_REQUEST => ReplaceRefused::NotLeader,
            StatusCode::SERVICE_UNAVAILABLE => ReplaceRefused::Later(text()),
            StatusCode::CONFLICT => ReplaceRefused::Never(text()),
            StatusCode::PRECONDITION_FAILED => return Err(CallError::ClusterMismatch.into()),
            _ => return Ok(parse_members(&accept(&answer, &body)?)?),
        };
        Err(FetchError::Refused(refused))
    }

    async fn send(
        &self,
        url: &PeerUrl,
        outgoing: OutgoingRequest,
    ) -> Result<(Parts, Bytes), CallError> {
        if self.has_own_handshake_time {
            return self.send_in_steps(url, outgoing).await;
        }
        self.in_time(self.send_without_timeout(url, outgoing)).await
    }

    /// A `GET` request that must succeed.
    async fn get(&self, url: &PeerUrl, path: &str) -> Result<(Parts, Bytes), CallError> {
        let (head, body) = self.send(url, OutgoingRequest::get(path)).await?;
        accept(&head, &body).map(|body| (head, body))
    }

    async fn in_time<T, E: From<CallError>>(
        &self,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let after = self.timeout;
        timeout(after, call).await.map_err(|_| CallError::ReadTimeout { after })?
    }

    /// Waits as long as the member keeps sending. Boxed, so that it is compiled once and not for each caller.
    #[inline(never)]
    fn send_without_timeout<'a>(
        &'a self,
        url: &'a PeerUrl,
        outgoing: OutgoingRequest,
    ) -> BoxFuture<'a, Result<(Parts, Bytes), CallError>> {
        Box::pin(async move { exchange(&mut self.connect(url).await?, outgoing).await })
    }

    /// Times only the request, because connecting has its own limits. Boxed for the same reason.
    #[inline(never)]
    fn send_in_steps<'a>(
        &'a self,
        url: &'a PeerUrl,
        outgoing: OutgoingRequest,
    ) -> BoxFuture<'a, Result<(Parts, Bytes), CallError>> {
        Box::pin(async move {
            let mut connection = self.connect(url).await?;
            self.in_time(exchange(&mut connection, outgoing)).await
        })
    }

    async fn connect(&self, url: &PeerUrl) -> Result<Connection, CallError> {
        let after = self.timeout;
        let limits = Limits { dial: after, read: after, write: after };
        Connection::open(&*self.dialer, url, limits, &self.tasks).await
    }
}

/// Sends a request and reads its whole response.
async fn exchange(
    connection: &mut Connection,
    outgoing: OutgoingRequest,
) -> Result<(Parts, Bytes), CallError> {
    let OutgoingRequest { method, path, mut headers, body } = outgoing;
    crate::checksum::add(&mut headers, &body);
    let bytes = body.len();
    let body = if body.is_empty() { empty() } else { full(body) };
    let answer: Response<Incoming> = connection.send(method, &path, headers, body, bytes).await?;
    let (head, body) = answer.into_parts();
    let answer = Response::from_parts(head.clone(), body);
    Ok((head, connection.body(answer, ANSWER_BYTES_MAX).await?))
}

/// The body of a successful response.
fn accept(head: &Parts, body: &Bytes) -> Result<Bytes, CallError> {
    if head.status == StatusCode::OK {
        return Ok(body.clone());
    }
    if head.headers.contains_key(headers::NEW_MEMBER) {
        return Err(CallError::NewMember);
    }
    let text = String::from_utf8_lossy(&body[..body.len().min(1024)]).trim_end().to_owned();
    Err(CallError::Status { status: head.status.as_u16(), text })
}

fn parse_members(body: &[u8]) -> Result<Vec<MemberInfo>, CallError> {
    members_from_json(body).map_err(|_| CallError::Malformed("expected a list of members"))
}
