//! The catalog as it was at one sample, for `AS OF`.
//!
//! The state has that sample's nodes and the tables that the statement reads. Accounts and views stay the current ones.
//! Pushed tables get their schema and an empty snapshot per node, and their scans stream the rows from the files. Only
//! the tables behind a system table are loaded in full.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::execution::memory_pool::MemoryReservation;
use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::history::Sample;
use unum_catalog::{Provenance, SampleRecord, Snapshot, State};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_dialect::syntax::names::{DEFAULT_SCHEMA, HISTORY, cluster_table, system_schema};
use unum_dialect::warnings;
use unum_history::{Reservation, ScanRequest, Store};
use unum_proto::model::{Diagnostic, DiagnosticCode, TableName};

use super::files;
use super::samples::{self, Point};
use crate::exec::shared_memory::Account;
use crate::history::history_error;
use crate::tables::past::Past;
use crate::tables::read_context::{ReadContext, Reads};
use crate::tables::unum::nodes;
use crate::{Error, Named};

/// How much larger rows are in memory than in their stored size, estimated.
const MEMORY_FACTOR: usize = 2;

/// The pushed tables that a statement needs.
#[derive(Debug, Default)]
struct Needed {
    streamed: BTreeSet<TableName>,
    loaded: BTreeSet<TableName>,
}

impl Needed {
    /// Expands views to their tables, and rejects tables that the sample does not contain.
    fn of(view: &ReadContext, sample: &Sample, named: Vec<(String, String)>) -> Result<Self, Error> {
        let mut needed = Self::default();
        let nested =
            |name: &str| format!("view {name} does not support AS OF, because it has its own; remove the clause");
        for (schema, name) in view.expand_views(named, nested)? {
            let system = view.system_table(&schema, &name);
            let (tables, pushed) = match system.map(|table| table.reads) {
                _ if system.is_some_and(nodes::is) => continue,
                // The tables of other schemas can depend on more than their pushed table.
                Some(Reads::Pushed(pushed)) if schema == INFORMATION_SCHEMA => (&mut needed.loaded, pushed),
                None if system_schema(&schema) == DEFAULT_SCHEMA => {
                    (&mut needed.streamed, cluster_table(&name).unwrap_or(&name))
                }
                _ => return Err(not_sampled(&schema, &name)),
            };
            if pushed == AUDIT_TABLE {
                return Err(not_sampled(&schema, &name));
            }
            let is_stored = |table: &TableName| view.state.history().schema_at(table, sample.id).is_some();
            tables.insert(pushed.parse().ok().filter(is_stored).ok_or_else(|| {
                let why = format!(
                    "table {pushed} is not in {}: it did not exist, or was excluded or purged; see \
                     information_schema.history_tables",
                    samples::describe(sample)
                );
                Error::Unknown(Named::Table, why)
            })?);
        }
        needed.streamed.retain(|table| !needed.loaded.contains(table));
        Ok(needed)
    }
}

fn not_sampled(schema: &str, name: &str) -> Error {
    let why = match schema {
        HISTORY => "it has the rows of all samples; replace the clause with a condition on sampled_at",
        _ => "it is not sampled; remove the clause to read its current rows",
    };
    Error::Invalid(format!("table {schema}.{name} does not support AS OF, because {why}"))
}

/// The sample that an `AS OF` clause selects.
pub(crate) fn sample_at(view: &ReadContext, point: Point) -> Result<Sample, Error> {
    let sample = samples::at(view.state.history(), point)?;
    if matches!(point, Point::Time(_)) {
        warnings::add(Diagnostic::new(
            DiagnosticCode::SampleRead,
            format!("AS OF read {}", samples::describe(&sample)),
        ));
    }
    Ok(sample)
}

/// Builds a read context in which these tables have their contents at a sample. Its state is charged to `memory`.
pub(crate) async fn view_at(
    view: &Arc<ReadContext>,
    sample: Sample,
    tables: Vec<(String, String)>,
    memory: MemoryReservation,
    account: &Arc<Account>,
) -> Result<ReadContext, Error> {
    let needed = Needed::of(view, &sample, tables)?;
    let store = files::store(view, &[sample]).await?;
    let (current, reader) = (Arc::clone(view), Arc::clone(account));
    let (past, loading) = files::blocking(account, move || load(&store, &current, &sample, &needed, &reader)).await??;
    drop(loading);
    memory.try_grow(usize::try_from(past.bytes()).unwrap_or(usize::MAX).saturating_mul(MEMORY_FACTOR))?;
    let mut state = State::clone(&view.state);
    (state.nodes, state.tables) = (past.nodes, past.tables);
    Ok(view.with_past(Arc::new(state), Past { as_of: Some(sample), memory: Some(Arc::new(memory)), ..Past::default() }))
}

/// Returns the state, and the reservation that accounts for it.
fn load(
    store: &Store,
    view: &ReadContext,
    sample: &Sample,
    needed: &Needed,
    account: &Arc<Account>,
) -> Result<(State, Reservation), Error> {
    let mut memory = account.reservation();
    let loaded: Vec<TableName> = needed.loaded.iter().cloned().collect();
    let mut records =
        store.records(sample.into(), &loaded, &None, view.limits.memory_bytes, &mut memory).map_err(history_error)?;
    for table in &needed.streamed {
        let version = view.state.history().schema_at(table, sample.id);
        records.extend(version.map(|version| SampleRecord::Schema(version.schema.value().clone())));
        let mut request = ScanRequest::new(table.clone(), vec![sample.into()]);
        request.with_rows = false;
        request.budget = Some(Arc::clone(account) as _);
        for item in store.scan(request).map_err(history_error)? {
            let item = item.map_err(history_error)?;
            for reading in &item.readings {
                let Provenance { collected_at_us, received_at_us, revision } = reading.came;
                let snapshot = Snapshot { rows: Default::default(), collected_at_us, received_at_us, revision };
                records.push(SampleRecord::Snapshot(item.node.clone(), table.clone(), snapshot));
            }
        }
    }
    State::of_sample(sample.revision, records)
        .map(|state| (state, memory))
        .map_err(|why| Error::Internal(format!("sample {} is inconsistent: {why}", sample.id)))
}
