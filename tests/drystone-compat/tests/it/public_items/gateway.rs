//! Names and signatures of `drystone-gateway`.

use drystone_client::Transport;
use drystone_gateway::{
    ANSWER_BYTES_MAX, BODY_GROWTH, Binding, Config, Gateway, JSON_DEPTH_MAX, bindings,
};
use http::Request;
use std::fmt::Debug;
use tonic::body::Body;
use tower_service::Service;

const _: usize = BODY_GROWTH;
const _: usize = ANSWER_BYTES_MAX;

implements! { Binding: Clone + Debug + Send + Sync }
fields! { Binding {
    path: &'static str,
    method: &'static str,
    requests_stream: bool,
    answers_stream: bool,
} }

const _: fn() -> &'static [Binding] = bindings;
const _: usize = JSON_DEPTH_MAX;

implements! { Config: Clone + Copy + Debug + Send + Sync }
fields! { Config { message_bytes_max: usize } }

implements! { Gateway<Transport>: Clone + Debug + Service<Request<Body>> + Send + Sync }
const _: fn(Transport, Config) -> Gateway<Transport> = Gateway::<Transport>::new;
