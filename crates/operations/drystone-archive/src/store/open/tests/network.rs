//! Connections, timeouts, proxies and authorities.

use super::*;
use drystone_tls::testing::{Authority, Order};
use drystone_tls::{Acceptor, Settings};
use futures::TryFutureExt;
use std::time::Duration;

/// Reaches the mock on this machine, but is no loopback address, for which proxies are not used.
const ANY: &str = "0.0.0.0";

#[tokio::test]
async fn a_connection_is_used_again_and_replaced_when_it_ends() {
    let fixture = Fixture::of(Mock::start(|request| match &*request.line {
        "PUT /bucket/last" => Answer::Last,
        _ => Answer::ok(""),
    }));
    let store = fixture.open(S3).unwrap();
    for name in ["a", "b", "c", "d", "e", "f", "last", "g", "h", "i"] {
        store.put(&name.into(), "data".into()).await.unwrap();
    }
    let requests = fixture.mock.requests();
    assert_eq!(requests.len(), 10);
    // A request may come before the last one's connection is back in the pool.
    assert!(requests.iter().all(|request| request.connection < 5), "{requests:?}");
}

#[tokio::test]
async fn an_answer_that_stalls_is_given_up() {
    let mut fixture = Fixture::of(Mock::start(|_| Answer::Stalled));
    let store = fixture.set("AWS_READ_TIMEOUT", "200ms").open(S3).unwrap();
    let error = store.list_with_delimiter(None).await.unwrap_err();
    assert_has(error, "no data was sent or received for 200ms");
}

#[tokio::test]
async fn an_upload_that_stalls_is_repeated() {
    let mut fixture = Fixture::of(Mock::start(|request| match request.connection {
        0 => Answer::Deaf,
        _ => Answer::ok(""),
    }));
    fixture.set("AWS_READ_TIMEOUT", "500ms").set("AWS_UNSIGNED_PAYLOAD", "true");
    // More than the buffers of both sockets take.
    let bytes = 16 << 20;
    fixture.open(S3).unwrap().put(&"a".into(), vec![b'x'; bytes].into()).await.unwrap();
    assert_eq!(fixture.mock.requests().pop().unwrap().body.len(), bytes);
}

#[tokio::test]
async fn a_slow_answer_may_take_longer_than_the_timeout() {
    let body = "<ListBucketResult></ListBucketResult>";
    let pause = Duration::from_millis(40);
    let mut fixture = Fixture::of(Mock::start(move |_| Answer::Slow(body, pause)));
    let store = fixture.set("AWS_READ_TIMEOUT", "1s").open(S3).unwrap();
    // The library does not repeat it, and a loaded machine may stop the mock for a second.
    let list = || store.list_with_delimiter(None);
    assert_eq!(list().or_else(|_| list()).await.unwrap().objects, []);
}

#[tokio::test]
async fn a_slow_upload_may_take_longer_than_the_timeout() {
    let pause = Duration::from_millis(100);
    let mut fixture = Fixture::of(Mock::start(move |_| Answer::SlowToRead(15, pause)));
    fixture.set("AWS_READ_TIMEOUT", "1s").set("AWS_UNSIGNED_PAYLOAD", "true");
    let bytes = 48 << 20;
    fixture.open(S3).unwrap().put(&"a".into(), vec![b'x'; bytes].into()).await.unwrap();
    assert_eq!(fixture.mock.requests().pop().unwrap().body.len(), bytes);
}

#[tokio::test]
async fn an_error_is_printed_once() {
    let denied = "<Error><Code>AccessDenied</Code></Error>";
    let fixture = Fixture::of(Mock::start(move |_| Answer::Whole(403, denied.to_owned())));
    for url in [S3, GCS, AZURE] {
        let printed = format!("{:#}", anyhow::Error::from(fixture.put(url).await.unwrap_err()));
        assert_eq!(printed.matches("AccessDenied").count(), 1, "{printed}");
    }
}

#[tokio::test]
async fn plain_requests_go_to_the_proxy_unless_they_are_excepted() {
    let mut fixture = Fixture::new();
    let proxy = Mock::start(|_| Answer::ok(""));
    let endpoint = fixture.mock.url.replace("127.0.0.1", ANY);
    fixture.set("AWS_ENDPOINT_URL", &endpoint);
    fixture.set("http_proxy", &format!("user:p%40ss@127.0.0.1:{}", proxy.port));
    fixture.open(S3).unwrap().put(&"a".into(), "".into()).await.unwrap();
    let direct = fixture.set("NO_PROXY", &format!("other,{ANY}")).put(S3).await.unwrap();
    assert_eq!(direct.headers.get("proxy-authorization"), None);
    let [request] = &proxy.requests()[..] else { panic!("{:?}", proxy.requests()) };
    assert_eq!(request.line, format!("PUT {endpoint}/bucket/a"));
    assert_eq!(request.headers["proxy-authorization"], "Basic dXNlcjpwQHNz");
}

#[tokio::test]
async fn a_private_authority_is_trusted_directly_and_through_a_proxy() {
    let authority = Authority::new("private");
    let folder = tempfile::tempdir().unwrap();
    let issued = authority.issue(&Order { hosts: &["127.0.0.1", ANY], ..Order::default() });
    let settings =
        Settings { pair: Some(issued.write(folder.path(), "s3")), ..Settings::default() };
    let tls = Some(Acceptor::new(&settings).unwrap());
    let mut fixture = Fixture::of(Mock::with_tls(tls.clone(), |_| Answer::ok("")));
    fixture.file("SSL_CERT_FILE", &authority.pem).put(AZURE).await.unwrap();

    let other = Authority::new("other");
    let http = Env::new(fixture.file("SSL_CERT_FILE", &other.pem).variables.clone()).http("AWS_");
    let request = http::Request::get(&fixture.mock.url).body(Vec::new().into()).unwrap();
    let refused = object_store::client::HttpService::call(&http.unwrap(), request).await;
    assert_has(refused.unwrap_err(), "certificate");
    fixture.file("AWS_CA_BUNDLE", &authority.pem).put(S3).await.unwrap();

    let port = fixture.mock.port;
    fixture.set("AWS_ENDPOINT_URL", &format!("https://{ANY}:{port}"));
    for tls in [None, tls] {
        let proxy = Mock::with_tls(tls, move |_| Answer::Tunnel(port));
        fixture.set("HTTPS_PROXY", &proxy.url.replace("://", "://user:p%40ss@"));
        assert_eq!(fixture.put(S3).await.unwrap().headers.get("proxy-authorization"), None);
        let request = proxy.requests().remove(0);
        assert_eq!(request.line, format!("CONNECT {ANY}:{port}"));
        assert_eq!(request.headers["proxy-authorization"], "Basic dXNlcjpwQHNz");
    }
}
