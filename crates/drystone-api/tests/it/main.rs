//! Tests of the crate's public interface.

#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]

mod facts;
mod next_release;
#[cfg(feature = "grpc")]
mod services;
