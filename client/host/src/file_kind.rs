//! Recognizes a file that was passed to the wrong option, and names the command that accepts it.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use unum_proto::model::Invalid;
use unum_proto::pki::enrollment::EnrolmentToken;
use unum_proto::{io_error, text};
use unum_sdk::{backup, compression};

/// How much of a file is examined.
const START_BYTES: usize = 4096;

/// The offset of the signature in a tar header.
const TAR_SIGNATURE_AT: usize = 257;

/// What a file appears to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileKind {
    /// The output of `unum backup save`.
    Backup,
    /// A compression format, and the command that decompresses it.
    Compressed(&'static str, &'static str),
    /// A tar archive.
    Tar,
    /// A PEM certificate or key.
    Pem,
    /// An enrollment token.
    Token,
    /// A dump or data file of another database.
    Dump,
    /// SQL statements.
    Sql,
    /// The file of `unumd serve --config`.
    ServerConfig,
    /// The file of `unum agent --config`.
    AgentConfig,
}

impl FileKind {
    /// Recognizes contents by their start.
    pub fn of(bytes: &[u8]) -> Option<Self> {
        let bytes = &bytes[..bytes.len().min(START_BYTES)];
        if let Some((format, command)) = compression::detect(bytes) {
            Some(Self::Compressed(format, command))
        } else if backup::Reader::begin(bytes).is_ok() {
            Some(Self::Backup)
        } else if bytes.contains(&0) && bytes.get(TAR_SIGNATURE_AT..).is_some_and(|rest| rest.starts_with(b"ustar")) {
            Some(Self::Tar)
        } else {
            // The start may end within a character, and a dump is not text.
            Self::of_text(text::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes)).trim())
        }
    }

    fn of_text(text: &str) -> Option<Self> {
        let lines = || text.lines().map(str::trim).filter(|line| !line.is_empty());
        let starts = |text: &str, starts: &[&str]| starts.iter().any(|start| text.starts_with(start));
        let first_after = |comment: &str| lines().find(|line| !line.starts_with(comment)).unwrap_or_default();
        let is_key = |key: &str| key.trim().chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c));
        let first = first_after("#");
        let is_toml = first.starts_with('[') || first.split_once('=').is_some_and(|(key, _)| is_key(key));
        let has_section = |sections: &[&str]| is_toml && lines().any(|line| sections.contains(&line));
        let is_dump_title = |line| starts(line, &["-- MySQL dump", "-- MariaDB dump", "-- PostgreSQL database"]);
        let verbs = ["select ", "show ", "with ", "create ", "alter ", "set ", "grant ", "insert "];
        Some(if text.starts_with("-----BEGIN ") {
            Self::Pem
        } else if text.split('.').next()?.parse::<EnrolmentToken>().is_ok() {
            Self::Token
        } else if starts(text, &["PGDMP", "REDIS00", "SQLite format 3\0"]) || lines().take(2).any(is_dump_title) {
            Self::Dump
        } else if starts(&first_after("--").to_lowercase(), &verbs) && lines().any(|line| line.ends_with(';')) {
            Self::Sql
        } else if has_section(&["[replica]", "[raft]", "[[webhook]]", "[alertmanager]"]) {
            Self::ServerConfig
        } else if has_section(&["[[node]]"]) {
            Self::AgentConfig
        } else {
            return None;
        })
    }

    /// Recognizes a readable regular file. A pipe is not opened, because reading it would consume its data.
    pub fn at(path: &Path) -> Option<Self> {
        let mut start = Vec::new();
        path.is_file().then(|| File::open(path))?.ok()?.take(START_BYTES as u64).read_to_end(&mut start).ok()?;
        Self::of(&start)
    }

    /// Whether the contents must not be quoted in a message.
    pub fn is_secret(self) -> bool {
        matches!(self, Self::Pem | Self::Token | Self::ServerConfig | Self::AgentConfig)
    }

    /// Names the kind and its use. The remedy allows for both a wrong file and a wrong command.
    pub fn advice(self) -> Invalid {
        let (name, usage) = match self {
            Self::Compressed(format, command) => {
                let remedy = format!("decompress it first with `{command}`");
                return Invalid::new(format!("the input is {format}-compressed"), remedy);
            }
            Self::Backup => {
                ("a Unum backup", "restore it into a new cluster with `unumd restore` (docs/operate/BACKUP.md)")
            }
            Self::Tar => ("a tar archive", "extract it first with `tar -xf`"),
            Self::Pem => ("a certificate or key", "connect with --certs DIR, a directory from `unum cert issue`"),
            Self::Token => {
                ("an enrollment token", "pass its contents to `unum agent --enroll` or `unumd serve --token`")
            }
            Self::Dump => ("another database's dump", "load it with that database's own tools"),
            Self::Sql => ("SQL", "run it with `unum sql -f FILE` or its database's own client"),
            Self::ServerConfig => ("a replica's configuration", "pass it to `unumd serve --config`"),
            Self::AgentConfig => ("an agent's configuration", "pass it to `unum agent --config`"),
        };
        Invalid::new(format!("the input looks like {name}"), format!("choose another file, or {usage}"))
    }
}

/// Explains a failure to read `path` as the `expected` kind. The result does not include the path.
pub fn explain(path: &Path, expected: FileKind, error: &io::Error) -> String {
    match (FileKind::at(path).filter(|kind| *kind != expected), expected) {
        (Some(FileKind::Compressed(..)), FileKind::Backup) => error.to_string(),
        (Some(kind), FileKind::Backup) => format!("not a Unum backup from `unum backup save`: {}", kind.advice()),
        (Some(kind), _) => kind.advice().to_string(),
        (None, FileKind::Backup) if path.is_dir() => {
            "this is a directory; specify a file from `unum backup save`, or examine a stopped replica's data with \
             `unumd check --data-dir DIR`"
                .to_owned()
        }
        (None, _) => io_error::explain_at(path, error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contents_are_recognized_but_similar_rows_are_not() {
        for (text, expected) in [
            ("-----BEGIN PRIVATE KEY-----\n", Some(FileKind::Pem)),
            ("--\n-- PostgreSQL database dump\n--\nSET a = 0;\n", Some(FileKind::Dump)),
            ("-- Daily\nSELECT 1\nFROM t;\n", Some(FileKind::Sql)),
            ("# Unum\n[replica]\nid = 1\n", Some(FileKind::ServerConfig)),
            ("endpoints = []\n[[node]]\n", Some(FileKind::AgentConfig)),
            ("SELECT INSERT\n1 2\n", None),
            ("# Time: 1\nSELECT 1;\n", None),
            ("section\n[replica]\n", None),
            ("-- ====\n/*\n[[node]]\n*/\nSELECT 1;", None),
            ("", None),
        ] {
            assert_eq!(FileKind::of(text.as_bytes()), expected, "{text:?}");
        }
    }
}
