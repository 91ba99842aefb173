//! One row of `pg_settings`: how the server spells its values, and how it relates to the configuration files.

use std::collections::BTreeMap;

use unum_proto::model::config::parse_boolean;
use unum_sdk::config::SettingFacts;

use super::files::{AUTO_FILE, FileEntry, Files};
use super::published;
use super::values::{elements, names, number, shown, shown_list};
use crate::readers::rows::{Named, text};
use crate::readers::settings::is_adjusted;
use crate::source::setting::{Setting, Value};

/// `pg_settings` prints real numbers with six significant digits.
const REAL_PRECISION: f64 = 1e-5;

/// The settings that list SQL names. The server does not expose which settings are lists.
const NAME_LISTS: [&str; 2] = ["search_path", "temp_tablespaces"];

/// The server reads these words of `DateStyle` by their start, and shows each as the second word.
const DATE_STYLES: [(&str, &str); 5] =
    [("noneuro", "mdy"), ("us", "mdy"), ("euro", "dmy"), ("postgres", "postgres"), ("default", "")];

/// Whether the elements of a setting are quoted separately.
pub(super) fn is_list(name: &str) -> bool {
    name.ends_with("_libraries") || name == "unix_socket_directories" || NAME_LISTS.contains(&name)
}

/// The elements of such a list, as the server reads them.
pub(super) fn list_elements(name: &str, value: &str) -> Vec<String> {
    if NAME_LISTS.contains(&name) { names(value) } else { elements(value) }
}

/// Whether the text in a file gives a setting its running value. The server keeps most texts as they are.
fn is_same_text(name: &str, running: &str, written: &str) -> bool {
    let (lower_running, lower_written) = (running.to_lowercase(), written.to_lowercase());
    match name {
        _ if is_list(name) => list_elements(name, running) == list_elements(name, written),
        "DateStyle" => lower_written.split(',').map(str::trim).all(|word| {
            let shown = DATE_STYLES.iter().find(|(start, _)| word.starts_with(start)).map_or(word, |(_, shown)| shown);
            lower_running.contains(shown)
        }),
        // An offset in hours is shown as a POSIX zone.
        "TimeZone" | "log_timezone" => lower_running == lower_written || running.starts_with('<'),
        "client_encoding" => true,
        "default_text_search_config" => lower_running.rsplit('.').next() == lower_written.rsplit('.').next(),
        // These show a question mark or an escape for each byte outside ASCII.
        "application_name" if !written.is_ascii() => true,
        _ => running.trim_end_matches('/') == written.trim_end_matches('/'),
    }
}

/// Whether the value is an empty list that `ALTER SYSTEM` cannot write: it would become one file with an empty name.
pub(super) fn needs_reset(name: &str, value: &str) -> bool {
    is_list(name) && elements(value).is_empty() && !NAME_LISTS.contains(&name)
}

/// By lowercase name.
pub(super) type Parameters = BTreeMap<String, Parameter>;

/// A setting's row of `pg_settings`.
pub(super) struct Parameter(pub Named);

impl Parameter {
    pub(super) fn get(&self, column: &str) -> String {
        text(&self.0, column).unwrap_or_default()
    }

    fn is_list(&self) -> bool {
        is_list(&self.get("name"))
    }

    pub(super) fn is_static(&self) -> bool {
        matches!(self.get("context").as_str(), "postmaster" | "internal")
    }

    /// Whether a reload changes it only for new sessions.
    pub(super) fn is_for_new_sessions(&self) -> bool {
        self.get("context").ends_with("backend")
    }

    /// Whether the running value comes from a place that the configuration files do not override.
    pub(super) fn is_overridden(&self) -> bool {
        !matches!(self.get("source").as_str(), "default" | "environment variable" | "configuration file" | "override")
    }

    pub(super) fn needs_reset(&self, value: &str) -> bool {
        needs_reset(&self.get("name"), value)
    }

    /// Converts `value` to the server's notation, and also to a number if it is numeric. Fails if the server would
    /// round the value.
    pub(super) fn native(&self, value: &str) -> Result<(String, Option<f64>), String> {
        let (kind, unit) = (self.get("vartype"), text(&self.0, "unit"));
        let number = number(value, unit.as_deref(), kind == "integer").filter(|_| kind == "integer" || kind == "real");
        let native = match number {
            Some(number) if kind == "real" && unit.is_some() => number.to_string(),
            Some(number) if kind == "integer" => {
                let rounded = match self.get("name").ends_with("_permissions") || self.get("name") == "log_file_mode" {
                    true => format!("0{:03o}", number.round() as i64),
                    false => shown(number.round() as i64, unit.as_deref()),
                };
                if (number - number.round()).abs() > 1e-6 {
                    return Err(format!(
                        "the server would round the value to {rounded}; set the rounded value instead"
                    ));
                }
                rounded
            }
            _ => value.to_owned(),
        };
        Ok((native, number))
    }

    /// The warning for a size without a unit that is so large that it was probably meant in bytes.
    pub(super) fn unit_warning(&self, value: &str, native: &str) -> Option<String> {
        let unit = text(&self.0, "unit").filter(|unit| unit.ends_with("kB") || unit == "MB")?;
        // That is about 4 GB in kilobytes, and 128 GB in pages.
        let unusual = if unit == "8kB" { 16_000_000 } else { 4_000_000 };
        value.parse::<u64>().is_ok_and(|number| number >= unusual).then(|| {
            format!("a plain number counts units of {unit}, so {value} is {native}; add a unit, as in '512MB'")
        })
    }

    /// What `SHOW` will print for an accepted value after the restart, except for case.
    pub(super) fn after_restart(&self, native: &str) -> String {
        let lower = native.to_ascii_lowercase();
        match (self.get("vartype").as_str(), parse_boolean(native)) {
            ("bool", _) => if lower.starts_with(['t', 'y', '1']) || lower == "on" { "on" } else { "off" }.to_owned(),
            ("enum", Some(on)) => if on { "on" } else { "off" }.to_owned(),
            ("enum", _) if matches!(lower.as_str(), "archive" | "hot_standby") => "replica".to_owned(),
            _ if self.is_list() => shown_list(&list_elements(&self.get("name"), native)),
            _ => native.to_owned(),
        }
    }

    /// Whether the server changed the value, as opposed to its spelling.
    pub(super) fn is_adjusted(&self, native: &str, number: Option<f64>) -> bool {
        // Unlike the displayed value, `reset_val` is always a plain number.
        match (number.zip(self.get("reset_val").parse::<f64>().ok()), self.get("vartype").as_str()) {
            (Some((sent, actual)), "real") => (sent - actual).abs() > sent.abs() * REAL_PRECISION,
            (Some((sent, actual)), _) => sent.round() != actual,
            (None, "bool" | "enum") => is_adjusted(native, &self.get("value")),
            // A list that `is_list` does not know has become a single name.
            (None, _) if !self.is_list() => native.contains(',') && self.get("value") == format!("\"{native}\""),
            (None, _) => self.needs_reset(native) && !self.get("value").is_empty(),
        }
    }
}

/// The persisted state. `files` is `None` if the role cannot read them.
impl Parameter {
    pub(super) fn setting(&self, files: Option<&Files>) -> Setting {
        Setting {
            running: Value::Text(self.running()),
            entry: self.auto_entry(files),
            is_static: self.is_static(),
            persisted: self.persisted(files),
            ..Setting::default()
        }
    }

    pub(super) fn facts(&self, files: Option<&Files>) -> SettingFacts {
        let mut facts = SettingFacts::default();
        facts.persisted = self.persisted(files);
        facts.unit = text(&self.0, "unit").map(|unit| if unit == "B" { "bytes".to_owned() } else { unit });
        facts.has_pending_edit = self.has_pending_edit(files);
        facts.is_transactional = true;
        facts
    }

    /// Whether the next reload changes the running value.
    pub(super) fn has_pending_edit(&self, files: Option<&Files>) -> bool {
        // An older session keeps its value of a setting for new sessions, so that cannot be compared.
        let can_change = !self.is_static() && !self.is_overridden() && !self.is_for_new_sessions();
        files.filter(|_| can_change).is_some_and(|files| match files.get(&self.get("name")) {
            Some(entry) => self.differs_from(entry),
            None => self.get("source") == "configuration file" && self.get("reset_val") != self.get("boot_val"),
        })
    }

    fn running(&self) -> String {
        published(&self.0, self.get("value"))
    }

    /// The entry in `postgresql.auto.conf`. Without the files, it follows from the origin of the running value.
    fn auto_entry(&self, files: Option<&Files>) -> Value {
        if let Some(files) = files {
            return files.get(&self.get("name")).and_then(|entry| entry.auto.clone()).into();
        }
        match text(&self.0, "sourcefile") {
            _ if self.get("pending_restart") == "t" => Value::Unknown,
            // `SHOW` can hide a string, as it does `archive_command` while archiving is off.
            Some(file) if file.ends_with(AUTO_FILE) => {
                Value::Text(self.get(if self.get("vartype") == "string" { "reset_val" } else { "value" }))
            }
            None if self.get("source") == "configuration file" => Value::Unknown,
            _ => Value::Absent,
        }
    }

    fn persisted(&self, files: Option<&Files>) -> Option<String> {
        let Some(files) = files else {
            let is_from_file = self.get("source") == "configuration file" && self.get("pending_restart") != "t";
            return is_from_file.then(|| self.running());
        };
        let entry = files.get(&self.get("name")).filter(|_| self.get("source") != "command line")?;
        if !self.is_overridden() && !self.differs_from(entry) {
            return Some(self.running());
        }
        let native = self.native(&entry.value).map_or_else(|_| entry.value.clone(), |(native, _)| native);
        Some(published(&self.0, self.after_restart(&native)))
    }

    /// Whether a file's value is certain to be another one than the running value.
    fn differs_from(&self, FileEntry { value, is_refused, .. }: &FileEntry) -> bool {
        // The server refuses a restart-only value exactly if it differs. It never applies any other refused value.
        if self.is_static() || *is_refused {
            return self.is_static() && *is_refused;
        }
        let (kind, running) = (self.get("vartype"), self.get("reset_val"));
        match kind.as_str() {
            "integer" | "real" => number(value, text(&self.0, "unit").as_deref(), kind == "integer")
                .is_some_and(|number| self.is_adjusted(value, Some(number))),
            "bool" => self.after_restart(value) != running,
            "enum" => {
                let word = self.after_restart(value);
                // Aliases are not among the choices, except that `on` can stand for one of them.
                self.get("choices").split(',').any(|choice| choice.eq_ignore_ascii_case(&word))
                    && !word.eq_ignore_ascii_case(&running)
                    && (word != "on" || running == "off")
            }
            _ => !is_same_text(&self.get("name"), &running, value),
        }
    }
}
