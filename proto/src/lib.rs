//! What server and client share: the wire format, the model, and the socket.
//!
//! - [`wire`] is generated from `proto/unum/v1/*.proto`, and nothing else. Only `model` here, `rpc` and
//!   `consensus::transport` in the server, and `transport` in the client name it.
//! - [`model`] holds validated types. Everything past the edge of a process speaks model, never wire.
//!
//! - [`socket`] is what all gRPC goes through, on both sides; [`names`] are where the other side is, and [`tls`] who it is. A [`token`] says
//!   what a replica vouches for, [`issuing`] makes certificates, and [`sealing`] hides secrets from all but their node.
//!
//! It knows nothing of Raft, storage or SQL.

pub mod model;
pub mod net;
pub mod pki;
pub mod schemas;
#[doc(hidden)]
pub mod stored;
pub mod wire;

// Paths of earlier releases.
#[doc(hidden)]
pub use self::{
    net::resolver as names,
    pki::{enrollment as enrolment, issuer as issuing, sealed_secret as sealing, tls, token},
};

#[doc(hidden)]
pub mod socket {
    pub use crate::net::connector::*;
    pub use crate::net::write_coalescing::CoalescingStream as Together;
}
