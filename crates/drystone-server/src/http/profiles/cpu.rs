//! CPU profiles: samples of the stacks of running threads.
//!
//! A timer signal interrupts a running thread, and its handler records the stack. Threads inside
//! the system's libraries are skipped: they may hold a lock that walking the stack needs.

mod format;

use super::{answers, refusal};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};
use pprof::{ProfilerGuard, ProfilerGuardBuilder};
use std::time::Duration;
use tonic::body::Body;

/// Samples per second of processor time, as in Go.
const SAMPLES_PER_SECOND: i32 = 100;
/// Default duration of a profile.
const SECONDS_DEFAULT: u64 = 30;
/// Maximum duration of a profile.
const SECONDS_MAX: u64 = 300;
/// Libraries in which no stack is recorded.
const LEFT_OUT: [&str; 4] = ["libc", "libgcc", "pthread", "vdso"];
const BINARY: HeaderValue = HeaderValue::from_static("application/octet-stream");
const FILE: HeaderValue = HeaderValue::from_static("attachment; filename=\"profile\"");

/// Records a profile for the requested time and returns it in pprof's format. One profile at a
/// time. It ends if the client disconnects.
pub(super) async fn answer(query: &str) -> Response<Body> {
    let seconds = seconds(query);
    if seconds > SECONDS_MAX {
        let text = format!(
            "a profile takes at most {SECONDS_MAX} seconds: set `seconds` to a lower value"
        );
        return refusal(StatusCode::BAD_REQUEST, &text);
    }
    match profile(Duration::from_secs(seconds)).await {
        Ok(bytes) => download(FILE, bytes),
        Err(text) => refusal(StatusCode::INTERNAL_SERVER_ERROR, &text),
    }
}

/// A response that is saved as a file.
fn download(disposition: HeaderValue, bytes: Vec<u8>) -> Response<Body> {
    let mut answer = answers::text(StatusCode::OK, bytes);
    answer.headers_mut().insert(CONTENT_TYPE, BINARY);
    answer.headers_mut().insert(CONTENT_DISPOSITION, disposition);
    answer
}

async fn profile(length: Duration) -> Result<Vec<u8>, String> {
    let begun = tokio::task::spawn_blocking(begin).await;
    let guard = begun.map_err(|error| error.to_string())??;
    tokio::time::sleep(length).await;
    // Looking up names in the debugging information takes a while, so it runs on a blocking thread.
    let profile = tokio::task::spawn_blocking(move || {
        let report = guard.report().build().map_err(|error| error.to_string())?;
        drop(guard);
        Ok(format::gzipped(&report))
    });
    profile.await.map_err(|error| error.to_string())?
}

fn begin() -> Result<ProfilerGuard<'static>, String> {
    let builder = ProfilerGuardBuilder::default().frequency(SAMPLES_PER_SECOND);
    builder.blocklist(&LEFT_OUT).build().map_err(|error| match error {
        // Go's text, which tools know.
        pprof::Error::Running => {
            "Could not enable CPU profiling: cpu profiling already in use".to_owned()
        }
        error => format!("Could not enable CPU profiling: {error}"),
    })
}

/// The requested duration in seconds. Invalid values mean the default, as in Go.
fn seconds(query: &str) -> u64 {
    let asked = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "seconds");
    let asked = asked.and_then(|(_, value)| value.parse().ok());
    asked.filter(|seconds| *seconds > 0).unwrap_or(SECONDS_DEFAULT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_read_as_go_reads_them() {
        for (query, expected) in [
            ("", SECONDS_DEFAULT),
            ("seconds=", SECONDS_DEFAULT),
            ("seconds=x", SECONDS_DEFAULT),
            ("seconds=-1", SECONDS_DEFAULT),
            ("seconds=0", SECONDS_DEFAULT),
            ("debug=1&seconds=2&seconds=3", 2),
            ("seconds=18446744073709551615", u64::MAX),
        ] {
            assert_eq!(seconds(query), expected, "{query}");
        }
    }

    #[tokio::test]
    async fn a_profile_without_end_is_refused() {
        let answer = answer("seconds=301").await;
        assert_eq!(answer.status(), StatusCode::BAD_REQUEST);
    }
}
