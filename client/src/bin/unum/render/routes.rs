//! The rows that the program may be using, for `--publish`.
//!
//! The cluster must list a row from before the program can use it until after it has stopped using it. A backend that
//! withdraws, and then sees that no proxy lists it, can then exit.

use std::collections::HashSet;
use std::sync::Arc;

use unum_proto::model::{PROVENANCE_COLUMNS, TableName};
use unum_sdk::{Client, DiagnosticCode, Error, NodeKey};

use super::report::{self, Reporter};
use super::workers::{self, Workers};
use crate::followed::Row;

pub(super) type RowSet = HashSet<Row, ahash::RandomState>;

#[derive(Debug)]
pub(super) struct Routes {
    client: Client,
    table: TableName,
    node: NodeKey,
    has_inherited: bool,
    has_reloaded: bool,
    /// The rows of the latest result, whether or not they are in the file yet.
    wanted: RowSet,
    /// The rows of the file, and of every file since the last successful reload.
    loaded: RowSet,
    /// The workers that reloads have replaced, with the rows that they have.
    draining: Vec<(Workers, RowSet)>,
    /// The rows that the cluster has listed without interruption since before the latest result.
    announced: Arc<RowSet>,
}

impl Routes {
    pub(super) fn new(client: Client, table: TableName, node: NodeKey) -> Self {
        let (wanted, loaded, draining, announced) = Default::default();
        Self { client, table, node, has_inherited: false, has_reloaded: false, wanted, loaded, draining, announced }
    }

    /// Fails if a table cannot have the columns of these rows.
    pub(super) fn check_columns(&self, rows: &[Row]) -> Result<(), Error> {
        let Some(row) = rows.first() else { return Ok(()) };
        let names = Vec::from_iter(row.cells().iter().map(|(name, _)| name.clone()));
        let refusal = |why| Error::Refused(format!("--publish: {why}; give the column another name with AS"));
        if let Some(name) = names.iter().find(|name| PROVENANCE_COLUMNS.contains(&name.as_str())) {
            return Err(refusal(format!("every published table already has the column {name}")));
        }
        report::routes_table(&self.table, &names).map(drop).map_err(|invalid| refusal(invalid.to_string()))
    }

    /// Takes over the rows of the previous process, which the program is probably still using. It does so only once.
    pub(super) async fn inherit(&mut self) -> Result<(), Error> {
        if self.has_inherited {
            return Ok(());
        }
        let sql = format!("SELECT * FROM last_known.`{}` WHERE node_type = ? AND node_id = ?", self.table);
        let name = [self.node.node_type.as_str().into(), self.node.id.as_str().into()];
        let rows = match self.client.query_with(&sql, name).await {
            Err(error) if error.diagnostic().code == DiagnosticCode::UnknownTable => Vec::new(),
            result => result?.decode::<Row>()?,
        };
        self.loaded.extend(rows.iter().map(without_provenance));
        self.has_inherited = true;
        Ok(())
    }

    pub(super) fn set_wanted(&mut self, rows: &[Row]) {
        self.wanted = rows.iter().cloned().collect();
        // The program may be using a file that no renderer has published.
        if !self.has_reloaded {
            self.record_file(rows);
        }
    }

    pub(super) fn has_removals(&self) -> bool {
        !self.loaded.is_subset(&self.wanted)
    }

    /// Reports the rows that the cluster must list, and returns them. Until those of the previous process are known,
    /// they stay as they are.
    pub(super) fn publish(&mut self, reporter: &Reporter) -> Arc<RowSet> {
        if !self.has_inherited {
            return Arc::default();
        }
        let mut listed = self.wanted.clone();
        let in_use = self.draining.iter().flat_map(|(_, rows)| rows).chain(&self.loaded);
        listed.extend(in_use.filter(|row| !self.wanted.contains(row)).cloned());
        let listed = Arc::new(listed);
        if !self.announced.is_subset(&listed) {
            self.announced = Arc::new(self.announced.intersection(&listed).cloned().collect());
        }
        reporter.set_routes(Arc::clone(&listed));
        listed
    }

    pub(super) fn is_announced(&self, row: &Row) -> bool {
        self.announced.contains(row)
    }

    /// Records that the cluster lists these rows, and that a result has arrived since.
    pub(super) fn set_announced(&mut self, rows: Arc<RowSet>) {
        self.announced = rows;
    }

    /// Records a new file, which the program may read at any time.
    pub(super) fn record_file(&mut self, rows: &[Row]) {
        let new = Vec::from_iter(rows.iter().filter(|row| !self.loaded.contains(row)).cloned());
        self.loaded.extend(new);
    }

    /// Records that the program uses these rows, apart from its `old` workers.
    pub(super) fn record_reload(&mut self, rows: &[Row], mut old: Workers) {
        self.has_reloaded = true;
        let earlier = std::mem::replace(&mut self.loaded, rows.iter().cloned().collect());
        old.retain(|worker| !self.draining.iter().any(|(known, _)| known.contains(worker)));
        if !old.is_empty() {
            self.draining.push((old, earlier));
        }
    }

    pub(super) fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }

    /// Lets go of the rows of workers that have exited. Returns whether there were any.
    pub(super) fn release_exited(&mut self) -> Result<bool, String> {
        for (workers, _) in &mut self.draining {
            *workers = workers::still_running(workers)?;
        }
        Ok(self.draining.extract_if(.., |(workers, _)| workers.is_empty()).count() > 0)
    }
}

/// Removes the columns that the cluster adds to a pushed row.
fn without_provenance(row: &Row) -> Row {
    let status = if row.get("node_status").is_some() { "node_status" } else { "status" };
    let own = row.cells().iter().filter(|(name, _)| name != status && !PROVENANCE_COLUMNS.contains(&name.as_str()));
    own.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn row_that_is_withdrawn_before_the_first_reload_counts_as_in_use() {
        let client = Client::builder(["127.0.0.1:1"]).build().unwrap();
        let mut routes = Routes::new(client, "routes".parse().unwrap(), NodeKey::parse("render", "a").unwrap());
        let rows = ["kept", "withdrawn"].map(|name| Row::from_iter([("name".to_owned(), name.into())]));
        for is_in_use in [true, false] {
            routes.set_wanted(&rows);
            routes.set_wanted(&rows[..1]);
            assert_eq!(routes.loaded.contains(&rows[1]), is_in_use);
            routes.record_reload(&rows[..1], Workers::new());
        }
    }
}
