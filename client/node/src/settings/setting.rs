//! The program's handle to one setting.

use std::fmt::{self, Display};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigType};

use super::SettingValue;
use crate::panics::{catch, lock};

type Parser<T> = Box<dyn Fn(&str) -> Result<Arc<Spelled<T>>, String> + Send + Sync>;
type Validator<T> = Arc<dyn Fn(&T) -> Result<(), String> + Send + Sync>;
type Callback<T> = Arc<dyn Fn(&T) + Send + Sync>;

/// A value that `SET CONFIG` can change. Clones share the value and all options.
///
/// ```
/// # use unum_node::Setting;
/// let workers = Setting::new(4_u32)
///     .description("Threads that serve requests")
///     .validate(|count| if *count > 0 { Ok(()) } else { Err("use at least 1") })
///     .on_change(|count| println!("resizing the pool to {count}"));
/// assert_eq!(workers.get(), 4);
/// ```
///
/// It has its default until the node has reached the cluster, and returns to it after `RESET CONFIG`. The validator and
/// the callback run on one of the node's threads. If they take over 5 seconds, the change is `failed` until they
/// return.
pub struct Setting<T>(Arc<Inner<T>>);

struct Inner<T> {
    data_type: ConfigType,
    parse: Parser<T>,
    default: Arc<Spelled<T>>,
    current: RwLock<Arc<Spelled<T>>>,
    options: Mutex<Options<T>>,
}

/// A value with its published text, so that the node's thread never calls the program's `Display`.
struct Spelled<T> {
    value: T,
    text: String,
}

struct Options<T> {
    description: String,
    is_secret: bool,
    validator: Option<Validator<T>>,
    callback: Option<Callback<T>>,
}

impl<T> Clone for Setting<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// Omits the value, which may be a secret.
impl<T> fmt::Debug for Setting<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Setting").field("type", &self.0.data_type).finish_non_exhaustive()
    }
}

impl<T: SettingValue> Setting<T> {
    /// Creates a setting that holds a `bool`, an integer, a float, a `String` or a `Duration`.
    pub fn new(default: T) -> Self {
        let spell = |value: T| Arc::new(Spelled { text: value.to_text(), value });
        Self::of(T::TYPE, spell(default), Box::new(move |text: &str| T::from_text(text).map(spell)))
    }
}

impl<T: Display + Send + Sync + 'static> Setting<T> {
    /// Creates a setting that holds one of `choices`, such as strings or the variants of an enum. `SET CONFIG` names a
    /// choice as `Display` writes it, in any ASCII case.
    pub fn one_of(default: T, choices: impl IntoIterator<Item = T>) -> Self {
        let spell = |value: T| Arc::new(Spelled { text: value.to_string(), value });
        let choices: Vec<_> = choices.into_iter().map(spell).collect();
        let names: Vec<_> = choices.iter().map(|choice| choice.text.clone()).collect();
        let remedy = format!("use one of {}", names.join(", "));
        let parse = move |text: &str| {
            choices.iter().find(|choice| choice.text.eq_ignore_ascii_case(text)).cloned().ok_or_else(|| remedy.clone())
        };
        Self::of(ConfigType::Enum(names), spell(default), Box::new(parse))
    }
}

impl<T: Send + Sync + 'static> Setting<T> {
    fn of(data_type: ConfigType, default: Arc<Spelled<T>>, parse: Parser<T>) -> Self {
        let options = Options { description: String::new(), is_secret: false, validator: None, callback: None };
        let current = RwLock::new(Arc::clone(&default));
        Self(Arc::new(Inner { data_type, parse, default, current, options: Mutex::new(options) }))
    }

    /// Returns the current value. This is cheap, and never waits for the cluster or a callback.
    pub fn get(&self) -> T
    where
        T: Clone,
    {
        self.0.current.read().unwrap_or_else(PoisonError::into_inner).value.clone()
    }

    /// Sets the text that `cluster_config.description` shows.
    #[must_use]
    pub fn description(self, description: impl Into<String>) -> Self {
        lock(&self.0.options).description = description.into();
        self
    }

    /// Publishes the value as `******`, and masks it in errors. Keys such as `db.password` are always secret.
    #[must_use]
    pub fn secret(self) -> Self {
        lock(&self.0.options).is_secret = true;
        self
    }

    /// Sets a check of new values other than the default. An error rejects the value, and appears in
    /// `config_change_nodes`.
    #[must_use]
    pub fn validate<E: Display>(self, validator: impl Fn(&T) -> Result<(), E> + Send + Sync + 'static) -> Self {
        let validator: Validator<T> = Arc::new(move |value: &T| validator(value).map_err(|error| format!("{error:#}")));
        lock(&self.0.options).validator = Some(validator);
        self
    }

    /// Sets a function to call after the value has changed. If it panics, the previous value is restored and the change
    /// is rejected.
    #[must_use]
    pub fn on_change(self, callback: impl Fn(&T) + Send + Sync + 'static) -> Self {
        let callback: Callback<T> = Arc::new(callback);
        lock(&self.0.options).callback = Some(callback);
        self
    }

    pub(super) fn into_control(self) -> Arc<dyn Control> {
        self.0
    }
}

/// The node's view of a setting of any type.
pub(super) trait Control: Send + Sync {
    /// The setting's row in `config`. This runs none of the program's code.
    fn entry(&self, key: &str) -> ConfigEntry;

    /// Changes the value, or restores the default. This runs the program's code, so it can block.
    fn set(&self, text: Option<&str>) -> ConfigOutcome;
}

impl<T> Inner<T> {
    fn text(&self) -> String {
        self.current.read().unwrap_or_else(PoisonError::into_inner).text.clone()
    }

    fn replace(&self, new: Arc<Spelled<T>>) -> Arc<Spelled<T>> {
        std::mem::replace(&mut *self.current.write().unwrap_or_else(PoisonError::into_inner), new)
    }
}

impl<T: Send + Sync> Control for Inner<T> {
    fn entry(&self, key: &str) -> ConfigEntry {
        let entry = ConfigEntry::new(key, self.text(), self.data_type.clone());
        let options = lock(&self.options);
        let (secret, description) = (options.is_secret, options.description.clone());
        ConfigEntry { default: Some(self.default.text.clone()), secret, description, ..entry }
    }

    fn set(&self, text: Option<&str>) -> ConfigOutcome {
        let new = match text.map_or_else(|| Ok(Arc::clone(&self.default)), &self.parse) {
            Ok(new) => new,
            Err(why) => return ConfigOutcome::Rejected(why),
        };
        // A value can be delivered again.
        if new.text == self.text() {
            return ConfigOutcome::Applied;
        }
        let (validator, callback) = {
            let options = lock(&self.options);
            (options.validator.clone(), options.callback.clone())
        };
        // A rollback to the default must always succeed.
        if let Some(validator) = validator.filter(|_| new.text != self.default.text) {
            match catch(|| validator(&new.value)) {
                Ok(Ok(())) => {}
                Ok(Err(why)) => return ConfigOutcome::Rejected(why),
                Err(panic) => return ConfigOutcome::Rejected(format!("the validator panicked: {panic}")),
            }
        }
        let old = self.replace(Arc::clone(&new));
        if let Some(callback) = callback
            && let Err(panic) = catch(|| callback(&new.value))
        {
            self.replace(old);
            return ConfigOutcome::Rejected(format!("the callback panicked: {panic}"));
        }
        ConfigOutcome::Applied
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The published type, and the published value or the error after setting `text`.
    fn set<T: Send + Sync + 'static>(setting: Setting<T>, text: &str) -> String {
        let control = setting.into_control();
        let outcome = control.set(Some(text));
        let entry = control.entry("key");
        match outcome {
            ConfigOutcome::Applied => format!("{} {}", entry.data_type, entry.value.unwrap()),
            other => {
                assert_eq!(entry.value, entry.default, "{other:?} changed the value");
                format!("{other:?}")
            }
        }
    }

    #[test]
    fn each_type_parses_what_the_cluster_accepts_and_rejects_what_it_cannot_hold() {
        let seconds = || Setting::new(Duration::from_secs(1));
        for (actual, expected) in [
            (set(Setting::new(false), "ON"), "boolean true"),
            (set(Setting::new(0_i64), "-007"), "integer -7"),
            (set(Setting::new(0_u8), "256"), "Rejected(\"use an integer from 0 to 255\")"),
            (set(Setting::new(0.0_f64), "2.50"), "number 2.5"),
            (set(Setting::new(0.0_f32), "1e39"), "Rejected(\"use a number that fits in an f32\")"),
            (set(Setting::new(String::new()), " a b"), "text  a b"),
            (set(seconds(), "1h30m"), "duration 90m"),
            (set(seconds(), "1.5s"), "duration 1500ms"),
            (set(seconds(), "0ms"), "duration 0s"),
            (set(seconds(), "999999999999d"), "Rejected(\"use a duration such as 500ms, 10s, 5m or 1h30m\")"),
            (set(Setting::one_of("info", ["debug", "info"]), "DEBUG"), "enum(debug,info) debug"),
            (set(Setting::one_of("info", ["debug", "info"]), "loud"), "Rejected(\"use one of debug, info\")"),
        ] {
            assert_eq!(actual, expected);
        }
    }

    #[test]
    fn rejection_or_panic_leaves_the_value_unchanged() {
        let number = || Setting::new(1_u32);
        assert_eq!(set(number().validate(|_| Err("too many")), "2"), "Rejected(\"too many\")");
        let panics = |_: &u32| -> Result<(), String> { panic!("bug") };
        assert_eq!(set(number().validate(panics), "2"), "Rejected(\"the validator panicked: bug\")");
        assert_eq!(
            set(number().on_change(|new| panic!("bug {new}")), "2"),
            "Rejected(\"the callback panicked: bug 2\")"
        );
    }

    #[test]
    fn callback_sees_each_new_value_once_and_the_default_needs_no_validation() {
        let (setting, seen) = (Setting::new(0_u32), Arc::new(Mutex::new(Vec::new())));
        let (reader, log) = (setting.clone(), Arc::clone(&seen));
        let control = setting
            .validate(|new| if *new > 0 { Ok(()) } else { Err("use at least 1") })
            .on_change(move |new| lock(&log).push((*new, reader.get())))
            .into_control();
        for text in [Some("5"), Some("05"), Some("0"), Some("6"), None] {
            assert_eq!(control.set(text), ConfigOutcome::Applied);
        }
        assert_eq!(*lock(&seen), [(5, 5), (0, 0), (6, 6), (0, 0)]);
    }
}
