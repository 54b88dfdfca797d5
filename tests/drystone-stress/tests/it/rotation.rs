//! Certificates and their authority, replaced under load.

use crate::{alone, figure, options};
use drystone_stress::rotation;

#[tokio::test(flavor = "multi_thread")]
async fn members_replace_every_certificate_and_the_authority_without_a_failed_request() {
    let _turn = alone().await;
    let report = rotation::run(&options("rotate --rounds 2 --requests 20")).await.unwrap();
    assert!(figure(&report, "requests meanwhile") >= 3 * 2 * 3 * 20);
}
