//! Certificates and their authority, replaced under load.

use crate::alone;
use drystone_cluster::Program;
use drystone_stress::rotation;

#[tokio::test(flavor = "multi_thread")]
async fn members_replace_every_certificate_and_the_authority_without_a_failed_request() {
    let _turn = alone().await;
    let program = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let config = rotation::Config { rounds: 2, ..rotation::Config::default() };
    let outcome = rotation::run(&program, &config).await.unwrap();
    assert!(outcome.requests >= 3 * 2 * 3 * config.requests);
}
