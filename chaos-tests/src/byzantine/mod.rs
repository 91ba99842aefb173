//! A Byzantine cluster member.
//!
//! It joins normally, so it has the same knowledge and trust as any other member. [`Member`] receives peer traffic,
//! `messages` encodes outgoing messages, and `forgery` generates them at random.

mod forgery;
mod member;
mod messages;

pub use forgery::Forgery;
pub use member::Member;
pub use messages::{Append, Forger, LogId, Payload, Vote, VoteRequest, encoded, snapshot_head};
