//! A member of the group that lies.
//!
//! It was taken in as any other, so it knows what members know, and the others believe it as far as they believe anybody. [`words`] are
//! what it can say, [`Member`] is what it hears, [`lies`] what it says at random.

mod forgery;
mod member;
mod messages;

pub use forgery::Lies;
pub use member::Member;
pub use messages::{Append, Candidacy, Liar, LogId, Payload, Vote, encoded, snapshot_head};
