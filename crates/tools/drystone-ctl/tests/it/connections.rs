//! Which endpoint is used, and what is said when none can be.

use tokio::net::TcpSocket;

use crate::fake::Fake;
use crate::line;

#[tokio::test]
async fn commands_begin_with_any_endpoint() {
    let fakes = [Fake::start().await, Fake::start().await];
    let args = format!("get k --endpoints {},{}", fakes[0].address, fakes[1].address);
    let are_both_used = || fakes.iter().all(|fake| !fake.state().calls.is_empty());
    for _ in (0..64).take_while(|_| !are_both_used()) {
        assert_eq!(line(&args).await.0, 0);
    }
    assert!(are_both_used());
}

#[tokio::test]
async fn endpoints_and_timeouts_in_the_forms_of_go() {
    let fake = Fake::start().await;
    let port = fake.address.rsplit(':').next().unwrap();
    for endpoint in [format!(":{port}"), format!("[127.0.0.1]:{port}"), format!("\":{port}\"")] {
        let args = format!("put k v --endpoints={endpoint} --dial-timeout=0");
        assert_eq!(line(&args).await, (0, "OK\n".to_owned(), String::new()), "{endpoint}");
    }
}

#[tokio::test]
async fn a_deadline_without_a_connection_names_the_cause() {
    // Has a port, but does not listen.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    let failed = async |command: &str| {
        let (code, _, err) =
            line(&format!("{command} --endpoints {address} --command-timeout 1s")).await;
        assert_ne!(code, 0, "{command}");
        assert!(err.contains("context deadline exceeded"), "{command}: {err}");
        assert!(err.contains(&format!("{address}: Connection refused")), "{command}: {err}");
    };
    tokio::join!(
        failed("get k"),
        failed("put k v --user u:p"),
        failed("endpoint status"),
        failed("endpoint health")
    );
}
