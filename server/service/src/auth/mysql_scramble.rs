//! MySQL challenge-response authentication: the client proves that it knows the password by combining its hash with a
//! per-connection salt.
//!
//! The server needs the password's double hash. Logging in requires the single hash, which a holder of the double hash
//! can recover from an observed exchange. The double hash is therefore persisted only for `mysql_native_password`.

use sha1::{Digest, Sha1};
use sha2::Sha256;
use unum_catalog::access::password::is_same;

/// Bytes of a salt.
pub const SALT_BYTES: usize = 20;

/// A MySQL authentication challenge and its response.
#[derive(Debug, Clone, Copy)]
pub struct Scramble<'a> {
    /// The server's challenge.
    pub salt: &'a [u8; SALT_BYTES],
    /// The client's response.
    pub answer: &'a [u8],
}

/// Returns the digest that `caching_sha2_password` caches for a verified password.
pub(crate) fn remembered(password: &str) -> [u8; 32] {
    Sha256::digest(Sha256::digest(password)).into()
}

impl Scramble<'_> {
    /// Verifies a `caching_sha2_password` response against the cached digest.
    pub(crate) fn is_of_sha2(&self, remembered: &[u8; 32]) -> bool {
        let mask = Sha256::digest([remembered.as_slice(), self.salt].concat());
        self.unmasked(&mask).is_some_and(|inner| is_same(&Sha256::digest(inner), remembered))
    }

    /// Verifies a `mysql_native_password` response against the stored hash.
    pub(crate) fn is_of_native(&self, known: &[u8; 20]) -> bool {
        let mask = Sha1::digest([self.salt.as_slice(), known].concat());
        self.unmasked(&mask).is_some_and(|inner| is_same(&Sha1::digest(inner), known))
    }

    fn unmasked(&self, mask: &[u8]) -> Option<Vec<u8>> {
        (self.answer.len() == mask.len()).then(|| self.answer.iter().zip(mask).map(|(a, b)| a ^ b).collect())
    }
}

#[cfg(test)]
mod tests {
    use mysql_common::scramble::{scramble_native, scramble_sha256};

    use super::*;

    /// The responses come from a MySQL client library.
    #[test]
    fn client_scrambles_verify_only_for_the_correct_password() {
        let salt = *b"0123456789abcdefghij";
        let native: [u8; 20] = Sha1::digest(Sha1::digest("hunter2")).into();
        for (password, is_his) in [("hunter2", true), ("hunter3", false)] {
            let answer = scramble_sha256(&salt, password.as_bytes()).unwrap();
            let scramble = Scramble { salt: &salt, answer: &answer };
            assert_eq!(scramble.is_of_sha2(&remembered("hunter2")), is_his);
            let answer = scramble_native(&salt, password.as_bytes()).unwrap();
            assert_eq!(Scramble { salt: &salt, answer: &answer }.is_of_native(&native), is_his);
        }
        assert!(!Scramble { salt: &salt, answer: b"" }.is_of_native(&native));
    }
}
