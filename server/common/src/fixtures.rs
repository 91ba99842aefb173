//! Test access to the files that releases recorded in `server/tests/releases`.

use std::path::{Path, PathBuf};

/// Set by `.ci/freeze` to the directory of the release that is being recorded.
const FREEZE_DIR: &str = "UNUM_FREEZE_DIR";

/// The text of the fixture `name` from every release that has it, with its path.
///
/// While a release is being frozen, `record` supplies that release's text first. An existing file is never replaced.
pub fn released(name: &str, record: impl FnOnce() -> String) -> Vec<(PathBuf, String)> {
    let file = format!("{name}.tsv.zst");
    if let Some(dir) = std::env::var_os(FREEZE_DIR) {
        let text = record();
        let new = std::fs::File::create_new(Path::new(&dir).join(&file)).unwrap();
        zstd::stream::copy_encode(text.as_bytes(), new, 19).unwrap();
    }
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap());
    let releases = package.ancestors().map(|dir| dir.join("server/tests/releases")).find(|dir| dir.is_dir()).unwrap();
    let paths = releases.read_dir().unwrap().map(|release| release.unwrap().path().join(&file));
    let read = |path: PathBuf| {
        let bytes = zstd::decode_all(std::fs::File::open(&path).unwrap()).unwrap();
        (path, String::from_utf8(bytes).unwrap())
    };
    let found: Vec<_> = paths.filter(|path| path.exists()).map(read).collect();
    assert!(!found.is_empty(), "no release has {file}");
    found
}

/// Bytes as a field of a fixture.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The inverse of [`hex`].
pub fn unhex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}
