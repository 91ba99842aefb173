//! Finds and reads the files that hold a server's message formats.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// The maximum number of bytes that are read from one file.
const READ_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The start of a 64-bit little-endian ELF file.
const ELF_MAGIC: &[u8] = b"\x7fELF\x02\x01";

/// The size of the ELF header, and of each section header.
const HEADER_BYTES: u64 = 64;

/// The directory with the data files of a program.
pub(crate) fn share_of(program: &Path) -> PathBuf {
    program.ancestors().nth(2).unwrap_or(Path::new("/usr")).join("share")
}

pub(crate) fn program_in(prefix: &Path, names: &[&str]) -> Option<PathBuf> {
    let mut paths = names.iter().flat_map(|name| ["sbin", "bin", "libexec"].map(|bin| prefix.join(bin).join(name)));
    paths.find(|path| path.is_file())
}

/// The part of a file that holds its strings: all of a message file, or the read-only data of a program.
pub(super) fn strings(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    if path.extension().is_some_and(|extension| extension == "mo" || extension == "sys") {
        return read_at(&file, 0, READ_BYTES_MAX);
    }
    let header = read_at(&file, 0, HEADER_BYTES)?;
    if !header.starts_with(ELF_MAGIC) {
        return Err(io::Error::other("not a 64-bit little-endian ELF program"));
    }
    let table = read_at(&file, field(&header, 0x28, 8), field(&header, 0x3c, 2) * HEADER_BYTES)?;
    let mut sections = table.chunks(HEADER_BYTES as usize);
    let content = |section: &[u8]| read_at(&file, field(section, 0x18, 8), field(section, 0x20, 8));
    let names = content(sections.clone().nth(field(&header, 0x3e, 2) as usize).unwrap_or_default())?;
    let is_data =
        |section: &&[u8]| names.get(field(section, 0, 4) as usize..).is_some_and(|name| name.starts_with(b".rodata\0"));
    content(sections.find(is_data).ok_or_else(|| io::Error::other("the program has no .rodata section"))?)
}

fn read_at(mut file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    file.take(length.min(READ_BYTES_MAX)).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// A little-endian integer. Bytes past the end count as zero.
fn field(bytes: &[u8], offset: usize, length: usize) -> u64 {
    bytes.iter().skip(offset).take(length).rev().fold(0, |value, byte| (value << 8) | u64::from(*byte))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_programs_strings_are_read_and_a_damaged_program_is_an_error() {
        let program = std::env::current_exe().unwrap();
        let data = strings(&program).unwrap();
        assert!(String::from_utf8_lossy(&data).contains("the program has no .rodata section"));

        let damaged = tempfile::NamedTempFile::new().unwrap();
        for content in [&b"#!/bin/sh"[..], ELF_MAGIC, &[ELF_MAGIC, &[0xff; 200][..]].concat()[..]] {
            fs::write(damaged.path(), content).unwrap();
            assert!(strings(damaged.path()).is_err());
        }
    }
}
