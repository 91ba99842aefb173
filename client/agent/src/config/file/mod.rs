//! Configuration file editing for `unum agent --config-file`.
//!
//! The file's settings become the node's keys, as dotted paths. Values are replaced in place, one at a time, preserving
//! all other text, including comments, encoding and line endings. The result is parsed again before it replaces the
//! file. The edit is rejected unless only the target key changed and it has exactly the new value.
//!
//! Each format has a submodule that parses files and serializes values.

mod directives;
mod encoding;
mod ini;
mod mysql;
mod nginx;
mod postgresql;
mod repeated;
mod scalar;
mod systemd;
mod toml;
mod yaml;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use unum_host::{Contents, Program, SharedFile};
use unum_proto::model::ConfigOutcome;
use unum_sdk::config::ConfigEntry;

use self::directives::Syntax;
pub(crate) use self::directives::{redis_directives, redis_name, redis_quoted};
use self::encoding::Encoded;
pub(crate) use self::mysql::{mysql_name, mysql_quoted, mysql_unescaped};
use self::scalar::{Scalar, Scalars};

/// Size limit for a configuration file.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The syntax of a configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// `[section]`, `key = "text"`.
    Toml,
    /// `section:`, `  key: text`.
    Yaml,
    /// `[section]`, `key = text`.
    Ini,
    /// Option files of MySQL and MariaDB.
    MySql,
    /// `postgresql.conf`.
    PostgreSql,
    /// systemd unit files.
    Systemd,
    /// `redis.conf`.
    Redis,
    /// `sshd_config`.
    Ssh,
    /// `nginx.conf`.
    Nginx,
}

/// Each format with its name and file name suffixes.
const FORMATS: [(Format, &str, &[&str]); 9] = [
    (Format::Toml, "toml", &[".toml"]),
    (Format::Yaml, "yaml", &[".yaml", ".yml"]),
    (Format::PostgreSql, "postgresql", &["postgresql.conf", "postgresql.auto.conf"]),
    (Format::Redis, "redis", &["redis.conf", "sentinel.conf", "valkey.conf"]),
    (Format::Nginx, "nginx", &["nginx.conf"]),
    (
        Format::Systemd,
        "systemd",
        &[
            ".service",
            ".socket",
            ".timer",
            ".mount",
            ".path",
            ".slice",
            "system.conf",
            "user.conf",
            "journald.conf",
            "logind.conf",
            "resolved.conf",
            "timesyncd.conf",
            "networkd.conf",
            ".network",
            ".netdev",
        ],
    ),
    (Format::Ssh, "ssh", &["sshd_config", "ssh_config"]),
    (Format::MySql, "mysql", &[".cnf", "my.ini", ".my.cnf"]),
    (Format::Ini, "ini", &[".ini", ".cfg"]),
];

impl std::str::FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = text.to_lowercase();
        let name = match name.as_str() {
            "yml" => "yaml",
            "cnf" | "conf" | "cfg" => "ini",
            name => name,
        };
        let found = FORMATS.iter().find(|(_, known, _)| *known == name);
        found.map(|(format, ..)| *format).ok_or_else(|| {
            let names: Vec<_> = FORMATS.iter().map(|(_, name, _)| *name).collect();
            format!("unknown config file format {text:?}; use one of {}", names.join(", "))
        })
    }
}

impl Format {
    /// Infers the format from the file name.
    fn of_file(path: &Path) -> Result<Self, String> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let found = FORMATS.iter().find(|(.., ends)| ends.iter().any(|end| name.ends_with(end)));
        found.map(|(format, ..)| *format).ok_or_else(|| {
            if path.is_dir() {
                return format!("{} is a directory; specify the main configuration file", path.display());
            }
            let names: Vec<_> = FORMATS.iter().map(|(_, name, _)| *name).collect();
            format!(
                "cannot infer the format of {} from its name; specify --config-format: {}. For a file in another \
                 format, such as JSON, run `unum push --watch --file FILE`, with --pattern '(?<line>.+)' for plain lines",
                path.display(),
                names.join(", ")
            )
        })
    }

    fn parse(self, text: &str) -> Result<Scalars, String> {
        match self {
            Self::Toml => toml::parse(text),
            Self::Yaml => yaml::parse(text),
            Self::Ini => ini::parse(text),
            Self::MySql => mysql::parse(text),
            Self::PostgreSql => postgresql::parse(text),
            Self::Systemd => systemd::parse(text),
            Self::Redis => directives::parse(text, Syntax::Redis),
            Self::Ssh => directives::parse(text, Syntax::Ssh),
            Self::Nginx => nginx::parse(text),
        }
    }

    /// Formats `value` as a replacement for the source text `raw`.
    fn write(self, value: &str, scalar: &Scalar, raw: &str) -> Result<String, String> {
        match self {
            Self::Toml => toml::write(value, &scalar.data_type, scalar.style),
            Self::Yaml => yaml::write(value, scalar, raw),
            Self::Ini => ini::write(value, scalar.style, raw),
            Self::MySql => mysql::write(value, scalar.style, raw),
            Self::PostgreSql => postgresql::write(value, scalar.style),
            Self::Systemd => systemd::write(value),
            Self::Redis => directives::write(value, scalar.style, Syntax::Redis),
            Self::Ssh => directives::write(value, scalar.style, Syntax::Ssh),
            Self::Nginx => nginx::write(value, scalar.style),
        }
    }

    /// Parses a file into configuration entries.
    fn entries(self, bytes: &[u8]) -> Result<Vec<ConfigEntry>, String> {
        let scalars = self.parse(&Encoded::of(bytes, self)?.text)?;
        let entry = |(key, scalar): (String, Scalar)| ConfigEntry {
            value: scalar.value,
            default: scalar.default,
            ..ConfigEntry::new(key, "", scalar.data_type)
        };
        Ok(scalars.into_iter().map(entry).collect())
    }

    /// The file's spelling of `key`. MySQL option files treat hyphens and underscores alike.
    fn spelled(self, bytes: &[u8], key: &str) -> Option<String> {
        let plain = |key: &str| key.replace('-', "_");
        let keys = self.parse(&Encoded::of(bytes, self).ok()?.text).ok()?;
        keys.into_keys().find(|own| self == Self::MySql && plain(own) == plain(key))
    }

    /// The file with a placeholder for a key that it lacks. `None` if it has the key, or if the format cannot add one.
    fn with_key(self, bytes: &[u8], key: &str) -> Option<Vec<u8>> {
        let encoded = Encoded::of(bytes, self).ok()?;
        let text = &encoded.text;
        let scalars = self.parse(text).ok()?;
        if scalars.contains_key(key) || scalars.contains_key(&format!("{key}[0]")) {
            return None;
        }
        let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
        match self {
            Self::MySql => {
                let (section, name) = key.split_once('.')?;
                let header = format!("[{section}]");
                let at = lines.iter().position(|line| line.trim() == header).unwrap_or_else(|| {
                    lines.push(header);
                    lines.len() - 1
                });
                lines.insert(at + 1, format!("{name} = x"));
            }
            Self::Redis => lines.push(format!("{key} x")),
            _ => return None,
        }
        let end = if text.contains("\r\n") { "\r\n" } else { "\n" };
        Some(encoded.bytes_of(&(lines.join(end) + end)))
    }

    /// The file without the line that sets a key, in a format with one setting per line.
    fn without_key(self, bytes: &[u8], key: &str) -> Result<Vec<u8>, String> {
        let encoded = Encoded::of(bytes, self)?;
        let text = &encoded.text;
        let option = key.strip_prefix("mysqld.").filter(|_| self == Self::MySql);
        if let Some(after) = option.and_then(|name| mysql::without_override(text, name)) {
            return Ok(encoded.bytes_of(&after));
        }
        let spelled = self.spelled(bytes, key);
        let key = spelled.as_deref().unwrap_or(key);
        let scalars = self.parse(text)?;
        let Some(scalar) = scalars.get(key).filter(|scalar| scalar.value.is_some()) else { return Ok(bytes.to_vec()) };
        let start = text[..scalar.at.start].rfind('\n').map_or(0, |at| at + 1);
        let end = text[scalar.at.end..].find('\n').map_or(text.len(), |at| scalar.at.end + at + 1);
        let after = format!("{}{}", &text[..start], &text[end..]);
        let values = |scalars: Scalars| -> BTreeMap<String, String> {
            scalars.into_iter().filter_map(|(key, scalar)| Some((key, scalar.value?))).collect()
        };
        let mut expected = values(scalars);
        expected.remove(key);
        if values(self.parse(&after)?) != expected {
            return Err(format!("cannot remove {key}: it is set more than once; edit the file manually"));
        }
        Ok(encoded.bytes_of(&after))
    }

    /// Returns the contents with one value replaced. Reparses the result to verify that nothing else changed.
    fn replaced(self, bytes: &[u8], key: &str, value: &str) -> Result<Vec<u8>, ConfigOutcome> {
        let encoded = Encoded::of(bytes, self).map_err(ConfigOutcome::Failed)?;
        let before = &encoded.text;
        let scalars = self.parse(before).map_err(ConfigOutcome::Failed)?;
        let Some(scalar) = scalars.get(key) else {
            return Err(ConfigOutcome::Rejected(format!("unknown key {key}")));
        };
        scalar.data_type.check(value).map_err(|remedy| {
            ConfigOutcome::Rejected(format!("{key} is of type {} in the file; {remedy}", scalar.data_type))
        })?;
        let written = self.write(value, scalar, &before[scalar.at.clone()]);
        let written = written.map_err(|why| ConfigOutcome::Rejected(format!("{key}: {why}")))?;
        let (ahead, behind) = &scalar.around;
        let after = format!("{}{ahead}{written}{behind}{}", &before[..scalar.at.start], &before[scalar.at.end..]);
        // Exclude the key itself: once set, it is no longer commented out and may be part of a list.
        let others = |scalars: &Scalars| -> BTreeMap<String, (Option<String>, Option<String>)> {
            let others = scalars.iter().filter(|(other, _)| *other != key);
            others.map(|(key, scalar)| (key.clone(), (scalar.value.clone(), scalar.default.clone()))).collect()
        };
        let check =
            self.parse(&after).map_err(|e| ConfigOutcome::Rejected(format!("cannot set {key} to {value:?}: {e}")))?;
        let is_set = |now: &Scalar| now.value.as_ref().is_some_and(|now| scalar.data_type.same(now, value));
        if !check.get(key).is_some_and(is_set) || others(&check) != others(&scalars) {
            let why = format!(
                "cannot set {key} to {value:?}: the value would not read back unchanged, or another \
                 setting would change; edit the file manually"
            );
            return Err(ConfigOutcome::Rejected(why));
        }
        Ok(encoded.bytes_of(&after))
    }
}

/// A node's configuration file.
#[derive(Debug)]
pub struct ConfigFile {
    file: SharedFile,
    format: Format,
    /// The contents at the last read.
    known: Option<Contents>,
    /// Whether setting a missing key adds it.
    adds: bool,
}

/// A completed edit whose keys can be reverted individually.
#[derive(Debug)]
pub struct Changed {
    before: Vec<u8>,
    after: Contents,
    set: Vec<(String, String)>,
}

impl ConfigFile {
    /// Creates a handle. Without `format`, infers it from the file name.
    ///
    /// # Errors
    /// Fails if the format cannot be inferred.
    pub fn new(program: &Program, path: PathBuf, format: Option<Format>) -> Result<Self, String> {
        let format = format.map_or_else(|| Format::of_file(&path), Ok)?;
        Ok(Self { file: SharedFile::new(program, path, FILE_BYTES_MAX), format, known: None, adds: false })
    }

    /// Allows adding keys that the file lacks. The caller must know that they are valid.
    #[must_use]
    pub fn adding(self) -> Self {
        Self { adds: true, ..self }
    }

    /// Reads all entries.
    ///
    /// # Errors
    /// Fails if the file cannot be read or parsed.
    pub async fn read(&mut self) -> Result<Vec<ConfigEntry>, String> {
        let contents = self.contents().await?;
        self.format.entries(&contents.bytes).map_err(|e| self.path_error(e))
    }

    /// Sets one key.
    ///
    /// # Errors
    /// Returns the rejection or failure. The file is unchanged, unless the write timed out.
    pub async fn set(&mut self, key: &str, value: &str) -> Result<Changed, ConfigOutcome> {
        let (changed, mut refused) = self.set_all(&[(key.to_owned(), value.to_owned())]).await?;
        match refused.remove(key) {
            Some(outcome) => Err(outcome),
            None => Ok(changed),
        }
    }

    /// Sets several keys in one write. Also returns the outcomes of the keys that were not set.
    ///
    /// # Errors
    /// Returns a failure that applies to all keys. The file is unchanged, unless the write timed out.
    pub async fn set_all(
        &mut self,
        values: &[(String, String)],
    ) -> Result<(Changed, BTreeMap<String, ConfigOutcome>), ConfigOutcome> {
        let before = self.contents().await.map_err(ConfigOutcome::Failed)?;
        let mut bytes = before.bytes.clone();
        let (mut set, mut refused) = (Vec::new(), BTreeMap::new());
        for (key, value) in values {
            let spelled = if self.adds { self.format.spelled(&bytes, key) } else { None };
            let own = spelled.as_ref().unwrap_or(key);
            let begun = if self.adds { self.format.with_key(&bytes, own) } else { None };
            match self.format.replaced(begun.as_ref().unwrap_or(&bytes), own, value) {
                Ok(with) => {
                    bytes = with;
                    set.push((own.clone(), value.clone()));
                }
                Err(outcome) => {
                    refused.insert(key.clone(), outcome.map_why(|why| self.path_error(why)));
                }
            }
        }
        let stamp = match set.is_empty() {
            true => before.stamp,
            false => self.file.replace(&before, bytes.clone()).await.map_err(ConfigOutcome::Failed)?,
        };
        let after = Contents { bytes, stamp };
        self.known = Some(after.clone());
        Ok((Changed { before: before.bytes, after, set }, refused))
    }

    /// Removes the line that sets a key, if there is one.
    pub(crate) async fn remove(&mut self, key: &str) -> Result<(), String> {
        let format = self.format;
        self.edit(|bytes| format.without_key(bytes, key)).await
    }

    /// Appends a server option to a MySQL option file, where it overrides all other lines and included files.
    pub(crate) async fn append_server_option(&mut self, name: &str, value: &str) -> Result<(), String> {
        self.edit(|bytes| {
            let encoded = Encoded::of(bytes, Format::MySql)?;
            Ok(encoded.bytes_of(&mysql::with_override(&encoded.text, name, value)?))
        })
        .await
    }

    /// The values of a setting whose lines add up. `is_read` selects the groups of an option file.
    pub(crate) async fn lines(&mut self, name: &str, is_read: impl Fn(&str) -> bool) -> Result<Vec<String>, String> {
        let contents = self.contents().await?;
        self.format.lines_of(&contents.bytes, name, &is_read).map_err(|e| self.path_error(e))
    }

    /// Replaces those lines.
    pub(crate) async fn set_lines(
        &mut self,
        name: &str,
        values: &[String],
        is_read: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        let format = self.format;
        self.edit(move |bytes| format.with_lines(bytes, name, values, &is_read)).await
    }

    async fn edit(&mut self, edited: impl FnOnce(&[u8]) -> Result<Vec<u8>, String>) -> Result<(), String> {
        let before = self.contents().await?;
        let bytes = edited(&before.bytes).map_err(|e| self.path_error(e))?;
        if bytes != before.bytes {
            let stamp = self.file.replace(&before, bytes.clone()).await?;
            self.known = Some(Contents { bytes, stamp });
        }
        Ok(())
    }

    /// Reverts `keys` and keeps the rest of the edit.
    ///
    /// # Errors
    /// Fails if the file was modified since the edit or cannot be rewritten.
    pub async fn take_back(&mut self, changed: Changed, keys: &[&str]) -> Result<(), String> {
        let mut bytes = changed.before;
        for (key, value) in changed.set.iter().filter(|(key, _)| !keys.contains(&key.as_str())) {
            let with = self.format.replaced(&bytes, key, value);
            bytes = with.map_err(|outcome| {
                self.path_error(format!("cannot keep {key} while reverting the other keys: {outcome:?}"))
            })?;
        }
        if bytes != changed.after.bytes {
            let stamp = self.file.replace(&changed.after, bytes.clone()).await?;
            self.known = Some(Contents { bytes, stamp });
        }
        Ok(())
    }

    async fn contents(&mut self) -> Result<Contents, String> {
        let known = self.known.take();
        let contents = match self.file.read(known.as_ref().map(|known| known.stamp)).await? {
            Some(contents) => contents,
            None => known.ok_or("internal error: the file is reported as unchanged but is not cached")?,
        };
        self.known = Some(contents.clone());
        Ok(contents)
    }

    fn path_error(&self, why: impl std::fmt::Display) -> String {
        format!("{}: {why}", self.file.path().display())
    }
}

#[cfg(test)]
mod tests;
