//! Registration of a node's tables and settings, and their validation.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::{self, Display};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unum_proto::model::config::IN_MEMORY_LABEL;
use unum_proto::model::{ALL_TABLES_LABEL, Push};
use unum_sdk::{Certificates, Client, Error, Invalid, NodeDescription, NodeKey, OptionNames};

use crate::histogram::Histogram;
use crate::runner::{self, Options};
use crate::settings::{Settings, SettingsFile};
use crate::tables::{self, Table};
use crate::{Node, Setting, TableOptions};

const INTERVAL_DEFAULT: Duration = Duration::from_secs(5);
const INTERVAL_MIN: Duration = Duration::from_millis(100);
const INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// A node becomes stale after this many intervals without a push.
const TTL_INTERVALS: u32 = 3;

/// The shortest TTL. It outlasts a leader election, and the wait for a hung provider.
const TTL_MIN: Duration = Duration::from_secs(3);

/// Long enough to ask the cluster, and then to read the settings file.
const SETTINGS_WAIT_DEFAULT: Duration = Duration::from_secs(2);

const STOP_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);
const STOP_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// The timeout of one request to the cluster, including failover. A shorter outage is not reported.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The tables, settings and options of a [`Node`]. [`NodeBuilder::start`] reports any mistake in them.
#[must_use = "call `start` to run the node"]
pub struct NodeBuilder {
    endpoints: Vec<String>,
    key: Result<NodeKey, Invalid>,
    tables: Vec<Result<Table, Invalid>>,
    settings: Settings,
    settings_file: Option<PathBuf>,
    settings_wait: Duration,
    labels: BTreeMap<String, String>,
    version: String,
    interval: Duration,
    certs: Option<PathBuf>,
    login: Option<(String, String)>,
    removes_node: bool,
    ignores_pace: bool,
    stop_timeout: Duration,
}

/// Omits the password.
impl fmt::Debug for NodeBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeBuilder")
            .field("endpoints", &self.endpoints)
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}

impl NodeBuilder {
    pub(crate) fn new(endpoints: Vec<String>, node_type: &str, id: &str) -> Self {
        Self {
            endpoints,
            key: NodeKey::parse(node_type, id),
            tables: Vec::new(),
            settings: Settings::default(),
            settings_file: None,
            settings_wait: SETTINGS_WAIT_DEFAULT,
            labels: BTreeMap::new(),
            version: String::new(),
            interval: INTERVAL_DEFAULT,
            certs: None,
            login: None,
            removes_node: false,
            ignores_pace: false,
            stop_timeout: STOP_TIMEOUT_DEFAULT,
        }
    }

    /// Publishes the rows that `provider` returns as `cluster_NAME`. It is called before each push, on one of the
    /// node's threads.
    ///
    /// Each field of the struct `R` is a column. `Deserialize` reveals the columns even if there are no rows.
    ///
    /// | Field | Column |
    /// |---|---|
    /// | `bool` | `BOOLEAN` |
    /// | `i8` to `i128`; `u8` to `u128` | `BIGINT`; `BIGINT UNSIGNED` |
    /// | `f32`, `f64`; `Duration`, in seconds | `DOUBLE` |
    /// | Strings, `char`, enums without data, and types that serialize as strings | `TEXT` |
    /// | Lists, maps, tuples, structs and enums with data | `TEXT`, as JSON |
    /// | `Vec<u8>` | `BLOB` |
    /// | `SystemTime` | `TIMESTAMP` |
    /// | `Option<T>`, `Box<T>`, `struct Id(T)` | That of `T` |
    ///
    /// The table becomes stale if a value cannot be stored, or if the provider panics, returns over 32 MiB, or takes
    /// longer than half the interval (at least 1 second, and at most 10). The provider is never called while an earlier
    /// call is running.
    pub fn table<R, I>(self, name: &str, mut provider: impl FnMut() -> I + Send + 'static) -> Self
    where
        R: Serialize + Deserialize<'static>,
        I: IntoIterator<Item = R>,
    {
        self.try_table(name, move || Ok::<I, Infallible>(provider()))
    }

    /// Like [`NodeBuilder::table`], for a provider that can fail. The table then keeps its last rows and becomes stale,
    /// and `cluster_agents` shows the error.
    pub fn try_table<R, I, E>(self, name: &str, provider: impl FnMut() -> Result<I, E> + Send + 'static) -> Self
    where
        R: Serialize + Deserialize<'static>,
        I: IntoIterator<Item = R>,
        E: Display,
    {
        self.try_table_with(name, provider, TableOptions::new())
    }

    /// Like [`NodeBuilder::table`], with a key, counters or declared column types, or for rows that have only `Serialize`.
    pub fn table_with<R, I>(
        self,
        name: &str,
        mut provider: impl FnMut() -> I + Send + 'static,
        options: TableOptions<R>,
    ) -> Self
    where
        R: Serialize,
        I: IntoIterator<Item = R>,
    {
        self.try_table_with(name, move || Ok::<I, Infallible>(provider()), options)
    }

    /// Like [`NodeBuilder::table_with`], for a provider that can fail.
    pub fn try_table_with<R, I, E>(
        mut self,
        name: &str,
        provider: impl FnMut() -> Result<I, E> + Send + 'static,
        options: TableOptions<R>,
    ) -> Self
    where
        R: Serialize,
        I: IntoIterator<Item = R>,
        E: Display,
    {
        self.tables.push(Table::of_program(name, provider, options));
        self
    }

    /// Publishes a histogram's buckets as a table, with a column for each label, `le` and `count`. It counts the
    /// observations from this call on.
    pub fn histogram<const N: usize>(mut self, name: &str, histogram: &Histogram<N>) -> Self {
        self.tables.push(Table::of_histogram(name, histogram));
        self
    }

    /// Publishes `setting` in `cluster_config`, and lets `SET CONFIG` change it. Keep a clone to read its value.
    pub fn setting<T: Send + Sync + 'static>(mut self, key: &str, setting: Setting<T>) -> Self {
        self.settings.add(key, setting);
        self
    }

    /// Keeps the settings' last values in a file, for a start at which the cluster does not answer within a second.
    /// Secrets are left out. The directory must exist. A damaged file is logged and ignored.
    ///
    /// By default, the file is in `UNUM_STATE_DIR` or systemd's `STATE_DIRECTORY`, if the environment has either.
    pub fn settings_file(self, path: impl Into<PathBuf>) -> Self {
        Self { settings_file: Some(path.into()), ..self }
    }

    /// Sets the longest time that [`NodeBuilder::start`] waits for the cluster's settings. The default is 2 seconds.
    /// With zero, the program runs with its defaults until they arrive.
    pub fn settings_wait(self, settings_wait: Duration) -> Self {
        Self { settings_wait, ..self }
    }

    /// Sets the time between pushes, from 100 milliseconds to an hour. The default is 5 seconds.
    ///
    /// The node's TTL is three intervals, and at least 3 seconds.
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Keeps the interval even while an overloaded cluster asks its nodes to push less often. Use it only for the few
    /// nodes whose rows must stay fresh, because the others then slow down further.
    pub fn ignore_pace(self) -> Self {
        Self { ignores_pace: true, ..self }
    }

    /// Adds a label, which `nodes.labels` shows. You can add 62, because up to two of a node's 64 labels are internal.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(name.into(), value.into());
        self
    }

    /// Sets the program's version, which `nodes` and `cluster_node_infos` show.
    pub fn version(self, version: impl Into<String>) -> Self {
        Self { version: version.into(), ..self }
    }

    /// Connects over TLS with a certificate directory, as written by `unum cert issue`. Changed files are reloaded
    /// within 30 seconds. The node does not renew its certificate.
    pub fn certs(self, dir: impl Into<PathBuf>) -> Self {
        Self { certs: Some(dir.into()), ..self }
    }

    /// Logs in as a user who has the privilege `PUSH AS`. This requires [`NodeBuilder::certs`], whose directory then
    /// needs only `replicas-authority.pem`.
    pub fn password(self, user: impl Into<String>, password: impl Into<String>) -> Self {
        Self { login: Some((user.into(), password.into())), ..self }
    }

    /// Removes the node and its rows from the cluster when it stops, so that its absence raises no alert.
    pub fn remove_on_stop(self) -> Self {
        Self { removes_node: true, ..self }
    }

    /// Sets the longest time that stopping or dropping the node blocks, up to an hour. The default is 1 second.
    pub fn stop_timeout(self, stop_timeout: Duration) -> Self {
        Self { stop_timeout, ..self }
    }

    /// Starts the node's thread. A node with settings then [waits](NodeBuilder::settings_wait) for their values, so
    /// async code should call this through `spawn_blocking`. Any other node does not wait for the cluster.
    ///
    /// # Errors
    /// [`Error::Refused`] if an endpoint, name, row type, setting or option is invalid, a table has the name of a
    /// built-in one, the certificates cannot be loaded, or no thread can be started.
    pub fn start(self) -> Result<Node, Error> {
        let Self { interval, stop_timeout, removes_node, ignores_pace, mut labels, version, settings, .. } = self;
        if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&interval) {
            let remedy = format!("use {INTERVAL_MIN:?} to {INTERVAL_MAX:?}");
            return Err(Invalid::new(format!("the interval {interval:?} is out of range"), remedy).into());
        }
        if stop_timeout > STOP_TIMEOUT_MAX {
            let remedy = format!("use at most {STOP_TIMEOUT_MAX:?}");
            return Err(Invalid::new(format!("the stop timeout {stop_timeout:?} is out of range"), remedy).into());
        }
        labels.insert(ALL_TABLES_LABEL.to_owned(), "true".to_owned());
        if !settings.is_empty() {
            labels.insert(IN_MEMORY_LABEL.to_owned(), "true".to_owned());
        }
        let ttl_ms = u32::try_from((interval * TTL_INTERVALS).max(TTL_MIN).as_millis()).unwrap_or(u32::MAX);
        let ip = unum_host::collect::host_ip().to_string();
        let node = NodeDescription { key: self.key?, ip, version, labels, ttl_ms };
        // An empty push validates the description.
        Push::new(node.clone(), 1, 1, Vec::new())?;
        let tables = tables::with_node_info(self.tables.into_iter().collect::<Result<_, Invalid>>()?, &node)?;
        settings.check()?;

        let certificates = match (&self.certs, &self.login) {
            (Some(dir), None) => Some(Certificates::read(dir)?),
            (Some(dir), Some(_)) => Some(Certificates::read_ca(dir)?),
            (None, None) => None,
            (None, Some(_)) => {
                let remedy = "pass a directory with replicas-authority.pem to `NodeBuilder::certs`";
                return Err(Invalid::new("password authentication requires TLS", remedy).into());
            }
        };
        let (node_type, has_settings) = (node.key.node_type.to_string(), !settings.is_empty());
        let default_file = || has_settings.then(|| SettingsFile::default_path(&node_type, &self.endpoints)).flatten();
        let settings_file = self.settings_file.or_else(default_file).map(|path| SettingsFile { path, node_type });

        let mut client = Client::builder(self.endpoints)
            .on_socket(close_on_fork)
            .option_names(OptionNames::OF_NODE)
            .timeout(REQUEST_TIMEOUT)
            .certificates(certificates.clone());
        if let Some((user, password)) = self.login {
            client = client.password(user, password);
        }
        let options =
            Options { settings_file, client, certificates, node, interval, stop_timeout, removes_node, ignores_pace };
        let node = Node { has_settings, shared: runner::spawn(options, tables, settings)?, stop_timeout };
        node.wait_for_settings(self.settings_wait);
        Ok(node)
    }
}

#[cfg_attr(not(unix), expect(unused_variables))]
fn close_on_fork(socket: &tokio::net::TcpStream) {
    #[cfg(unix)]
    unum_close_on_fork::register(std::os::fd::AsFd::as_fd(socket));
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use unum_sdk::DataType;

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Queue {
        depth: u64,
    }

    fn builder() -> NodeBuilder {
        Node::builder(["127.0.0.1:1"], "web", "web_1")
    }

    fn with_table(builder: NodeBuilder, name: &str) -> NodeBuilder {
        builder.table(name, Vec::<Queue>::new)
    }

    #[test]
    fn start_reports_each_mistake() {
        let many_tables = (0..63).fold(builder(), |builder, number| with_table(builder, &format!("t{number}")));
        let with_options = |options| builder().table_with("queues", Vec::<Queue>::new, options);
        let flag = Setting::new(true);
        for (builder, expected) in [
            (Node::builder(Vec::<String>::new(), "web", "web_1"), "no endpoints"),
            (Node::builder(["localhost"], "web", "web_1"), "\"localhost\""),
            (Node::builder(["127.0.0.1:1"], "Web", "web_1"), "\"Web\" is not a node type"),
            (with_table(builder(), "transactions"), "transactions is the name of a built-in table"),
            (with_table(builder(), "cluster_queues"), "cluster_queues is the name of a built-in table"),
            (with_table(builder(), "Queues"), "\"Queues\" is not a table name"),
            (with_table(with_table(builder(), "queues"), "queues"), "table queues is registered twice"),
            (with_options(TableOptions::new().key(["name"])), "the rows of table queues have no field name"),
            (with_options(TableOptions::new().key(["depth"]).counters(["depth"])), "depth appears twice"),
            (
                with_options(TableOptions::new().counters(["depth"]).column("depth", DataType::Text)),
                "queues.depth is TEXT",
            ),
            (with_options(TableOptions::new().failures("depth")), "but no requests"),
            (with_options(TableOptions::new().requests("calls")), "the rows of table queues have no field calls"),
            (builder().histogram("latency", &Histogram::new(["le"])), "le"),
            (builder().histogram("latency", &Histogram::new(["node_id"])), "latency.node_id is reserved"),
            (builder().histogram("latency", &Histogram::with_bounds([], [2.0, 1.0])), "in ascending order"),
            (builder().histogram("latency", &Histogram::with_bounds([], [f64::INFINITY])), "finite"),
            (with_options(TableOptions::new().partial()), "is partial, but has no counters"),
            (with_table(with_options(TableOptions::new().key(["depth"])), "table_declarations"), "needs the name"),
            (many_tables, "63 tables; the limit is 62"),
            (builder().setting("log level", Setting::new(true)), "\"log level\" is not a config key"),
            (builder().setting("a", Setting::new(1)).setting("a", Setting::new(2)), "setting a is registered twice"),
            (builder().setting("a", flag.clone()).setting("b", flag), "setting b is registered twice"),
            (builder().setting("a", Setting::new(f64::NAN)), "the default of setting a is invalid"),
            (builder().setting("a", Setting::new("x".repeat(5000))), "the value of a has 5000 bytes"),
            (builder().setting("a", Setting::one_of("x", ["y"])), "the default of setting a is invalid"),
            (builder().setting("a", Setting::one_of("x", ["x", "y,z"])), "invalid choice \"y,z\""),
            (builder().interval(Duration::ZERO), "the interval 0ns is out of range"),
            (builder().interval(Duration::MAX), "is out of range"),
            (builder().stop_timeout(Duration::MAX), "the stop timeout"),
            (builder().label("zone", "x".repeat(300)), "a label of node web/web_1"),
            (builder().password("ann", "secret"), "NodeBuilder::certs"),
        ] {
            let error = builder.start().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[tokio::test]
    async fn node_starts_and_stops_without_a_cluster_on_a_current_thread_runtime() {
        builder().interval(Duration::ZERO).start().unwrap_err();
        // It accepts connections, and never answers.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = Node::builder([silent.local_addr().unwrap().to_string()], "web", "web_1").start().unwrap();
        let pending = node.push_now();
        assert_eq!(node.status().revision, None);
        node.stop();
        assert!(pending.await.is_err());
        assert!(matches!(node.push_now().wait(), Err(Error::Refused(_))));
    }
}
