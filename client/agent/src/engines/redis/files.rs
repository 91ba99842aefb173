//! What the configuration file of a Redis server and its includes set at the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use unum_host::shared_file::look;
use unum_sdk::config::ConfigEntry;

use super::Redis;
use super::settings::bytes;
use crate::config::file::{Format, redis_directives, redis_name, redis_quoted};
use crate::engines::rehearsal::StartOption;
use crate::source::wildcard::matches;

pub(super) const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The limit on files, which also ends a cycle of includes.
const FILES_MAX: usize = 100;

/// The arguments of each directive, by its [`redis_name`].
#[derive(Default)]
pub(super) struct Files {
    directives: BTreeMap<String, Vec<String>>,
    /// The name in each `user` directive.
    users: Vec<String>,
    /// Each directive with its quoted arguments, in order.
    pub options: Vec<StartOption>,
    count: usize,
}

impl Files {
    /// Reads the file that `INFO` names, or else the source's `config_file`. `None` unless all includes can be read.
    pub(super) async fn read(source: &Redis, reported: Option<&str>) -> Option<Self> {
        if reported == Some("") {
            return Some(Self::default());
        }
        let is_local = source.spec.is_local();
        let paths = [reported.filter(|_| is_local).map(PathBuf::from), source.spec.config_file.clone()];
        let read = move || paths.iter().flatten().find_map(|path| Self::load(path));
        source.context.read_files(read).await.flatten()
    }

    pub(super) fn load(path: &Path) -> Option<Self> {
        let mut files = Self::default();
        files.add(path)?;
        Some(files)
    }

    fn add(&mut self, path: &Path) -> Option<()> {
        self.count += 1;
        let contents = look(path, FILE_BYTES_MAX).ok().filter(|_| self.count <= FILES_MAX)?;
        for words in redis_directives(&String::from_utf8_lossy(&contents.bytes))? {
            let (written, arguments) = words.split_first()?;
            let name = redis_name(written);
            if name == "include" {
                included(Path::new(arguments.first()?))?.iter().try_for_each(|path| self.add(path))?;
                continue;
            }
            if name == "user" {
                self.users.extend(arguments.first().cloned());
            }
            let quoted: Vec<_> = arguments.iter().map(|word| redis_quoted(word)).collect();
            self.options.push((written.clone(), Some(quoted.join(" "))));
            let adds_up = Format::Redis.adds_up(&name) && arguments.iter().all(|word| !word.is_empty());
            let known = self.directives.entry(name).or_default();
            if !adds_up {
                known.clear();
            }
            known.extend(arguments.iter().filter(|word| !word.is_empty()).cloned());
        }
        Some(())
    }

    /// The value at the next start, or the running one if it may be another spelling of that. `None` without a line.
    pub(super) fn persisted(&self, ConfigEntry { key, value, .. }: &ConfigEntry) -> Option<String> {
        let (written, running) = (self.directives.get(&redis_name(key))?.join(" "), value.clone().unwrap_or_default());
        let (in_file, in_effect) = (parts(key, &written), parts(key, &running));
        let is_same = match key.as_str() {
            // The server shows an absolute path.
            "dir" => true,
            // The server adds the classes of clients that the file omits. A class's last line wins.
            "client-output-buffer-limit" => {
                let last = |limits: &[String]| -> BTreeMap<String, Vec<String>> {
                    limits.chunks(4).map(|limit| (limit[0].clone(), limit.to_vec())).collect()
                };
                let in_effect = last(&in_effect);
                last(&in_file).iter().all(|(class, limit)| in_effect.get(class) == Some(limit))
            }
            _ => in_file == in_effect,
        };
        Some(if is_same { running } else { bytes(&written).map_or(written, |bytes| bytes.to_string()) })
    }

    /// The number of lines that define a user.
    pub(super) fn definitions(&self, user: &str) -> usize {
        self.users.iter().filter(|name| *name == user).count()
    }

    pub(super) fn has_acl_file(&self) -> bool {
        self.directives.get("aclfile").is_some_and(|arguments| !arguments.is_empty())
    }

    /// Whether `CONFIG REWRITE` would replace the file's value with another one.
    pub(super) fn differs(&self, entry: &ConfigEntry) -> bool {
        self.persisted(entry).is_some_and(|persisted| Some(persisted) != entry.value)
    }
}

/// The files of an `include`, whose name may have wildcards. `None` for a relative path, which depends on where the
/// server was started.
fn included(path: &Path) -> Option<BTreeSet<PathBuf>> {
    let pattern = path.file_name()?.to_str().filter(|_| path.is_absolute())?;
    if !pattern.contains('*') {
        return Some(BTreeSet::from([path.to_owned()]));
    }
    let entries = path.parent()?.read_dir().ok()?.flatten();
    Some(
        entries
            .filter(|entry| matches(pattern, &entry.file_name().to_string_lossy()))
            .map(|entry| entry.path())
            .collect(),
    )
}

/// The words or flags of a value, in one spelling.
fn parts(key: &str, value: &str) -> Vec<String> {
    if key == "notify-keyspace-events" {
        let flags: BTreeSet<char> = value.replace('A', "g$lshzxetd").chars().collect();
        return flags.into_iter().map(String::from).collect();
    }
    let part = |word: &str| match (bytes(word), word.parse::<f64>()) {
        (Some(bytes), _) => bytes.to_string(),
        (None, Ok(number)) => number.to_string(),
        _ => word.to_lowercase().replace("slave", "replica"),
    };
    let mut words: Vec<String> = value.split_whitespace().map(part).collect();
    // The server shows flags in its own order.
    if words.iter().all(|word| word.starts_with(char::is_alphabetic)) {
        words.sort();
    }
    words
}

#[cfg(test)]
mod tests {
    use unum_sdk::config::ConfigType;

    use super::*;

    /// The running values are spelled as by `CONFIG GET` of Redis 7.0.
    #[test]
    fn includes_count_and_other_spellings_are_no_difference() {
        let dir = tempfile::tempdir().unwrap();
        let main = dir.path().join("redis.conf");
        std::fs::write(dir.path().join("a.inc"), "maxmemory-policy allkeys-lru\nhz 20\n").unwrap();
        let text = format!(
            "include {}/*.inc\nhz 30\nmaxmemory 100mb\nsave 900 1\nsave 300 10\nnotify-keyspace-events KEA\ndir ./\n\
             slave-read-only no\n             client-output-buffer-limit replica 256mb 64mb 60\n",
            dir.path().display()
        );
        std::fs::write(&main, text).unwrap();
        let files = Files::load(&main).unwrap();
        let limits = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60";
        for (key, running, expected) in [
            ("maxmemory-policy", "noeviction", Some("allkeys-lru")),
            ("hz", "30", Some("30")),
            ("maxmemory", "104857600", Some("104857600")),
            ("maxmemory", "0", Some("104857600")),
            ("save", "900 1 300 10", Some("900 1 300 10")),
            ("save", "900 1", Some("900 1 300 10")),
            ("save", "900 10 300 1", Some("900 1 300 10")),
            ("notify-keyspace-events", "gKE", Some("KEA")),
            ("save", "", Some("900 1 300 10")),
            ("notify-keyspace-events", "AKE", Some("AKE")),
            ("dir", "/var/lib/redis", Some("/var/lib/redis")),
            ("client-output-buffer-limit", limits, Some(limits)),
            ("replica-read-only", "yes", Some("no")),
            ("timeout", "0", None),
        ] {
            let entry = ConfigEntry::new(key, running, ConfigType::Text);
            assert_eq!(files.persisted(&entry).as_deref(), expected, "{key} {running}");
        }

        std::fs::write(&main, format!("include {}\n", main.display())).unwrap();
        assert!(Files::load(&main).is_none(), "a cycle of includes ends");
    }
}
