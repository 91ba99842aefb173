//! What `unum render` and `unum wait` share: a query from the command line, and rows with any columns.

use std::fmt;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Once};
use std::time::Duration;

use clap::Args;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value as Json;
use unum_sdk::{Client, Error, Follower, LiveResult, Value, live};

use crate::sql::read_script_file;

/// How often a follower without a result is asked for its error.
const ERROR_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub(crate) struct QueryArgs {
    /// The SELECT to follow.
    #[arg(short = 'e', long, value_name = "SQL", required_unless_present = "sql_file")]
    sql: Option<String>,
    /// File with the SELECT to follow.
    #[arg(short = 'f', long, value_name = "FILE", conflicts_with = "sql")]
    sql_file: Option<PathBuf>,
    /// Text for the query's next ? placeholder. Can be repeated.
    #[arg(long = "param", value_name = "TEXT", allow_hyphen_values = true)]
    parameters: Vec<String>,
}

impl QueryArgs {
    pub(crate) fn text(&self) -> Result<String, Error> {
        match &self.sql_file {
            Some(path) => read_script_file(path),
            None => Ok(self.sql.clone().unwrap_or_default()),
        }
    }

    pub(crate) fn file(&self) -> Option<&Path> {
        self.sql_file.as_deref()
    }

    pub(crate) fn parameters(&self) -> Vec<Value> {
        self.parameters.iter().cloned().map(Value::from).collect()
    }

    pub(crate) fn follow(&self, client: &Client, text: &str) -> Follower<Row> {
        live::follow_cloning(client, text, self.parameters())
    }

    /// Waits for the first result through any outage, but fails if the cluster refuses the query.
    pub(crate) async fn first_result(&self, follower: &Follower<Row>) -> Result<LiveResult<Row>, Error> {
        let warning = Once::new();
        loop {
            match follower.wait_for_result(ERROR_POLL_INTERVAL).await {
                Err(error) if error.is_outage() => {
                    if let Some(error) = follower.error() {
                        warning.call_once(|| tracing::warn!(%error, "there is no result yet; retrying"));
                    }
                }
                outcome => return outcome.map_err(|error| self.locate(error)),
            }
        }
    }

    /// Adds the query's file to the error of a statement, which names any line.
    pub(crate) fn locate(&self, error: Error) -> Error {
        let (Error::Statement(_), Some(path)) = (&error, &self.sql_file) else { return error };
        Error::Refused(format!("{}: {error}", path.display()))
    }
}

/// A row of any result. Text that is a JSON list or object has that structure.
///
/// Rows are compared by their digests, because each result's rows pass through several sets.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    /// Two hashes with this process's random keys, so that no node can cause a collision.
    pub(crate) digest: [u64; 2],
    pub(crate) cells: Arc<Cells>,
}

/// The names and values of a row, in the query's order.
#[derive(Debug)]
pub(crate) struct Cells(pub(crate) Box<[(String, Json)]>);

impl Cells {
    pub(crate) fn get(&self, column: &str) -> Option<&Json> {
        self.0.iter().find(|(name, _)| name == column).map(|(_, value)| value)
    }
}

impl Row {
    pub(crate) fn cells(&self) -> &[(String, Json)] {
        &self.cells.0
    }

    pub(crate) fn get(&self, column: &str) -> Option<&Json> {
        self.cells.get(column)
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Eq for Row {}

impl Hash for Row {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest[0]);
    }
}

impl FromIterator<(String, Json)> for Row {
    fn from_iter<I: IntoIterator<Item = (String, Json)>>(cells: I) -> Self {
        static KEYS: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        let cells = Box::<[_]>::from_iter(cells);
        let mut hasher = KEYS.build_hasher();
        cells.hash(&mut hasher);
        let first = hasher.finish();
        hasher.write_u8(1);
        Self { digest: [first, hasher.finish()], cells: Arc::new(Cells(cells)) }
    }
}

/// A JSON object on one line.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cells = self.cells().iter().map(|(name, value)| format!("{}: {value}", Json::from(name.as_str())));
        write!(f, "{{{}}}", Vec::from_iter(cells).join(", "))
    }
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(RowVisitor)
    }
}

struct RowVisitor;

impl<'de> Visitor<'de> for RowVisitor {
    type Value = Row;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a row")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Row, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
