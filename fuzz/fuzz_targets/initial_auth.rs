//! The file of `--initial-auth-file`.

#![no_main]

use drystone_config::initial_auth::InitialAuth;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    if let Err(error) = InitialAuth::parse(text, &|name| Ok(name.to_owned())) {
        assert!(error.starts_with("line ") || error.contains("documents"), "{error}");
    }
});
