//! The test harness: Unum clusters, third-party databases and clients, sandboxes and other host fixtures.

pub mod alertmanager;
pub mod cluster;
pub mod databases;
pub mod host;
pub mod http;
pub mod hung_mount;
pub mod manual;
pub mod markers;
pub mod namespace;
pub mod proxy;
pub mod query;
pub mod release;
pub mod rollouts;
pub mod sandbox;
pub mod terminal;
pub mod third_party;

use unum_client::Error;

/// The absolute path of a file in the repository.
///
/// Checkouts can share a build, so Cargo names the checkout at run time. Without Cargo, it is the one that was compiled.
pub fn source_path(path: &str) -> String {
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap_or_else(|_| env!("CARGO_MANIFEST_DIR").to_owned());
    format!("{package}/../{path}")
}

/// Asserts that `result` is an error whose message contains `expected`.
#[track_caller]
pub fn assert_fails<T>(result: Result<T, impl std::fmt::Display>, expected: &str) {
    if let Err(mismatch) = fails_with(result, expected) {
        panic!("{mismatch}");
    }
}

/// Like [`assert_fails`], but returns the mismatch as an error, as trials require.
pub(crate) fn fails_with<T>(result: Result<T, impl std::fmt::Display>, expected: &str) -> anyhow::Result<()> {
    let Err(error) = result else { anyhow::bail!("succeeded instead of failing with {expected:?}") };
    let message = format!("{error:#}");
    anyhow::ensure!(message.contains(expected), "failed with {message:?} instead of {expected:?}");
    Ok(())
}

/// Asserts that a request ended without an answer, as opposed to a result or a refusal.
#[track_caller]
pub fn assert_unanswered<T>(result: Result<T, Error>) {
    let error = result.err();
    let is_unanswered =
        matches!(error, Some(Error::Deadline { .. } | Error::OutcomeUnknown { .. } | Error::Unreachable { .. }));
    assert!(is_unanswered, "expected no answer, but the error is {error:?}");
}

/// Asserts that a request was denied for lack of a privilege. `what` identifies the request in the failure message.
#[track_caller]
pub fn assert_denied<T: std::fmt::Debug>(what: &str, result: Result<T, Error>) {
    assert!(matches!(result, Err(Error::NotPermitted(_))), "{what}: {result:?}");
}
