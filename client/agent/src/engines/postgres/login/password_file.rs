//! libpq's password file, with lines of `HOST:PORT:DATABASE:USER:PASSWORD`.

use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const BYTES_MAX: u64 = 1 << 20;

/// The login whose password is wanted.
#[derive(Debug)]
pub(super) struct Key {
    /// A line may have any of these names.
    pub(super) hosts: Vec<String>,
    pub(super) port: u16,
    pub(super) database: String,
    pub(super) user: String,
}

/// Reads the file, unless other users have access to it. Errors omit the path, which may be a misplaced password.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, String> {
    // Opening a named pipe would block.
    let metadata = path.metadata().map_err(|error| error.to_string())?;
    if !metadata.is_file() {
        return Err("it is not a regular file".into());
    }
    if metadata.permissions().mode() & 0o077 != 0 {
        return Err("other users have access to it, so run chmod 600".into());
    }
    let mut text = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut text));
    match read.map_err(|error| error.to_string())? as u64 > BYTES_MAX {
        true => Err(format!("it exceeds {BYTES_MAX} bytes")),
        false => {
            unum_proto::text::decode(&text).map(|text| text.as_bytes().to_vec()).map_err(|invalid| invalid.to_string())
        }
    }
}

/// The password in the first line that matches.
pub(super) fn find(text: &[u8], key: &Key) -> Option<Vec<u8>> {
    let port = key.port.to_string();
    let wanted = [
        key.hosts.as_slice(),
        std::slice::from_ref(&port),
        std::slice::from_ref(&key.database),
        std::slice::from_ref(&key.user),
    ];
    let password_in = |line: &[u8]| {
        let mut rest = line.strip_suffix(b"\r").unwrap_or(line);
        for values in wanted {
            rest = rest.strip_prefix(b"*:").or_else(|| values.iter().find_map(|value| strip_field(rest, value)))?;
        }
        Some(
            unescaped(rest)
                .take_while(|&(byte, is_escaped)| is_escaped || byte != b':')
                .map(|(byte, _)| byte)
                .collect(),
        )
    };
    let mut lines = text.split(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"#"));
    lines.find_map(password_in).filter(|password: &Vec<u8>| !password.is_empty())
}

/// The rest of `line` after `value` and a colon. As in libpq, colons within the value need no escape, so an IPv6 address
/// can be written as usual.
fn strip_field<'a>(line: &'a [u8], value: &str) -> Option<&'a [u8]> {
    let (mut bytes, mut length) = (unescaped(line), 0);
    for wanted in value.bytes() {
        let (_, is_escaped) = bytes.next().filter(|(byte, _)| *byte == wanted)?;
        length += 1 + usize::from(is_escaped);
    }
    line[length..].strip_prefix(b":")
}

/// Each byte, and whether a backslash escapes it.
fn unescaped(text: &[u8]) -> impl Iterator<Item = (u8, bool)> {
    let mut bytes = text.iter().copied();
    std::iter::from_fn(move || {
        let byte = bytes.next()?;
        let escaped = if byte == b'\\' { bytes.next() } else { None };
        Some((escaped.unwrap_or(byte), escaped.is_some()))
    })
}

fn example_key() -> Key {
    Key { hosts: vec!["::1".into()], port: 5432, database: "app".into(), user: "unum".into() }
}

/// Fuzz target: any file can be searched, and any password can be written to a line and found again.
///
/// # Panics
/// If another password is found.
pub fn check_password_file(input: &[u8]) {
    assert!(find(input, &example_key()).is_none_or(|password| password.len() < input.len()));
    let password: Vec<u8> = input.iter().copied().filter(|byte| !b"\r\n".contains(byte)).collect();
    let mut text = b"other:*:*:*:wrong\n::1:5432:*:unum:".to_vec();
    text.extend(password.iter().flat_map(|byte| [b'\\', *byte]));
    assert_eq!(find(&text, &example_key()).unwrap_or_default(), password);
}

/// Seeds for [`check_password_file`].
pub fn password_file_examples() -> Vec<Vec<u8>> {
    ["# comment\n*:*:*:*:a\\:b\r\n", "\\:\\:1:5432:app:unum:a:b"].map(Vec::from).to_vec()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// The expected passwords are those that psql sends.
    #[test]
    fn lines_match_as_in_libpq() {
        for (text, expected) in [
            ("::1:5432:app:unum:a", "a"),
            ("\\:\\:1:*:*:*:a\r\n", "a"),
            ("#*:*:*:*:a\n*:1:*:*:b\n*:*:*:un:c\n*:*:*:*:d\n*:*:*:*:e", "d"),
            ("*:*:*:*:a\\:b\\\\c :d", "a:b\\c "),
            ("*:*:*:*:a\\", "a\\"),
            ("*:*:*:*:\n*:*:*:*:a", ""),
            ("\\*:*:*:*:a\n *:*:*:*:b\n*:*:*:unum\n*:*:a*:*:c", ""),
        ] {
            assert_eq!(find(text.as_bytes(), &example_key()).unwrap_or_default(), expected.as_bytes(), "{text}");
        }
    }

    #[test]
    fn file_that_others_can_read_is_not_used() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(read(file.path()), Ok(Vec::new()));
        file.as_file().set_permissions(std::fs::Permissions::from_mode(0o640)).unwrap();
        assert!(read(file.path()).unwrap_err().contains("chmod 600"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_password_is_found_again(text in r"([*:\\#é1\r\n]|::1:|5432:|app:|unum:|[*]:){0,16}") {
            check_password_file(text.as_bytes());
        }
    }
}
