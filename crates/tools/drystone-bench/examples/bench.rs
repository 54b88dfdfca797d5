//! The load generator: `cargo run -p drystone-bench --example bench -- put --endpoints 127.0.0.1:2379 --total 1000`.

fn main() -> std::process::ExitCode {
    drystone_bench::run_process(std::env::args_os())
}
