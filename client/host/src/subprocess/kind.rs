//! The `Kind` trait, which defines a helper's name, messages and request handler.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The first argument of a child; the second is its kind.
pub(super) const ARGUMENT: &str = "--unum-helper";

/// A type of helper process: its request and response types, and its state in the child.
pub(crate) trait Kind: Sized {
    /// The command-line argument that selects this helper type.
    const NAME: &'static str;
    type Question: Serialize + DeserializeOwned;
    type Answer: Serialize + DeserializeOwned;

    /// Runs in the child before the first request.
    fn start() -> Self;

    /// Runs in the child and may block forever.
    fn answer(&mut self, question: Self::Question) -> Self::Answer;
}
