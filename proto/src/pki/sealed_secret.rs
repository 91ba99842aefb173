//! Secret configuration values, encrypted to one public key.
//!
//! The scheme is HPKE (RFC 9180) in base mode, with X25519, HKDF-SHA256 and ChaCha20-Poly1305. A ciphertext is bound to
//! one setting, so an attacker who can write to the catalog cannot make a node reveal a password as, for example, its
//! log level.

mod raw_key;

use std::fmt;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hpke::aead::ChaCha20Poly1305;
use hpke::kdf::HkdfSha256;
use hpke::kem::X25519HkdfSha256;
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};

use crate::model::{Invalid, NodeKey, NodeName};
use crate::owner_only;

/// The file in a node's certificate directory that holds its decryption key. The format is PKCS #8, as written by
/// `openssl genpkey -algorithm x25519`.
pub const OPENING_KEY_FILE: &str = "secrets.key";

/// The HPKE `info` string, which separates this use of the key from any other.
const INFO: &[u8] = b"unum setting v1";

/// The prefix of a sealed value's text form.
const PREFIX: &str = "unum_sealed_";

const KEY_BYTES: usize = 32;

/// The bytes that sealing adds to the plaintext: the ephemeral public key and the authentication tag.
const OVERHEAD_BYTES: usize = KEY_BYTES + 16;

/// The PKCS #8 header that precedes a 32-byte X25519 private key (RFC 8410).
const PKCS8_HEAD: [u8; 16] =
    [0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x6e, 0x04, 0x22, 0x04, 0x20];

type PrivateKey = <X25519HkdfSha256 as Kem>::PrivateKey;
type PublicKey = <X25519HkdfSha256 as Kem>::PublicKey;
type Encapsulated = <X25519HkdfSha256 as Kem>::EncappedKey;

/// The public key with which secrets are encrypted for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SealingKey([u8; KEY_BYTES]);

/// The private key with which a node decrypts its secrets.
#[derive(Clone)]
pub struct OpeningKey {
    private: PrivateKey,
    sealing: SealingKey,
}

/// An encrypted secret that only its node can decrypt. Its text form contains no whitespace.
#[derive(Clone, PartialEq, Eq)]
pub struct Sealed(Vec<u8>);

/// Returns the associated data that binds a ciphertext to one node and setting.
fn setting(node: &NodeKey, key: &str) -> Vec<u8> {
    format!("{node} {key}").into_bytes()
}

/// Like [`setting`], for every node of a type.
fn setting_of_type(node_type: &NodeName, key: &str) -> Vec<u8> {
    format!("{node_type}/* {key}").into_bytes()
}

impl SealingKey {
    /// Returns the raw X25519 public key.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Encrypts `value` for the setting `key` of `node`.
    ///
    /// # Errors
    /// If the public key is invalid, such as a low-order point.
    pub fn seal(&self, node: &NodeKey, key: &str, value: &str) -> Result<Sealed, Invalid> {
        self.encrypt(&setting(node, key), value).map(Sealed).map_err(|error| unusable(&format!("node {node}"), error))
    }

    /// Encrypts `value` for every node of a type that has this key. The result starts with the key; see
    /// [`Sealed::addressed_to`].
    ///
    /// # Errors
    /// If the public key is invalid.
    pub fn seal_for_type(&self, node_type: &NodeName, key: &str, value: &str) -> Result<Sealed, Invalid> {
        let sealed = self.encrypt(&setting_of_type(node_type, key), value);
        let sealed = sealed.map_err(|error| unusable(&format!("type {node_type}"), error))?;
        Ok(Sealed([&self.0[..], &sealed].concat()))
    }

    fn encrypt(&self, setting: &[u8], value: &str) -> Result<Vec<u8>, hpke::HpkeError> {
        let public = PublicKey::from_bytes(&self.0)?;
        let (encapsulated, sealed) = hpke::single_shot_seal::<ChaCha20Poly1305, HkdfSha256, X25519HkdfSha256>(
            &OpModeS::Base,
            &public,
            INFO,
            value.as_bytes(),
            setting,
        )?;
        Ok([encapsulated.to_bytes().as_slice(), &sealed].concat())
    }
}

fn unusable(owner: &str, error: hpke::HpkeError) -> Invalid {
    Invalid::new(format!("cannot encrypt with the sealing key of {owner}: {error}"), "generate a new key for the node")
}

impl TryFrom<&[u8]> for SealingKey {
    type Error = Invalid;

    fn try_from(bytes: &[u8]) -> Result<Self, Invalid> {
        let key = bytes.try_into().map(Self);
        key.map_err(|_| {
            Invalid::new(format!("invalid sealing key of {} bytes", bytes.len()), "send a 32-byte X25519 public key")
        })
    }
}

impl OpeningKey {
    /// Generates a random key.
    pub fn generate() -> Self {
        Self::of(X25519HkdfSha256::gen_keypair().0)
    }

    fn of(private: PrivateKey) -> Self {
        let public = X25519HkdfSha256::sk_to_pk(&private).to_bytes();
        Self { private, sealing: SealingKey(public.into()) }
    }

    /// Loads the key from a certificate directory, creating it if necessary. Certificate renewal keeps the key, because
    /// the catalog may still hold secrets sealed to it.
    ///
    /// # Errors
    /// If the key cannot be read or created.
    pub fn in_dir(dir: &Path) -> Result<Self, Invalid> {
        let path = dir.join(OPENING_KEY_FILE);
        let to_error = |error: &dyn fmt::Display| {
            let remedy = "generate a key with `openssl genpkey -algorithm x25519`, or make the directory writable";
            Invalid::new(format!("{}: {error}", path.display()), remedy)
        };
        if !path.exists() {
            make(dir, &path).map_err(|e| to_error(&e))?;
        }
        let pem = crate::text::read_file(&path).map_err(|e| to_error(&e))?;
        let read = PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes()).map_err(|e| to_error(&e))?;
        let key = read.secret_pkcs8_der().strip_prefix(&PKCS8_HEAD);
        let private = key.map(PrivateKey::from_bytes).ok_or_else(|| to_error(&"not an X25519 private key"))?;
        Ok(Self::of(private.map_err(|e| to_error(&e))?))
    }

    /// Returns the corresponding public key.
    pub fn sealing(&self) -> SealingKey {
        self.sealing
    }

    /// Decrypts the value of the setting `key`, which was sealed for `node` or for its type.
    ///
    /// # Errors
    /// If the value is corrupt or was sealed for another key, node or setting.
    pub fn open(&self, node: &NodeKey, key: &str, sealed: &Sealed) -> Result<String, Invalid> {
        let to_error = || {
            Invalid::new(
                format!("cannot decrypt {key}: it was sealed for a different node, setting or key"),
                "set it again with SET CONFIG",
            )
        };
        let (encapsulated, sealed) = sealed.0.split_at_checked(KEY_BYTES).ok_or_else(to_error)?;
        let encapsulated = Encapsulated::from_bytes(encapsulated).map_err(|_| to_error())?;
        let open = |setting: &[u8]| {
            hpke::single_shot_open::<ChaCha20Poly1305, HkdfSha256, X25519HkdfSha256>(
                &OpModeR::Base,
                &self.private,
                &encapsulated,
                INFO,
                sealed,
                setting,
            )
        };
        let opened = open(&setting(node, key)).or_else(|_| open(&setting_of_type(&node.node_type, key)));
        opened.ok().and_then(|value| String::from_utf8(value).ok()).ok_or_else(to_error)
    }
}

/// Creates a key file atomically. If callers race, the first one wins and all of them read its key.
fn make(dir: &Path, path: &Path) -> io::Result<()> {
    let made = OpeningKey::generate();
    // The public key makes the temporary file name unique.
    let new = dir.join(format!("{OPENING_KEY_FILE}.{}.new", URL_SAFE_NO_PAD.encode(&made.sealing.0[..9])));
    let key = [&PKCS8_HEAD[..], made.private.to_bytes().as_slice()].concat();
    let mut file = owner_only::open_options()?.write(true).create(true).truncate(true).open(&new)?;
    writeln!(file, "-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----", STANDARD.encode(key))?;
    file.sync_all()?;
    let linked = fs::hard_link(&new, path);
    fs::remove_file(&new)?;
    match linked {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

impl Sealed {
    /// Parses the text form. Returns `None` if `text` is not a sealed value.
    pub fn of_text(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text.strip_prefix(PREFIX)?).ok()?;
        (bytes.len() >= OVERHEAD_BYTES).then_some(Self(bytes))
    }

    /// The value that the owner of `key` can open, if this is the result of its [`SealingKey::seal_for_type`].
    pub fn addressed_to(&self, key: &SealingKey) -> Option<Self> {
        let sealed = self.0.strip_prefix(&key.0[..])?;
        (sealed.len() >= OVERHEAD_BYTES).then(|| Self(sealed.to_vec()))
    }

    /// Returns the plaintext length in bytes.
    pub fn value_bytes(&self) -> usize {
        self.0.len() - OVERHEAD_BYTES
    }
}

impl fmt::Display for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", URL_SAFE_NO_PAD.encode(&self.0))
    }
}

impl fmt::Debug for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PREFIX)
    }
}

impl fmt::Debug for OpeningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OpeningKey of {:?}", self.sealing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: &str) -> NodeKey {
        NodeKey::parse("tikv", id).unwrap()
    }

    #[test]
    fn secret_decrypts_only_with_its_key_node_and_setting() {
        let (own, other) = (OpeningKey::generate(), OpeningKey::generate());
        for value in ["", "hush", &"ß".repeat(2_000)] {
            let sealed = own.sealing().seal(&node("1"), "db.password", value).unwrap();
            assert_eq!(sealed.value_bytes(), value.len());
            let sealed = Sealed::of_text(&sealed.to_string()).expect("it is read as it is written");
            assert_eq!(own.open(&node("1"), "db.password", &sealed).unwrap(), value);
            assert!(other.open(&node("1"), "db.password", &sealed).is_err());
            assert!(own.open(&node("2"), "db.password", &sealed).is_err());
            assert!(own.open(&node("1"), "log.level", &sealed).is_err());
            for at in [0, KEY_BYTES, sealed.0.len() - 1] {
                let mut altered = sealed.clone();
                altered.0[at] ^= 1;
                assert!(own.open(&node("1"), "db.password", &altered).is_err());
            }
        }
    }

    #[test]
    fn malformed_sealed_values_and_low_order_keys_are_rejected() {
        for text in ["", "hush", PREFIX, "unum_sealed_AAAA", "unum_sealed_ä"] {
            assert_eq!(Sealed::of_text(text), None);
        }
        // A low-order point is not a valid public key.
        assert!(SealingKey([0; 32]).seal(&node("1"), "a", "x").is_err());
    }

    #[test]
    fn concurrent_key_creation_yields_a_single_key() {
        let dir = tempfile::tempdir().unwrap();
        let made: Vec<_> = std::thread::scope(|scope| {
            let all: Vec<_> =
                (0..8).map(|_| scope.spawn(|| OpeningKey::in_dir(dir.path()).unwrap().sealing())).collect();
            all.into_iter().map(|one| one.join().unwrap()).collect()
        });
        assert!(made.iter().all(|one| *one == made[0]), "{made:?}");
        let names: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|one| one.unwrap().file_name()).collect();
        assert_eq!(names, [OPENING_KEY_FILE]);
        fs::write(dir.path().join(OPENING_KEY_FILE), "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n")
            .unwrap();
        assert!(OpeningKey::in_dir(dir.path()).unwrap_err().to_string().contains("openssl genpkey"));
    }
}
