//! Replica settings as changed by `SET CONFIG unum …`.
//!
//! A value set through SQL is stored in the catalog and overrides the configuration file, even after a restart.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use unum_proto::model::{Invalid, NodeKey};
use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigType};

use super::file::{ELECTION_TIMEOUT_MIN, File, HEARTBEAT, NUMBER_MAX, SETTINGS, Setting};
use super::options::{Options, timing};

fn find(key: &str) -> Result<&'static Setting, Invalid> {
    let found = SETTINGS.iter().find(|setting| setting.key == key);
    found.ok_or_else(|| Invalid::new(format!("unknown replica setting {key}"), "see docs/operate/SETTINGS.md"))
}

/// Applies overrides to a copy of `file`. Fails if one is outside its SQL range or the result is inconsistent.
fn with_all<'a>(file: &File, wanted: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<File, Invalid> {
    let file = wanted.into_iter().try_fold(file.clone(), |file, (key, value)| with_one(&file, key, value))?;
    file.check()?;
    Ok(file)
}

fn with(file: &File, key: &str, value: &str) -> Result<File, Invalid> {
    with_all(file, [(key, value)])
}

fn with_one(file: &File, key: &str, value: &str) -> Result<File, Invalid> {
    let setting = find(key)?;
    let file = replaced(file, key, value)?;
    let (least, most) = setting.by_sql.clone().into_inner();
    if !value.parse().is_ok_and(|value: u64| setting.by_sql.contains(&value)) {
        let most = if most == NUMBER_MAX { "or more".to_owned() } else { format!("to {most}") };
        return Err(Invalid::new(
            format!("{key} = {value} is out of range"),
            format!(
                "SET CONFIG accepts {least} {most}; see docs/operate/SETTINGS.md for the values allowed in the \
                 --config file"
            ),
        ));
    }
    Ok(file)
}

fn replaced(file: &File, key: &str, value: &str) -> Result<File, Invalid> {
    let invalid =
        |why: String| Invalid::new(format!("{key} = {value:?} is not valid: {why}"), "see docs/operate/SETTINGS.md");
    let number: i64 = value.parse().map_err(|_| invalid("expected an integer".into()))?;
    let mut table = toml::Table::try_from(file).map_err(|e| invalid(e.to_string()))?;
    let (section, name) = key.split_once('.').unwrap_or((key, ""));
    if let Some(toml::Value::Table(section)) = table.get_mut(section) {
        section.insert(name.to_owned(), number.into());
    }
    table.try_into().map_err(|e: toml::de::Error| invalid(e.message().to_owned()))
}

/// Checks that a replica with the `published` settings, current or pending a restart, would accept `wanted`.
///
/// # Errors
/// If a setting is unknown, out of range or in conflict with another.
pub(crate) fn would_take(published: &BTreeMap<&str, &str>, wanted: &[(&str, &str)]) -> Result<(), Invalid> {
    // Skip settings that this version does not know. The target replica validates them.
    let known = |file: File, (key, value): (&&str, &&str)| replaced(&file, key, value).unwrap_or(file);
    let file = published.iter().fold(File::default(), known);
    with_all(&file, wanted.iter().copied()).map(drop)
}

/// Checks that every election timeout exceeds every heartbeat interval, so that no replica campaigns between two
/// heartbeats, whichever one leads.
///
/// # Errors
/// If two replicas conflict. The message identifies them.
pub(crate) fn go_together(
    replicas: &BTreeMap<&NodeKey, BTreeMap<&str, &str>>,
    changed: &[&str],
) -> Result<(), Invalid> {
    // An existing conflict must not block changes to unrelated settings.
    if !changed.iter().any(|key| [HEARTBEAT, ELECTION_TIMEOUT_MIN].contains(key)) {
        return Ok(());
    }
    let of = |key: &'static str| {
        let value = move |(replica, settings): (&&NodeKey, &BTreeMap<&str, &str>)| {
            settings.get(key).and_then(|value| Some((value.parse::<u64>().ok()?, (*replica).clone())))
        };
        replicas.iter().filter_map(value)
    };
    match (of(HEARTBEAT).max(), of(ELECTION_TIMEOUT_MIN).min()) {
        (Some((heartbeat, leader)), Some((timeout, follower))) if heartbeat >= timeout => Err(Invalid::new(
            format!(
                "{HEARTBEAT} = {heartbeat} at {leader} must be less than {ELECTION_TIMEOUT_MIN} = {timeout} at \
                 {follower}"
            ),
            "raise the election timeouts on all replicas first, or change the settings in one statement",
        )),
        _ => Ok(()),
    }
}

/// Returns the options with one setting changed. A dynamic setting takes effect immediately.
pub(crate) fn apply_setting(options: &Options, key: &str, value: &str) -> Result<Options, Invalid> {
    Ok(applied(options, with(&options.file, key, value)?))
}

/// Returns the options with the settings of `file`, and applies the dynamic ones immediately.
fn applied(options: &Options, file: File) -> Options {
    options.tunables.set(&file);
    let consensus = unum_raft::Options { timing: timing(&file), ..options.consensus.clone() };
    Options { consensus, file, ..options.clone() }
}

fn values(file: &File) -> Vec<(String, String)> {
    let table = toml::Table::try_from(file).expect("numbers are TOML");
    let of_section = |(section, values): (String, toml::Value)| {
        let toml::Value::Table(values) = values else { return Vec::new() };
        values.into_iter().map(|(name, value)| (format!("{section}.{name}"), value.to_string())).collect()
    };
    table.into_iter().flat_map(of_section).collect()
}

/// Applies all SET CONFIG overrides at startup.
pub(crate) fn apply_settings(options: &Options, wanted: &[(String, String)]) -> Options {
    applied(options, with_wanted(&options.file, wanted))
}

/// Applies SET CONFIG overrides to a copy of `file`. Invalid ones are skipped, so that the replica can still start.
fn with_wanted(file: &File, wanted: &[(String, String)]) -> File {
    let all = wanted.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    if let Ok(file) = with_all(file, all) {
        return file;
    }
    wanted.iter().fold(file.clone(), |file, (key, value)| match with(&file, key, value) {
        Ok(changed) => changed,
        Err(error) => {
            tracing::warn!(%error, key, "ignoring an invalid SET CONFIG override");
            file
        }
    })
}

/// The settings of a running replica. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Settings(Arc<Mutex<Running>>);

/// The current options, and the settings that will apply after a restart.
#[derive(Debug)]
struct Running {
    options: Options,
    next: File,
    /// Why the last reload is not fully in effect.
    reload_problem: Option<String>,
}

impl Settings {
    /// Starts from the options with which the replica was launched.
    pub(crate) fn new(options: Options) -> Self {
        let next = options.file.clone();
        Self(Arc::new(Mutex::new(Running { options, next, reload_problem: None })))
    }

    /// Changes one setting, either immediately or for the next restart.
    pub(crate) fn set(&self, key: &str, value: &str) -> ConfigOutcome {
        let mut running = self.0.lock();
        let Running { options, next, .. } = &mut *running;
        let rejected = |invalid: Invalid| ConfigOutcome::Rejected(invalid.to_string());
        match find(key) {
            Err(invalid) => rejected(invalid),
            // Skip the consistency check: related settings were validated together, but arrive one by one.
            Ok(Setting { dynamic, .. }) if !dynamic || options.is_safe => match with_one(next, key, value) {
                Ok(changed) => {
                    *next = changed;
                    ConfigOutcome::NeedsRestart
                }
                Err(invalid) => rejected(invalid),
            },
            Ok(_) => match apply_setting(options, key, value) {
                Ok(changed) => {
                    *options = changed;
                    if let Ok(changed) = with_one(next, key, value) {
                        *next = changed;
                    }
                    ConfigOutcome::Applied
                }
                Err(invalid) => rejected(invalid),
            },
        }
    }

    /// Applies a reloaded configuration file. SET CONFIG overrides take precedence, as at startup. Returns the changed
    /// settings that require a restart.
    ///
    /// # Errors
    /// If the settings conflict. Nothing is changed in that case.
    pub(crate) fn reload(&self, file: &File, wanted: &[(String, String)]) -> Result<Vec<&'static str>, Invalid> {
        file.check()?;
        let mut running = self.0.lock();
        let next = if running.options.is_safe { file.clone() } else { with_wanted(file, wanted) };
        let (before, after) = (values(&running.options.file), values(&next));
        let of = |values: &[(String, String)], key: &str| {
            values.iter().find(|(other, _)| other == key).map(|(_, value)| value.clone()).unwrap_or_default()
        };
        let (mut now, mut at_start) = (next.clone(), Vec::new());
        for setting in SETTINGS.iter().filter(|setting| !setting.dynamic) {
            let value = of(&before, setting.key);
            if value != of(&after, setting.key) {
                at_start.push(setting.key);
                now = replaced(&now, setting.key, &value)?;
            }
        }
        running.options = applied(&running.options, now);
        running.next = next;
        Ok(at_start)
    }

    /// Derives the automatic limits again.
    pub(crate) fn apply_again(&self) {
        let options = &self.0.lock().options;
        options.tunables.set(&options.file);
    }

    pub(crate) fn set_reload_problem(&self, problem: Option<String>) {
        self.0.lock().reload_problem = problem;
    }

    pub(crate) fn reload_problem(&self) -> Option<String> {
        self.0.lock().reload_problem.clone()
    }

    /// Whether `sql.redact_statements` is on.
    pub(crate) fn redacts_statements(&self) -> bool {
        self.0.lock().options.file.sql.redact_statements != 0
    }

    pub(crate) fn pace_max(&self) -> u32 {
        self.0.lock().options.file.nodes.pace_max
    }

    /// The current settings, as entries of the replica's `config` table.
    pub(crate) fn entries(&self) -> Vec<ConfigEntry> {
        let running = self.0.lock();
        let defaults = values(&File::default());
        let entry = |(key, value): (String, String)| {
            let known = find(&key).ok();
            let default = defaults.iter().find(|(other, _)| *other == key).map(|(_, default)| default.clone());
            ConfigEntry {
                default,
                dynamic: known.is_some_and(|setting| setting.dynamic),
                description: known.map_or_else(String::new, |setting| setting.description.to_owned()),
                ..ConfigEntry::new(key, value, ConfigType::Integer)
            }
        };
        values(&running.options.file).into_iter().map(entry).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_in_the_docs_has_every_setting_with_its_default() {
        let docs = std::path::Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").expect("set by Cargo"))
            .join("../docs/operate/SETTINGS.md");
        let docs = std::fs::read_to_string(docs).expect("docs/operate/SETTINGS.md");
        let file = docs.split("```toml\n").nth(1).and_then(|block| block.split("```").next()).expect("a TOML block");
        assert_eq!(values(&toml::from_str(file).expect("legal")), values(&File::default()));
        for (key, _) in values(&File::default()) {
            let (section, name) = key.split_once('.').expect("a key in a section");
            assert!(file.contains(&format!("[{section}]")) && file.contains(&format!("\n{name} = ")), "{key}");
        }
    }

    #[test]
    fn invalid_or_conflicting_settings_are_rejected() {
        let file = File::default();
        for (key, value, part) in [
            ("sql.queries_max", "0", "SET CONFIG accepts 8"),
            ("sql.queries_max", "many", "expected an integer"),
            ("sql.queries_max", "-1", "-1"),
            ("sql.colour", "1", "unknown replica setting"),
            ("raft.heartbeat_interval_ms", "1000", "not ascending"),
            ("limits.nodes_max", "1000000", "SET CONFIG accepts 100 to 100000"),
            ("sql.queries_max", "1", "SET CONFIG accepts 8 to 100000"),
            ("sql.result_rows_max", "1", "SET CONFIG accepts 100 or more"),
            ("raft.election_timeout_max_ms", "86400000", "SET CONFIG accepts 30 to 60000"),
        ] {
            let error = with(&file, key, value).expect_err(key).to_string();
            assert!(error.contains(part), "{error}");
        }
        assert_eq!(with(&file, "sql.queries_max", "9").expect("legal").sql.queries_max, 9);
    }

    #[test]
    fn sql_overrides_take_precedence_over_a_reloaded_file() {
        let addr = "127.0.0.1:1".parse().unwrap();
        let flags = crate::config::Flags::new(1.into(), "d".into(), addr, addr);
        let flags = crate::config::Flags { initial_cluster: Some("1=a:1".into()), ..flags };
        let options = crate::config::build(flags, File::default()).unwrap();
        let tunables = options.tunables.clone();
        let settings = Settings::new(options);
        let file: File =
            toml::from_str("[raft]\nheartbeat_interval_ms = 50\n[sql]\nqueries_max = 9\nresult_rows_max = 200")
                .unwrap();
        let wanted = [("sql.result_rows_max".to_owned(), "300".to_owned())];
        assert_eq!(settings.reload(&file, &wanted).unwrap(), [HEARTBEAT]);
        assert_eq!((tunables.query_log.get().queries_max, tunables.sql.get().rows), (9, 300));
        let shown = settings.entries().into_iter().find(|entry| entry.key == HEARTBEAT).unwrap();
        assert_eq!(shown.value.as_deref(), Some("100"), "until the next start");
        let file: File = toml::from_str("[sql]\nqueries_max = 0").unwrap();
        settings.reload(&file, &wanted).unwrap_err();
        assert_eq!(tunables.query_log.get().queries_max, 9);
    }

    #[test]
    fn election_timeouts_must_exceed_every_heartbeat_interval() {
        let node = |id: u64| NodeKey::of_replica(id.into());
        let settings = |heartbeat, timeout| BTreeMap::from([(HEARTBEAT, heartbeat), (ELECTION_TIMEOUT_MIN, timeout)]);
        let (one, two) = (node(1), node(2));
        let fits = BTreeMap::from([(&one, settings("100", "150")), (&two, settings("140", "2000"))]);
        go_together(&fits, &[HEARTBEAT]).unwrap();
        let apart = BTreeMap::from([(&one, settings("100", "150")), (&two, settings("1000", "2000"))]);
        go_together(&apart, &["sql.queries_max"]).unwrap();
        let error = go_together(&apart, &[HEARTBEAT]).unwrap_err().to_string();
        assert!(
            error.contains("1000 at unum/unum_2 must be less than raft.election_timeout_min_ms = 150 at unum/unum_1"),
            "{error}"
        );
    }

    #[test]
    fn new_values_are_validated_against_current_replica_settings() {
        let slow = BTreeMap::from([("raft.election_timeout_min_ms", "2000"), ("raft.election_timeout_max_ms", "4000")]);
        let wanted = [("raft.heartbeat_interval_ms", "1000")];
        would_take(&slow, &wanted).expect("less than the timeouts");
        would_take(&BTreeMap::new(), &wanted).expect_err("more than the timeouts");
        would_take(&BTreeMap::from([("of.a_newer_version", "x")]), &[("sql.queries_max", "9")]).expect("known");
        let with_default = |setting: &Setting| {
            let defaults = values(&File::default());
            let default = defaults.iter().find(|(key, _)| key == setting.key).expect("a default");
            would_take(&BTreeMap::new(), &[(setting.key, &default.1)]).expect("every default may be set again");
        };
        SETTINGS.iter().for_each(with_default);
    }
}
