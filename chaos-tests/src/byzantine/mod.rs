//! A Byzantine cluster member.
//!
//! It joins normally, so it has the same knowledge and trust as any other member. [`Member`] receives peer traffic,
//! `messages` encodes outgoing messages, and `forgery` generates them at random.

mod forgery;
mod member;
mod messages;

pub use forgery::Lies;
pub use member::Member;
pub use messages::{Append, Candidacy, Liar, LogId, Payload, Vote, encoded, snapshot_head};
