//! Finds and reads the files that hold a server's message formats.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use crate::source::Kind;

/// The maximum number of bytes that are read from one file.
const READ_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The start of a 64-bit little-endian ELF file.
const ELF_MAGIC: &[u8] = b"\x7fELF\x02\x01";

/// The size of the ELF header, and of each section header.
const HEADER_BYTES: u64 = 64;

/// What a server reports about its files.
#[derive(Debug)]
pub(crate) enum Installation {
    /// The server is remote, or has not answered yet.
    Unknown,
    Postgres {
        backend_pid: u32,
        locale: String,
    },
    Mysql {
        base_dir: PathBuf,
        is_mariadb: bool,
    },
    Redis {
        program: PathBuf,
    },
}

impl Installation {
    /// The server's program and message files. If the program is not on this host, a distribution's package stands in
    /// for it, because most messages are the same in all versions.
    pub(super) fn files(&self, kind: Kind) -> Vec<PathBuf> {
        let reported = match self {
            Self::Unknown => None,
            Self::Postgres { backend_pid, .. } => postgres_program(*backend_pid),
            Self::Mysql { base_dir, is_mariadb: true } => program_in(base_dir, &["mariadbd", "mysqld"]),
            Self::Mysql { base_dir, is_mariadb: false } => program_in(base_dir, &["mysqld"]),
            Self::Redis { program } => Some(program.clone()),
        };
        let Some(program) = reported.filter(|path| path.is_file()).or_else(|| packaged(kind)) else {
            return Vec::new();
        };
        let share = program.ancestors().nth(2).unwrap_or(Path::new("/usr")).join("share");
        let messages = match self {
            Self::Postgres { locale, .. } => translation(&share, locale),
            _ if kind == Kind::Mysql => ["", "mariadb", "mysql"]
                .map(|directory| share.join(directory).join("english/errmsg.sys"))
                .into_iter()
                .find(|path| path.is_file()),
            _ => None,
        };
        std::iter::once(program).chain(messages).collect()
    }
}

fn program_in(prefix: &Path, names: &[&str]) -> Option<PathBuf> {
    let mut paths = names.iter().flat_map(|name| ["sbin", "bin", "libexec"].map(|bin| prefix.join(bin).join(name)));
    paths.find(|path| path.is_file())
}

fn packaged(kind: Kind) -> Option<PathBuf> {
    let usr = Path::new("/usr");
    match kind {
        Kind::Postgres => [last_entry(&usr.join("lib/postgresql"), ""), last_entry(usr, "pgsql-"), Some(usr.into())]
            .into_iter()
            .find_map(|prefix| program_in(&prefix?, &["postgres"])),
        Kind::Mysql => program_in(usr, &["mariadbd", "mysqld"]),
        Kind::Redis => program_in(usr, &["redis-server", "valkey-server"]),
        _ => None,
    }
}

/// The last path in `directory`, in sorted order, whose name starts with `prefix`.
fn last_entry(directory: &Path, prefix: &str) -> Option<PathBuf> {
    let entries = fs::read_dir(directory).ok()?.flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)).map(|entry| entry.path()).max()
}

/// Only a process's owner may read its `exe` link. Other users can read the postmaster's command line.
fn postgres_program(backend_pid: u32) -> Option<PathBuf> {
    let is_server = |path: &PathBuf| path.is_absolute() && (path.ends_with("postgres") || path.ends_with("postmaster"));
    fs::read_link(format!("/proc/{backend_pid}/exe")).ok().filter(is_server).or_else(|| {
        let status = fs::read_to_string(format!("/proc/{backend_pid}/status")).ok()?;
        let postmaster = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim();
        let command = fs::read_to_string(format!("/proc/{postmaster}/cmdline")).ok()?;
        command.split('\0').next().map(PathBuf::from).filter(is_server)
    })
}

/// PostgreSQL's gettext catalog for a locale such as `pt_BR.UTF-8`.
fn translation(share: &Path, locale: &str) -> Option<PathBuf> {
    let region = locale.split(|c: char| !c.is_ascii_alphabetic() && c != '_').next()?;
    let language = region.split('_').next()?;
    [share, Path::new("/usr/share")].into_iter().find_map(|share| {
        let catalog = |name: &str| last_entry(&share.join("locale").join(name).join("LC_MESSAGES"), "postgres-");
        catalog(region).or_else(|| catalog(language)).filter(|path| path.is_file())
    })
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
