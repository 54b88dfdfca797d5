//! What `drystone config check` prints, without building a server:
//! `cargo run -p drystone-config --example check -- --name=a --heartbeat-interval=50`.

use std::process::ExitCode;

fn main() -> ExitCode {
    drystone_config::check_config(std::env::args().skip(1), |_| Ok(()))
}
