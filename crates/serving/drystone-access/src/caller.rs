//! The credentials that a call comes with.

use drystone_limits::connection::ConnectionInfo;
use drystone_limits::fair::ClientId;
use drystone_limits::memory::Reservation;
use drystone_limits::read_batch::ReadBatch;
use drystone_observability::calls::Record;
use drystone_peer::ForwardedClient;
use std::fmt;
use std::sync::Arc;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request};

/// Prefix of a token in HTTP's `Authorization` header.
const BEARER: &str = "Bearer ";

/// Header that the JSON gateway sets on its calls. Their connection's certificate does not identify
/// the caller.
const OF_GATEWAY: &str = "grpcgateway-accept";

/// The credentials of a call.
#[derive(Clone, Default)]
pub struct Caller {
    pub(crate) token: Option<Arc<str>>,
    /// The common name of the connection's certificate, if such names are users. Empty for a
    /// certificate without one.
    pub(crate) common_name: Option<Arc<str>>,
    /// The call's record for logs and traces.
    pub(crate) record: Option<Arc<Record>>,
    /// The calls that arrived together with this one.
    reads: Option<Arc<ReadBatch>>,
    /// The client of its connection.
    pub(crate) client: ClientId,
    memory: Option<Arc<Reservation>>,
}

/// Does not print the token.
impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller")
            .field("has_token", &self.token.is_some())
            .field("common_name", &self.common_name)
            .finish()
    }
}

impl Caller {
    /// Reads the first value of `token`, or else of `authorization`. A value that is not text is an
    /// invalid token. Without a token the common name of the connection's certificate counts,
    /// unless the call comes through the gateway.
    pub fn of(metadata: &MetadataMap, extensions: &Extensions) -> Self {
        let value = metadata.get("token").or_else(|| metadata.get("authorization"));
        let token = value.map(|value| strip(value.to_str().unwrap_or_default()));
        let connection = extensions.get::<ConnectionInfo>();
        let common_name = connection.and_then(|known| known.peer.common_name.clone());
        let by_gateway = metadata.contains_key(OF_GATEWAY);
        let is_ignored = |name: &&Arc<str>| by_gateway && token.is_none() && !name.is_empty();
        if let Some(common_name) = common_name.as_ref().filter(is_ignored) {
            tracing::warn!(
                "common-name" = %common_name,
                "ignoring common name in gRPC-gateway proxy request"
            );
        }
        Self {
            token,
            common_name: if by_gateway { None } else { common_name },
            record: extensions.get::<Arc<Record>>().cloned(),
            reads: None,
            client: connection.map(|known| known.client).unwrap_or_default(),
            memory: extensions.get::<Arc<Reservation>>().cloned(),
        }
    }

    /// The same credentials for another call.
    pub fn for_call(
        &self,
        record: Arc<Record>,
        reads: Arc<ReadBatch>,
        memory: Arc<Reservation>,
    ) -> Self {
        Self { record: Some(record), reads: Some(reads), memory: Some(memory), ..self.clone() }
    }

    /// The client as far as it is known before authentication.
    pub fn client(&self) -> ClientId {
        self.client
    }

    /// The call's memory, if it came from a client.
    pub fn memory(&self) -> Option<&Arc<Reservation>> {
        self.memory.as_ref()
    }

    /// The batch in which the linearizable reads of this call are confirmed, if any.
    pub fn reads(&self) -> Option<&ReadBatch> {
        self.reads.as_deref()
    }

    /// The original caller of a request that another member forwarded.
    pub fn passed_on(passed_on: ForwardedClient) -> Self {
        let ForwardedClient { token, common_name, .. } = passed_on;
        let common_name = common_name.map(Into::into);
        Self { token: token.as_deref().map(strip), common_name, ..Self::default() }
    }

    /// The auth token that the client has sent, if any.
    pub fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// The call's record, if it came from a client.
    pub fn record(&self) -> Option<&Arc<Record>> {
        self.record.as_ref()
    }

    /// The credentials for a forwarded request. With a token the common name is ignored, so it is
    /// not sent.
    pub fn to_pass_on(&self) -> ForwardedClient {
        let owned = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
        let token = owned(&self.token);
        let common_name = if token.is_some() { None } else { owned(&self.common_name) };
        let origin = self.record().map(|record| record.origin.clone());
        ForwardedClient { token, common_name, origin }
    }
}

/// Splits a request into its caller and its message.
pub fn split<T>(request: Request<T>) -> (Caller, T) {
    (Caller::of(request.metadata(), request.extensions()), request.into_inner())
}

fn strip(token: &str) -> Arc<str> {
    token.strip_prefix(BEARER).unwrap_or(token).into()
}
