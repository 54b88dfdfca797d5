//! Certificates from the other side of a handshake, and the search for their chain.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &[u8]| {
    drystone_tls::fuzzing::check_chain(input);
});
