//! Password hashes (verifiers).
//!
//! As in MySQL's `caching_sha2_password`, a hash is 5000 rounds of SHA-256 over salt and password; its text matches the
//! output of `openssl passwd -5`. Old clients support only `mysql_native_password`. That verifier is as sensitive as
//! the password, so it is stored only for users who are explicitly set up for it.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha_crypt::{Sha256Params, sha256_crypt_b64};
use sha1::{Digest, Sha1};
use unum_proto::model::Invalid;

/// The name of the default MySQL authentication plugin.
pub const SHA2: &str = "caching_sha2_password";
/// The name of the legacy plugin, the only one that old clients support.
pub const NATIVE: &str = "mysql_native_password";

/// The number of SHA-256 rounds, as in `caching_sha2_password`.
const ROUNDS: usize = 5_000;

/// The length of a salt.
pub const SALT_CHARS: usize = 16;

/// The maximum password length, which bounds the cost of hashing.
pub const PASSWORD_BYTES_MAX: usize = 256;

/// A password hash.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verifier {
    /// `$5$salt$hash`.
    Sha2(String),
    /// `SHA1(SHA1(password))`.
    Native([u8; 20]),
}

/// Omits the hash, because this output reaches logs and errors.
impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.method())
    }
}

impl Verifier {
    /// Hashes a password for `caching_sha2_password`. `salt` must be [`SALT_CHARS`] random characters of `[A-Za-z0-9]`.
    ///
    /// # Errors
    ///
    /// If the password is empty or too long.
    pub fn sha2(password: &str, salt: &str) -> Result<Self, Invalid> {
        check(password)?;
        Ok(Self::Sha2(format!("$5${salt}${}", crypt(password, salt))))
    }

    /// Hashes a password for `mysql_native_password`.
    ///
    /// # Errors
    ///
    /// As for [`Verifier::sha2`].
    pub fn native(password: &str) -> Result<Self, Invalid> {
        check(password)?;
        Ok(Self::Native(Sha1::digest(Sha1::digest(password)).into()))
    }

    /// Whether `password` matches. Can take several milliseconds of CPU time.
    pub fn is_of(&self, password: &str) -> bool {
        if check(password).is_err() {
            return false;
        }
        match self {
            Self::Sha2(known) => {
                let salt = known.strip_prefix("$5$").and_then(|rest| rest.split_once('$')).map_or("", |(salt, _)| salt);
                is_same(known.as_bytes(), format!("$5${salt}${}", crypt(password, salt)).as_bytes())
            }
            Self::Native(known) => is_same(known, &Sha1::digest(Sha1::digest(password))),
        }
    }

    /// The name of the MySQL authentication plugin.
    pub fn method(&self) -> &'static str {
        match self {
            Self::Sha2(_) => SHA2,
            Self::Native(_) => NATIVE,
        }
    }
}

fn check(password: &str) -> Result<(), Invalid> {
    match password.len() {
        0 => Err(Invalid::new(
            "the password is empty",
            "specify a password, or omit IDENTIFIED BY to create a user without one",
        )),
        1..=PASSWORD_BYTES_MAX => Ok(()),
        bytes => Err(Invalid::new(
            format!("the password is {bytes} bytes long"),
            format!("use at most {PASSWORD_BYTES_MAX} bytes"),
        )),
    }
}

fn crypt(password: &str, salt: &str) -> String {
    let rounds = Sha256Params::new(ROUNDS).expect("as many rounds as are allowed");
    sha256_crypt_b64(password.as_bytes(), salt.as_bytes(), &rounds).expect("base 64 is text")
}

/// Compares in constant time for inputs of equal length.
pub fn is_same(one: &[u8], other: &[u8]) -> bool {
    one.len() == other.len() && one.iter().zip(other).fold(0, |differs, (a, b)| differs | (a ^ b)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `openssl passwd -5 -salt abcdefghijklmnop hunter2`, and MariaDB's `SELECT PASSWORD('hunter2')`.
    #[test]
    fn password_hashes_match_openssl_and_mariadb() {
        let sha2 = Verifier::sha2("hunter2", "abcdefghijklmnop").unwrap();
        assert_eq!(sha2, Verifier::Sha2("$5$abcdefghijklmnop$/xm2M1oTvGc2fCTR8/zBr3MgGwgm.aL3PLXlM2aQy86".into()));
        let native = Verifier::native("hunter2").unwrap();
        let Verifier::Native(bytes) = &native else { panic!("{native:?}") };
        let hex: String = bytes.iter().map(|byte| format!("{byte:02X}")).collect();
        assert_eq!(hex, "58815970BE77B3720276F63DB198B1FA42E5CC02");
        for verifier in [sha2, native] {
            assert!(verifier.is_of("hunter2") && !verifier.is_of("hunter3") && !verifier.is_of(""));
            assert!(!format!("{verifier:?}").contains("abcd"));
        }
        assert!(Verifier::sha2("", "a").is_err() && Verifier::native(&"x".repeat(257)).is_err());
    }
}
