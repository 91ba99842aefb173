//! Names fetched from the live catalog for completion.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_sdk::Client;

/// How long cached names are used before a refresh.
const FRESH_FOR: Duration = Duration::from_secs(10);

/// Timeout for each query that fetches names. They run in the background, so it allows for a slow link.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Limit on the cached names of one kind, far above what completion needs.
const NAMES_MAX: usize = 50_000;

/// Completion candidates. Schema, table and column names are lowercase.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Names {
    /// Columns by table, tables by schema.
    pub schemas: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// Uppercase SQL keywords, excluding function names.
    pub keywords: Vec<String>,
    /// The type and ID of each node.
    pub nodes: Vec<(String, String)>,
    /// Pairs of a node type and one of its settings.
    pub settings: Vec<(String, String)>,
    /// The size of `cluster_config` when `settings` was read. It is large, so it is read again only if this changes.
    pub config_rows: Option<u64>,
}

/// A cache of the catalog's names, shared by its clones.
#[derive(Debug, Clone)]
pub(crate) struct LiveNames {
    client: Client,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Debug, Default)]
struct Cache {
    names: Arc<Names>,
    loaded_at: Option<Instant>,
    is_loading: bool,
}

impl LiveNames {
    /// The cache is empty until the first refresh.
    pub(crate) fn new(client: Client) -> Self {
        Self { client: client.with_timeout(TIMEOUT), cache: Arc::default() }
    }

    pub(crate) fn get(&self) -> Arc<Names> {
        Arc::clone(&self.cache.lock().names)
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.cache.lock().is_loading
    }

    /// Reloads stale names in the background. After a failure, the old ones remain and the next call tries again.
    pub(crate) fn refresh(&self) {
        let mut cache = self.cache.lock();
        if cache.is_loading || cache.loaded_at.is_some_and(|at| at.elapsed() < FRESH_FOR) {
            return;
        }
        cache.is_loading = true;
        // The task can be detached, because its queries have a timeout.
        tokio::spawn(self.clone().load());
    }

    async fn load(self) {
        let fetched = fetch(&self.client, &self.get()).await;
        let mut cache = self.cache.lock();
        cache.is_loading = false;
        if let Some(names) = fetched {
            (cache.names, cache.loaded_at) = (Arc::new(names), Some(Instant::now()));
        }
    }
}

async fn fetch(client: &Client, previous: &Names) -> Option<Names> {
    let sql = format!("SELECT table_schema, table_name, column_name FROM information_schema.columns LIMIT {NAMES_MAX}");
    let result = client.query_aside(&sql).await.ok()?;
    let mut names = Names::default();
    for row in result.rows() {
        let [schema, table, column] = ["table_schema", "table_name", "column_name"]
            .map(|name| row.get::<String>(name).unwrap_or_default().to_lowercase());
        names.schemas.entry(schema).or_default().entry(table).or_default().push(column);
    }
    let keywords = client.query_aside("SELECT word FROM information_schema.keywords ORDER BY word").await.ok()?;
    names.keywords = keywords.rows().filter_map(|row| row.get("word").ok()).collect();
    // A user who may not read these tables still gets the other names.
    names.nodes = pairs(client, "id", "nodes").await.unwrap_or_default();
    let sql = "SELECT table_rows FROM information_schema.tables WHERE table_schema = 'unum' AND table_name = 'cluster_config'";
    let config_rows = client.query_aside(sql).await.ok()?.rows().next().and_then(|row| row.get("table_rows").ok());
    (names.settings, names.config_rows) = (previous.settings.clone(), previous.config_rows);
    if config_rows != previous.config_rows
        && let Some(settings) = pairs(client, "key", "cluster_config").await
    {
        (names.settings, names.config_rows) = (settings, config_rows);
    }
    Some(names)
}

/// The distinct values of a column for each node type.
async fn pairs(client: &Client, column: &str, table: &str) -> Option<Vec<(String, String)>> {
    let sql = format!("SELECT DISTINCT node_type, `{column}` FROM {table} LIMIT {NAMES_MAX}");
    let result = client.query_aside(&sql).await.ok()?;
    let pairs = result.rows().filter_map(|row| Some((row.get("node_type").ok()?, row.get::<String>(column).ok()?)));
    // Nodes choose these names, and a completion is inserted into the statement without escaping.
    Some(pairs.filter(|(_, name)| name.chars().all(is_path_char)).collect())
}

/// Whether a setting or a node name with this character can be completed.
pub(crate) fn is_path_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-' | '/')
}
