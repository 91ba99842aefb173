//! A node's tables, and the calls of their providers.
//!
//! `columns` has a table's columns, which come from its `options`, from a `probe` of its row type, or from its `rows`.
//! `declarations` tells the cluster about keys and counters.

mod columns;
mod declarations;
mod options;
mod probe;
mod rows;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub(crate) use declarations::Declarations;
use futures::future::maybe_done;
pub use options::TableOptions;
use serde::Serialize;
use tokio::sync::oneshot::Receiver;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::timeout;
use unum_host::EmbeddedCollector;
use unum_proto::model::limits::{PUSH_TABLES_MAX, REFUSAL_BYTES_MAX};
use unum_proto::schemas::is_built_in;
use unum_proto::thread;
use unum_sdk::{Invalid, NodeDescription, TableSnapshot};

use self::columns::Columns;
use self::declarations::Declared;
use crate::Histogram;
use crate::panics::{catch, lock};

/// A push also has `node_info` and `config`.
const TABLES_MAX: usize = PUSH_TABLES_MAX - 2;

/// The bounds of the time that a push waits for a provider, which is otherwise half the interval. The upper one is
/// below the 15 seconds in which a new lease needs its first push.
const PROVIDER_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const PROVIDER_TIMEOUT_MAX: Duration = Duration::from_secs(10);

/// How long a provider runs before the next one starts beside it. Quick providers thus need one thread at a time.
const HEAD_START: Duration = Duration::from_millis(20);

/// A snapshot, or why there is none. A table has none without a cause while its columns are unknown.
type Reading = Result<Option<TableSnapshot>, String>;

type Provider = Box<dyn FnMut() -> Reading + Send>;

pub(crate) struct Table {
    name: String,
    provider: Arc<Mutex<Provider>>,
    /// A call that has outlasted its push.
    late_call: Option<Receiver<Reading>>,
    declared: Option<Declared>,
}

impl Table {
    fn new(name: &str, provider: Provider) -> Self {
        Self { name: name.to_owned(), provider: Arc::new(Mutex::new(provider)), late_call: None, declared: None }
    }

    pub(crate) fn of_program<R, I, E>(
        name: &str,
        mut provider: impl FnMut() -> Result<I, E> + Send + 'static,
        options: TableOptions<R>,
    ) -> Result<Self, Invalid>
    where
        R: Serialize,
        I: IntoIterator<Item = R>,
        E: Display,
    {
        check_name(name)?;
        let mut columns = options.columns(name)?;
        let declared = options.declaration(name)?;
        let checked = declared.as_ref().map(|declared| declared.declaration.clone());
        let check = move |columns: &Columns| checked.iter().try_for_each(|declaration| columns.check(declaration));
        check(&columns)?;
        let read = move || -> Reading {
            let values = provider().map_err(|error| format!("{error:#}"))?;
            let table = rows::convert(&mut columns, values)?;
            check(&columns).map_err(|invalid| invalid.to_string())?;
            Ok(table.map(unum_sdk::Table::snapshot))
        };
        Ok(Self { declared, ..Self::new(name, Box::new(read)) })
    }

    pub(crate) fn of_histogram<const N: usize>(name: &str, histogram: &Histogram<N>) -> Result<Self, Invalid> {
        check_name(name)?;
        let schema = histogram.schema(name)?;
        let mut key = Vec::from_iter(schema.columns.iter().map(|column| column.name.clone()));
        let counters = key.split_off(key.len() - 1);
        let declared = Some(Declared::new(name, key, counters)?);

        // A node's counters start at zero, even if an earlier node has published the histogram.
        let (histogram, start) = (histogram.clone(), histogram.counts());
        let read = move || Ok(Some(unum_sdk::Table::of(schema.clone(), histogram.rows_since(&start)).snapshot()));
        Ok(Self { declared, ..Self::new(name, Box::new(read)) })
    }

    /// Calls the provider, unless it is still running. The rows of a late call are outdated, and are discarded.
    async fn read(&mut self, limit: Duration) -> Reading {
        let late = || format!("the provider has not returned within {limit:?}");
        self.late_call.take_if(|call| !matches!(call.try_recv(), Err(TryRecvError::Empty)));
        if self.late_call.is_some() {
            return Err(late());
        }
        let provider = Arc::clone(&self.provider);
        let call = thread::spawn("unum-provider", move || {
            let mut provider = lock(&provider);
            catch(&mut *provider).unwrap_or_else(|panic| Err(format!("the provider panicked: {panic}")))
        });
        let mut call = call.map_err(|error| error.to_string())?;
        let returned = timeout(limit, &mut call).await;
        let Ok(reading) = returned else {
            self.late_call = Some(call);
            return Err(late());
        };
        reading.map_err(|error| error.to_string())?
    }
}

fn check_name(name: &str) -> Result<(), Invalid> {
    if is_built_in(name) {
        let what = format!("{name} is the name of a built-in table, or is reserved");
        return Err(Invalid::new(what, "choose another, for example with your program's name as a prefix"));
    }
    Ok(())
}

/// Checks the program's tables as a whole, and adds `node_info`.
pub(crate) fn with_node_info(mut tables: Vec<Table>, node: &NodeDescription) -> Result<Vec<Table>, Invalid> {
    if tables.len() > TABLES_MAX {
        return Err(Invalid::new(
            format!("the node has {} tables", tables.len()),
            format!("the limit is {TABLES_MAX}"),
        ));
    }
    let mut names = BTreeSet::new();
    if let Some(table) = tables.iter().find(|table| !names.insert(table.name.clone())) {
        return Err(Invalid::new(format!("table {} is registered twice", table.name), "give each table its own name"));
    }
    declarations::check(&tables)?;
    let (node, mut collector) = (node.clone(), None::<EmbeddedCollector>);
    let read = move || -> Reading {
        collector.get_or_insert_default().collect(&node).map(Some).map_err(|error| error.to_string())
    };
    // Its first reading is slow, and overlaps with the others if it comes first.
    tables.insert(0, Table::new("node_info", Box::new(read)));
    Ok(tables)
}

/// How long a regular push waits for a provider.
pub(crate) fn provider_timeout(interval: Duration) -> Duration {
    (interval / 2).clamp(PROVIDER_TIMEOUT_MIN, PROVIDER_TIMEOUT_MAX)
}

/// Returns the snapshots, and the causes of the tables that have none.
pub(crate) async fn read_all(tables: &mut [Table], limit: Duration) -> (Vec<TableSnapshot>, BTreeMap<String, String>) {
    let mut calls = Vec::with_capacity(tables.len());
    for table in tables {
        let name = table.name.clone();
        let mut call = Box::pin(maybe_done(table.read(limit)));
        // A call that is still running is awaited below.
        let _ = timeout(HEAD_START, call.as_mut()).await;
        calls.push((name, call));
    }
    let (mut snapshots, mut errors) = (Vec::new(), BTreeMap::new());
    for (name, mut call) in calls {
        call.as_mut().await;
        match call.as_mut().take_output().expect("the call is done") {
            Ok(snapshot) => snapshots.extend(snapshot),
            Err(why) => {
                errors.insert(name, why[..why.floor_char_boundary(REFUSAL_BYTES_MAX)].to_owned());
            }
        }
    }
    (snapshots, errors)
}
