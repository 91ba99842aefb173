//! The data encryption key of a directory: generated once, and stored in it wrapped by a key from an external file.
//!
//! The key file has one key per line, as printed by `openssl rand -base64 32`. A data key that was wrapped by a later
//! line is rewrapped with the first. To rotate the wrapping key, add a new first line, restart, and remove the old
//! line.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use unum_proto::io_error;

use crate::Error;

/// The file that holds the wrapped data key.
const FILE: &str = "store-key";

/// The length of both data keys and wrapping keys.
const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 12;

/// The maximum number of keys in a key file.
const KEYS_MAX: usize = 16;

/// The associated data used when wrapping the data key.
const PURPOSE: &[u8] = b"unum store key v1";

/// The key by which all records of a directory are encrypted.
#[derive(Clone)]
pub struct StoreKey([u8; KEY_BYTES]);

impl std::fmt::Debug for StoreKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StoreKey")
    }
}

/// The operator's wrapping keys, the current one first.
struct KeyFile(Vec<[u8; KEY_BYTES]>);

impl KeyFile {
    fn read(path: &Path) -> Result<Self, Error> {
        let refused = |why: String| {
            Error::Refused(format!(
                "{}: {why}; a key file holds one key per line, generated with `openssl rand -base64 32`",
                path.display()
            ))
        };
        let decode = |text: &str| <[u8; KEY_BYTES]>::try_from(STANDARD.decode(text).ok()?).ok();
        let text = unum_proto::text::read_file(path).map_err(|e| match io_error::path_remedy(path, &e) {
            _ if path.to_str().and_then(decode).is_some() => Error::Refused(
                "--key-file takes a path, not the key itself; put the key in a file with mode 0600, and pass its path"
                    .into(),
            ),
            Some(remedy) => refused(format!("{e}; {remedy}")),
            None => refused(e.to_string()),
        })?;
        let lines = text.lines().map(str::trim).enumerate().filter(|(_, line)| !line.is_empty());
        let key = |(at, line): (usize, &str)| {
            decode(line)
                .ok_or_else(|| refused(format!("line {} is not a base64-encoded key of {KEY_BYTES} bytes", at + 1)))
        };
        let keys = lines.map(key).collect::<Result<Vec<_>, _>>()?;
        match keys.len() {
            1..=KEYS_MAX => Ok(Self(keys)),
            count => Err(refused(format!("found {count} keys, expected 1 to {KEYS_MAX}"))),
        }
    }
}

fn refused(dir: &Path, why: &str) -> Error {
    Error::Refused(format!("cannot use the data directory {}: {why}", dir.display()))
}

/// The wrapped data key, as stored in the directory.
struct WrappedKey(Vec<u8>);

impl WrappedKey {
    fn in_dir(dir: &Path) -> Result<Option<Self>, Error> {
        let path = dir.join(FILE);
        match fs::read(&path) {
            Ok(bytes) => {
                let sealed = unframed(&bytes).map(Self);
                sealed.map(Some).ok_or_else(|| Error::Corrupt(format!("{} is damaged", path.display())))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::Io(format!("{}: {}", path.display(), io_error::explain(&error)))),
        }
    }

    /// Unwraps the data key. Also returns the wrapping keys and the index of the one that matched.
    fn open(&self, dir: &Path, key_file: Option<&Path>) -> Result<(StoreKey, KeyFile, usize), Error> {
        let key_file = key_file.ok_or_else(|| refused(dir, "it is encrypted; pass --key-file"))?;
        let keys = KeyFile::read(key_file)?;
        match keys.0.iter().enumerate().find_map(|(at, key)| Some((at, opened(key, &self.0)?))) {
            Some((at, key)) => Ok((key, keys, at)),
            None => {
                let why =
                    format!("no key in {} decrypts it; add the key that it was encrypted with", key_file.display());
                Err(refused(dir, &why))
            }
        }
    }
}

fn cipher(key: &[u8; KEY_BYTES]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).expect("the key has the length of one"))
}

impl StoreKey {
    /// Generates a random key.
    pub fn drawn() -> Self {
        Self(rand::random())
    }

    /// Loads the key at replica startup, rewrapping it after a rotation. Generates one if the directory is new and
    /// `key_file` is given. Returns `None` for an unencrypted directory.
    ///
    /// # Errors
    ///
    /// If the key cannot be unwrapped, or `key_file` is given for an existing unencrypted store.
    pub fn to_use(dir: &Path, is_new: bool, key_file: Option<&Path>) -> Result<Option<Self>, Error> {
        match (WrappedKey::in_dir(dir)?, key_file) {
            (None, Some(_)) if !is_new => Err(refused(
                dir,
                "it has no store-key file: either it was created without --key-file, or the file is lost and the data \
                 is unreadable; if it was never encrypted, omit --key-file; encryption can only be enabled on a new \
                 directory, so otherwise replace this replica with a new one \
                 (docs/operate/CLUSTERING.md#replace-a-failed-replica)",
            )),
            (None, Some(key_file)) => {
                let drawn = Self::drawn();
                drawn.keep(dir, &KeyFile::read(key_file)?)?;
                Ok(Some(drawn))
            }
            (kept, _) => {
                let Some((key, keys, at)) = kept.map(|kept| kept.open(dir, key_file)).transpose()? else {
                    return Ok(None);
                };
                if at > 0 {
                    key.keep(dir, &keys)?;
                    tracing::info!(dir = %dir.display(), "store key re-encrypted with the first key in the key file");
                }
                Ok(Some(key))
            }
        }
    }

    /// Loads the key without modifying the directory. Returns `None` for an unencrypted directory.
    ///
    /// # Errors
    ///
    /// If the directory is encrypted and no key in `key_file` unwraps its key.
    pub fn to_read(dir: &Path, key_file: Option<&Path>) -> Result<Option<Self>, Error> {
        WrappedKey::in_dir(dir)?.map(|kept| kept.open(dir, key_file).map(|(key, ..)| key)).transpose()
    }

    /// Wraps this key with the first of `keys` and atomically replaces the stored copy.
    fn keep(&self, dir: &Path, keys: &KeyFile) -> Result<(), Error> {
        let nonce: [u8; NONCE_BYTES] = rand::random();
        let mut sealed = self.0.to_vec();
        let done = cipher(&keys.0[0]).seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(PURPOSE),
            &mut sealed,
        );
        done.map_err(|_| Error::Io("the store's key cannot be encrypted".into()))?;
        let (path, new) = (dir.join(FILE), dir.join(format!("{FILE}.new")));
        let written = || {
            let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
            file.write_all(&framed(&[&nonce[..], &sealed].concat()))?;
            file.sync_all()?;
            fs::rename(&new, &path)?;
            File::open(dir)?.sync_all()
        };
        written().map_err(|e| Error::Io(format!("{}: {}", path.display(), io_error::explain(&e))))
    }

    /// Derives an AES-256-GCM key with HKDF-SHA256. Keys for different purposes or salts are independent.
    pub fn derive(&self, purpose: &[u8], salt: &[u8]) -> LessSafeKey {
        let secret = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let key = secret.expand(&[purpose], &AES_256_GCM).map(UnboundKey::from);
        LessSafeKey::new(key.expect("a key is far shorter than the output limit of HKDF"))
    }
}

/// Prepends a checksum, which distinguishes a damaged file from a wrong key.
fn framed(bytes: &[u8]) -> Vec<u8> {
    [&crc32fast::hash(bytes).to_le_bytes()[..], bytes].concat()
}

fn unframed(bytes: &[u8]) -> Option<Vec<u8>> {
    let (checksum, bytes) = bytes.split_first_chunk()?;
    (crc32fast::hash(bytes) == u32::from_le_bytes(*checksum)).then(|| bytes.to_vec())
}

fn opened(key: &[u8; KEY_BYTES], sealed: &[u8]) -> Option<StoreKey> {
    let (nonce, sealed) = sealed.split_first_chunk::<NONCE_BYTES>()?;
    let mut sealed = sealed.to_vec();
    let opened = cipher(key).open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(PURPOSE), &mut sealed);
    Some(StoreKey((&*opened.ok()?).try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line() -> String {
        format!("{}\n", STANDARD.encode(rand::random::<[u8; KEY_BYTES]>()))
    }

    #[test]
    fn store_key_requires_its_key_file_and_survives_rotation() {
        let (dir, file) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        let (first, second, is_new) = (line(), line(), std::cell::Cell::new(true));
        let open = |text: &str| {
            fs::write(file.path(), text).unwrap();
            StoreKey::to_use(dir.path(), is_new.get(), Some(file.path())).map(|key| key.unwrap().0)
        };
        let refusal = |text: &str| open(text).unwrap_err().to_string();
        assert!(StoreKey::to_use(dir.path(), true, None).unwrap().is_none());
        let key = open(&first).unwrap();
        assert_eq!(open(&first).unwrap(), key);
        assert!(StoreKey::to_use(dir.path(), true, None).unwrap_err().to_string().contains("--key-file"));
        assert!(refusal(&second).contains("no key in"));
        let former = fs::read(dir.path().join(FILE)).unwrap();
        fs::write(file.path(), format!("{second}{first}")).unwrap();
        assert_eq!(StoreKey::to_read(dir.path(), Some(file.path())).unwrap().unwrap().0, key);
        assert_eq!(fs::read(dir.path().join(FILE)).unwrap(), former, "reading must not rewrite the key");
        assert_eq!(open(&format!("{second}\n{first}")).unwrap(), key);
        assert_eq!(open(&second).unwrap(), key, "the key was rewrapped with the first line");
        assert!(refusal(&first).contains("no key in"));
        for text in ["", "hush\n", &format!("{second}AAAA\n")] {
            let told = refusal(text);
            assert!(told.contains("openssl rand -base64 32") && !told.contains("hush"), "{told}");
        }

        let path = dir.path().join(FILE);
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            fs::write(&path, &damaged).unwrap();
            assert!(matches!(open(&second), Err(Error::Corrupt(_))), "byte {at}");
            fs::write(&path, &whole[..at]).unwrap();
            assert!(matches!(open(&second), Err(Error::Corrupt(_))), "{at} bytes");
        }
        fs::remove_file(&path).unwrap();
        is_new.set(false);
        assert!(refusal(&second).contains("replace this replica with a new one"));
        // Inspection may use one key file for a mix of encrypted and unencrypted directories.
        assert!(StoreKey::to_read(dir.path(), Some(file.path())).unwrap().is_none());
    }
}
