//! Opening keys as raw bytes, for a client that cannot decrypt and lets a replica do it.

use hpke::Deserializable;

use super::{OpeningKey, PrivateKey};
use crate::model::Invalid;

/// Any 32 bytes are a valid X25519 private key.
impl TryFrom<&[u8]> for OpeningKey {
    type Error = Invalid;

    fn try_from(bytes: &[u8]) -> Result<Self, Invalid> {
        PrivateKey::from_bytes(bytes).map(Self::of).map_err(|_| {
            Invalid::new(format!("invalid opening key of {} bytes", bytes.len()), "send 32 secret random bytes")
        })
    }
}
