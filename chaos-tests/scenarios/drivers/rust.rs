//! The driver of the Rust SDK. `../README.md` defines its protocol.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::{Condvar, Mutex};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use unum_node::{Follower, Histogram, LiveResult, Node, NodeBuilder, Setting, SettingsOrigin, TableOptions, Value};

#[derive(Deserialize)]
#[serde(tag = "command", rename_all = "snake_case")]
enum Command {
    Start(Box<Start>),
    Stop,
    PushNow,
    Status,
    SetRows { table: String, rows: Vec<Row> },
    SetBehavior { name: String, behavior: Behavior },
    Calls { name: String },
    Observe { histogram: String, observations: Vec<Observation> },
    Settings,
    Changes { key: String },
    WaitForSettings { timeout: f64 },
    Query { sql: String, parameters: Vec<String> },
    Follow { sql: String, parameters: Vec<String> },
    Follower,
    Wait { until: Until, revision: u64, timeout: f64 },
    Unfollow,
}

#[derive(Deserialize)]
struct Start {
    endpoints: Vec<String>,
    node_type: String,
    id: String,
    version: String,
    labels: BTreeMap<String, String>,
    interval: f64,
    stop_timeout: f64,
    remove_on_stop: bool,
    ignore_pace: bool,
    certs: Option<String>,
    user: Option<String>,
    password: Option<String>,
    settings_file: Option<String>,
    tables: Vec<TableSpec>,
    histograms: Vec<HistogramSpec>,
    settings: Vec<SettingSpec>,
}

#[derive(Deserialize)]
struct TableSpec {
    name: String,
    rows: Vec<Row>,
    behavior: Behavior,
    key: Vec<String>,
    counters: Vec<String>,
    partial: bool,
    requests: Option<String>,
    failures: Option<String>,
    seconds: Option<String>,
}

#[derive(Deserialize)]
struct HistogramSpec {
    name: String,
    labels: Vec<String>,
    bounds: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct SettingSpec {
    key: String,
    #[serde(rename = "type")]
    kind: SettingType,
    default: Json,
    choices: Vec<String>,
    secret: bool,
    description: String,
    behavior: Behavior,
    rejects: Vec<Json>,
    not_above: Option<String>,
    not_below: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum SettingType {
    Boolean,
    Integer,
    Number,
    Text,
    Duration,
    Enum,
}

#[derive(Deserialize)]
struct Observation {
    labels: Vec<String>,
    value: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Until {
    Result,
    Change,
    Revision,
    Empty,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Behavior {
    Return,
    Fail,
    Hang,
}

#[derive(Clone, Serialize, Deserialize)]
struct Row {
    route: String,
    requests: i64,
    errors: i64,
    seconds: f64,
}

#[derive(Serialize, Deserialize)]
struct ResultRow {
    route: String,
    requests: i64,
}

/// A provider or a callback: its behavior, and the arguments of its calls.
struct Hook {
    behavior: Mutex<Behavior>,
    changed: Condvar,
    calls: Mutex<Vec<Json>>,
}

impl Hook {
    fn set_behavior(&self, behavior: Behavior) {
        *self.behavior.lock() = behavior;
        self.changed.notify_all();
    }

    fn enter(&self, argument: Json) -> Result<(), &'static str> {
        self.calls.lock().push(argument);
        let mut behavior = self.behavior.lock();
        self.changed.wait_while(&mut behavior, |behavior| *behavior == Behavior::Hang);
        if *behavior == Behavior::Fail { Err("told to fail") } else { Ok(()) }
    }
}

/// Returns a setting's current value.
type Getter = Box<dyn Fn() -> Json + Send>;

/// Hides the number of labels, which is part of a histogram's type.
type Observer = Box<dyn Fn(&Observation) -> Result<()>>;

#[derive(Default)]
struct Driver {
    node: Option<Node>,
    follower: Option<Follower<ResultRow>>,
    last_awaited: Option<LiveResult<ResultRow>>,
    hooks: BTreeMap<String, Arc<Hook>>,
    rows: BTreeMap<String, Arc<Mutex<Vec<Row>>>>,
    histograms: BTreeMap<String, Observer>,
    /// Validators read other settings through it.
    settings: Arc<Mutex<BTreeMap<String, Getter>>>,
}

impl Driver {
    /// An error of the SDK is a reply. Any other ends the driver.
    fn run(&mut self, command: Command) -> Result<Json> {
        match command {
            Command::Start(start) => self.start(*start)?,
            Command::Stop => self.node()?.stop(),
            Command::PushNow => return Ok(json!(self.node()?.push_now().wait()?)),
            Command::Status => return self.status(),
            Command::SetRows { table, rows } => *self.rows[&table].lock() = rows,
            Command::SetBehavior { name, behavior } => self.hooks[&name].set_behavior(behavior),
            Command::Calls { name } => return Ok(json!(self.hooks[&name].calls.lock().len())),
            Command::Observe { histogram, observations } => {
                observations.iter().try_for_each(&self.histograms[&histogram])?
            }
            Command::Settings => return Ok(self.settings.lock().iter().map(|(key, get)| (key, get())).collect()),
            Command::Changes { key } => return Ok(json!(*self.hooks[&key].calls.lock())),
            Command::WaitForSettings { timeout } => {
                return origin_name(self.node()?.wait_for_settings(Duration::from_secs_f64(timeout)));
            }
            Command::Query { sql, parameters } => {
                let pending = self.node()?.query_with(&sql, parameters.into_iter().map(Value::from));
                return Ok(describe(&pending.wait()?));
            }
            Command::Follow { sql, parameters } => {
                self.follower = Some(self.node()?.follow_with(&sql, parameters.into_iter().map(Value::from)));
            }
            Command::Follower => {
                let result = self.follower()?.get().as_ref().map(describe);
                return Ok(json!({"result": result, "error": self.follower()?.error().map(|error| error.to_string())}));
            }
            Command::Wait { until, revision, timeout } => {
                return self.wait(until, revision, Duration::from_secs_f64(timeout));
            }
            Command::Unfollow => self.follower = None,
        }
        Ok(Json::Null)
    }

    fn node(&self) -> Result<&Node> {
        self.node.as_ref().context("no node was started")
    }

    fn follower(&self) -> Result<&Follower<ResultRow>> {
        self.follower.as_ref().context("no query is followed")
    }

    fn start(&mut self, start: Start) -> Result<()> {
        let mut builder = Node::builder(start.endpoints, &start.node_type, &start.id)
            .version(start.version)
            .interval(Duration::from_secs_f64(start.interval))
            .stop_timeout(Duration::from_secs_f64(start.stop_timeout));
        for (name, value) in start.labels {
            builder = builder.label(name, value);
        }
        if start.remove_on_stop {
            builder = builder.remove_on_stop();
        }
        if start.ignore_pace {
            builder = builder.ignore_pace();
        }
        if let Some(certs) = start.certs {
            builder = builder.certs(certs);
        }
        if let Some((user, password)) = start.user.zip(start.password) {
            builder = builder.password(user, password);
        }
        if let Some(path) = start.settings_file {
            builder = builder.settings_file(path);
        }

        for table in start.tables {
            builder = self.add_table(builder, table);
        }
        for histogram in start.histograms {
            builder = match histogram.labels.len() {
                0 => self.add_histogram::<0>(builder, histogram)?,
                1 => self.add_histogram::<1>(builder, histogram)?,
                _ => self.add_histogram::<2>(builder, histogram)?,
            };
        }
        for setting in start.settings {
            builder = self.add_setting(builder, setting)?;
        }
        self.node = Some(builder.start()?);
        Ok(())
    }

    fn add_hook(&mut self, name: &str, behavior: Behavior) -> Arc<Hook> {
        let hook = Arc::new(Hook { behavior: Mutex::new(behavior), changed: Condvar::new(), calls: Mutex::default() });
        self.hooks.insert(name.to_owned(), Arc::clone(&hook));
        hook
    }

    fn add_table(&mut self, builder: NodeBuilder, spec: TableSpec) -> NodeBuilder {
        let mut options = TableOptions::new().key(spec.key).counters(spec.counters);
        if spec.partial {
            options = options.partial();
        }
        if let Some(column) = spec.requests {
            options = options.requests(&column);
        }
        if let Some(column) = spec.failures {
            options = options.failures(&column);
        }
        if let Some(column) = spec.seconds {
            options = options.seconds(&column);
        }

        let hook = self.add_hook(&spec.name, spec.behavior);
        let rows = Arc::new(Mutex::new(spec.rows));
        self.rows.insert(spec.name.clone(), Arc::clone(&rows));
        builder.try_table_with(&spec.name, move || hook.enter(Json::Null).map(|()| rows.lock().clone()), options)
    }

    fn add_histogram<const LABELS: usize>(&mut self, builder: NodeBuilder, spec: HistogramSpec) -> Result<NodeBuilder> {
        let labels = to_array::<LABELS>(&spec.labels)?;
        let histogram = match spec.bounds {
            Some(bounds) => {
                let bounds: Vec<f64> = bounds.iter().map(|bound| bound.parse()).collect::<Result<_, _>>()?;
                Histogram::with_bounds(labels, bounds)
            }
            None => Histogram::new(labels),
        };
        let builder = builder.histogram(&spec.name, &histogram);

        let observe = move |observation: &Observation| {
            histogram.observe(to_array(&observation.labels)?, observation.value.parse()?);
            Ok(())
        };
        self.histograms.insert(spec.name, Box::new(observe));
        Ok(builder)
    }

    fn add_setting(&mut self, builder: NodeBuilder, spec: SettingSpec) -> Result<NodeBuilder> {
        Ok(match spec.kind {
            SettingType::Boolean => self.register(builder, Setting::<bool>::new(spec.default()?), spec, to_json),
            SettingType::Integer => self.register(builder, Setting::<i64>::new(spec.default()?), spec, to_json),
            SettingType::Number => self.register(builder, Setting::<f64>::new(spec.default()?), spec, to_json),
            SettingType::Text => self.register(builder, Setting::<String>::new(spec.default()?), spec, to_json),
            SettingType::Duration => {
                let setting = Setting::new(Duration::from_secs_f64(spec.default()?));
                self.register(builder, setting, spec, |duration| json!(duration.as_secs_f64()))
            }
            SettingType::Enum => {
                self.register(builder, Setting::one_of(spec.default()?, spec.choices.clone()), spec, to_json)
            }
        })
    }

    fn register<T: Clone + Send + Sync + 'static>(
        &mut self,
        builder: NodeBuilder,
        setting: Setting<T>,
        spec: SettingSpec,
        to_json: fn(&T) -> Json,
    ) -> NodeBuilder {
        let key = spec.key.clone();
        let hook = self.add_hook(&key, spec.behavior);
        let settings = Arc::clone(&self.settings);
        let setting = if spec.secret { setting.secret() } else { setting };
        let setting = setting
            .description(&spec.description)
            .validate(move |value| spec.validate(&to_json(value), &settings.lock()))
            .on_change(move |value| hook.enter(to_json(value)).expect("a callback can fail only by a panic"));

        let shared = setting.clone();
        self.settings.lock().insert(key.clone(), Box::new(move || to_json(&shared.get())));
        builder.setting(&key, setting)
    }

    fn status(&self) -> Result<Json> {
        let status = self.node()?.status();
        Ok(json!({
            "revision": status.revision,
            "is_publishing": status.is_publishing(),
            "error": status.error.map(|error| error.to_string()),
            "settings_file_error": status.settings_file_error,
            "certificate_error": status.certificate_error,
            "table_errors": status.table_errors,
            "setting_errors": status.setting_errors,
            "settings_origin": origin_name(status.settings_origin)?,
        }))
    }

    fn wait(&mut self, until: Until, revision: u64, timeout: Duration) -> Result<Json> {
        let follower = self.follower()?;
        let pending = match until {
            Until::Result => follower.wait_for_result(timeout),
            Until::Change => follower.wait_for_change(self.last_awaited.as_ref().context("no earlier wait")?, timeout),
            Until::Revision => follower.wait_for_revision(revision, timeout),
            Until::Empty => follower.wait_until_empty(revision, timeout),
        };
        Ok(describe(self.last_awaited.insert(pending.wait()?)))
    }
}

impl SettingSpec {
    fn default<T: DeserializeOwned>(&self) -> Result<T> {
        Ok(T::deserialize(&self.default)?)
    }

    fn validate(&self, value: &Json, settings: &BTreeMap<String, Getter>) -> Result<(), String> {
        let is_above = self.not_above.as_ref().is_some_and(|key| value.as_i64() > settings[key]().as_i64());
        let is_below = self.not_below.as_ref().is_some_and(|key| value.as_i64() < settings[key]().as_i64());
        if is_above || is_below || self.rejects.contains(value) {
            return Err(format!("{value} is not allowed"));
        }
        Ok(())
    }
}

fn to_array<const LABELS: usize>(labels: &[String]) -> Result<[&str; LABELS]> {
    Ok(<&[String; LABELS]>::try_from(labels)?.each_ref().map(String::as_str))
}

fn to_json<T: Serialize>(value: &T) -> Json {
    json!(value)
}

fn origin_name(origin: SettingsOrigin) -> Result<Json> {
    Ok(json!(match origin {
        SettingsOrigin::Cluster => "cluster",
        SettingsOrigin::Incomplete => "incomplete",
        SettingsOrigin::File => "file",
        SettingsOrigin::Defaults => "defaults",
        _ => anyhow::bail!("the protocol has no name for {origin:?}"),
    }))
}

fn describe(result: &LiveResult<ResultRow>) -> Json {
    json!({"rows": *result.rows, "revision": result.revision, "is_current": result.is_current()})
}

/// Dropping the driver stops the node.
fn main() -> Result<()> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_ansi(false).with_writer(io::stderr).init();
    let mut driver = Driver::default();
    for line in io::stdin().lines() {
        let reply = match driver.run(serde_json::from_str(&line?)?) {
            Ok(value) => json!({"ok": value}),
            Err(error) => json!({"error": error.downcast::<unum_node::Error>()?.to_string()}),
        };
        writeln!(io::stdout(), "{reply}")?;
    }
    Ok(())
}
