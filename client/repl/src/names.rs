//! Names fetched from the live catalog for completion.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_sdk::Client;

/// How long cached names are used before a refresh.
const FRESH_FOR: Duration = Duration::from_secs(10);

/// Timeout for the queries that fetch the names.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Limit on cached columns, far above what completion needs.
const COLUMNS_MAX: usize = 50_000;

/// Completion candidates. Schema, table and column names are lowercase.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Names {
    /// Columns by table, tables by schema.
    pub schemas: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// Uppercase SQL keywords, excluding function names.
    pub keywords: Vec<String>,
}

/// A cache of the catalog's names, shared by its clones.
#[derive(Debug, Clone)]
pub(crate) struct LiveNames {
    client: Client,
    known: Arc<Mutex<(Arc<Names>, Option<Instant>)>>,
}

impl LiveNames {
    /// The cache is empty until the first refresh.
    pub(crate) fn new(client: Client) -> Self {
        Self { client: client.with_timeout(TIMEOUT), known: Arc::default() }
    }

    pub(crate) fn get(&self) -> Arc<Names> {
        Arc::clone(&self.known.lock().0)
    }

    /// Reloads stale names. Keeps the old ones on failure, because completion is best effort.
    pub(crate) async fn refresh(&self) {
        let fresh = |asked: &Instant| asked.elapsed() < FRESH_FOR;
        {
            let mut known = self.known.lock();
            if known.1.as_ref().is_some_and(fresh) {
                return;
            }
            known.1 = Some(Instant::now());
        }
        if let Some(names) = fetch(&self.client).await {
            self.known.lock().0 = Arc::new(names);
        }
    }
}

async fn fetch(client: &Client) -> Option<Names> {
    let sql =
        format!("SELECT table_schema, table_name, column_name FROM information_schema.columns LIMIT {COLUMNS_MAX}");
    let result = client.query_aside(&sql).await.ok()?;
    let mut names = Names::default();
    for row in result.rows() {
        let [schema, table, column] = ["table_schema", "table_name", "column_name"]
            .map(|name| row.get::<String>(name).unwrap_or_default().to_lowercase());
        names.schemas.entry(schema).or_default().entry(table).or_default().push(column);
    }
    let keywords = client.query_aside("SELECT word FROM information_schema.keywords ORDER BY word").await.ok()?;
    names.keywords = keywords.rows().filter_map(|row| row.get("word").ok()).collect();
    Some(names)
}
