//! Configuration files: YAML, keys and values, and the checks of the whole configuration. Also `--initial-auth-file`.

#![no_main]

use drystone_config::initial_auth::InitialAuth;
use drystone_config::{parse_process, report};
use libfuzzer_sys::fuzz_target;
use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;

/// The first lines of every file. With explicit URLs the configuration neither resolves
/// `localhost` nor looks up the default route of this machine.
const URLS: &str = "\
listen-peer-urls: http://127.0.0.1:2380
listen-client-urls: http://127.0.0.1:2379
initial-advertise-peer-urls: http://127.0.0.1:2380
advertise-client-urls: http://127.0.0.1:2379
";

/// The configuration is read from a file; this one has no name and disappears with the process.
static FILE: LazyLock<File> = LazyLock::new(|| tempfile::tempfile().expect("a temporary file"));

fuzz_target!(|data: &[u8]| {
    if let Err(error) =
        InitialAuth::parse(&String::from_utf8_lossy(data), &|name| Ok(name.to_owned()))
    {
        assert!(error.starts_with("line ") || error.contains("documents"), "{error}");
    }

    let text = [URLS.as_bytes(), data].concat();
    FILE.set_len(0).expect("the file is emptied");
    FILE.write_all_at(&text, 0).expect("the file is written");
    let arguments = || [format!("--config-file=/proc/self/fd/{}", FILE.as_raw_fd())];
    let accepted = parse_process(arguments(), []).is_ok();
    let (_, code) = report(arguments(), [], |_| Ok(()));
    assert!(accepted || code != 0, "config check accepts what the server refuses");
});
