//! `downgrade` with a server that agrees.

use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::downgrade_request::DowngradeAction;

use crate::fake::Fake;
use crate::line;

#[tokio::test]
async fn each_action_is_sent_and_reported() {
    let fake = Fake::start().await;
    let endpoint = format!("--endpoints {}", fake.address);
    for (args, action, version) in [
        ("validate 3.6", DowngradeAction::Validate, "3.6"),
        ("enable 3.6", DowngradeAction::Enable, "3.6"),
        ("cancel", DowngradeAction::Cancel, ""),
    ] {
        let done = args.split(' ').next().unwrap();
        let (code, out, err) = line(&format!("downgrade {args} {endpoint}")).await;
        let expected = format!("Downgrade {done} success, cluster version 3.7\n");
        assert_eq!((code, out, err), (0, expected, String::new()));
        let request = pb::DowngradeRequest { action: action.into(), version: version.to_owned() };
        assert_eq!(fake.state().downgrades.pop(), Some(request));
    }
    let (_, out, _) = line(&format!("downgrade cancel -w json {endpoint}")).await;
    assert_eq!(out, "{\"header\":{\"revision\":1},\"version\":\"3.7\"}\n");
}

#[tokio::test]
async fn formats_are_refused_before_anything_is_sent() {
    let fake = Fake::start().await;
    let (code, _, err) =
        line(&format!("downgrade cancel -w fields --endpoints {}", fake.address)).await;
    assert_eq!((code, err.as_str()), (4, "Error: fields not supported as output format\n"));
    assert!(fake.state().calls.is_empty());
}
