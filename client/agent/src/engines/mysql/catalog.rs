//! The tables that describe databases, tables and indexes.
//!
//! The server opens every table to report its size, so one scan serves all of them. Columns and indexes are read again
//! only after a table was created or altered.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use mysql_async::{Conn, Error};

use super::flavor::Flavor;
use super::gaps::{self, Parts};
use super::sequences;
use super::session::{integer, named, rows};
use super::workload::{OBJECTS_MAX, SYSTEM_SCHEMAS, TABLE_KEY, index_reads, join, too_many_tables};
use crate::readers::definitions::Listing;
use crate::readers::rows::{Named, text, text_ref};
use crate::source::SourceSpec;

/// The tables that [`Catalog::read`] provides.
pub(super) const TABLES: [&str; 5] =
    ["table_sizes", "database_sizes", "table_activity", "index_usage", "sequence_usage"];

/// How long other tables use a scan. That of `table_sizes` lasts longer, because that table renews it as often as
/// the cost budget allows.
const SCAN_AGE_MAX: Duration = Duration::from_secs(30);
const SIZES_SCAN_AGE_MAX: Duration = Duration::from_secs(1800);

/// A table's creation time is in whole seconds, so it can miss a change.
const DEFINITIONS_AGE_MAX: Duration = Duration::from_secs(3600);

/// Longer lists of columns or indexes are not kept.
const DEFINITIONS_MAX: usize = 50_000;

/// The number of tables in one query of MariaDB. About 1,000 fill its default 16 MiB for a temporary table in memory.
const SLICE_TABLES: usize = 700;

#[derive(Debug)]
struct Table {
    schema: String,
    name: String,
    engine: Option<String>,
    is_sequence: bool,
    created_at: Option<String>,
    row_count: Option<u64>,
    data_bytes: Option<u64>,
    index_bytes: Option<u64>,
    free_bytes: Option<u64>,
    next_id: Option<u64>,
}

impl Table {
    fn of(row: &Named) -> Self {
        let number = |column| text_ref(row, column).and_then(|text| text.parse::<u64>().ok());
        Self {
            schema: text(row, "table_schema").unwrap_or_default(),
            name: text(row, "table_name").unwrap_or_default(),
            engine: text(row, "engine"),
            is_sequence: text_ref(row, "table_type") == Some("SEQUENCE"),
            created_at: text(row, "create_time"),
            row_count: number("table_rows"),
            data_bytes: number("data_length"),
            index_bytes: number("index_length"),
            free_bytes: number("data_free"),
            next_id: number("auto_increment"),
        }
    }

    fn key(&self) -> [Option<&str>; 2] {
        [Some(self.schema.as_str()), Some(self.name.as_str())]
    }

    fn total_bytes(&self) -> Option<u64> {
        Some(self.data_bytes?.saturating_add(self.index_bytes?))
    }

    /// A row of `table_sizes`, with the size that `table_activity` has.
    fn row(&self) -> Named {
        named([
            ("schema_name", self.schema.clone().into()),
            ("table_name", self.name.clone().into()),
            ("engine", self.engine.clone().into()),
            ("row_count", self.row_count.into()),
            ("data_bytes", self.data_bytes.into()),
            ("index_bytes", self.index_bytes.into()),
            ("total_bytes", self.total_bytes().into()),
            ("free_bytes", self.free_bytes.into()),
        ])
    }
}

fn key(row: &Named) -> [Option<&str>; 2] {
    TABLE_KEY.map(|column| text_ref(row, column))
}

/// The results of queries about the tables' definitions, each with its time.
#[derive(Debug, Default)]
struct Definitions(HashMap<String, (Vec<Named>, Instant)>);

impl Definitions {
    async fn rows(&mut self, conn: &mut Conn, sql: &str) -> Result<Vec<Named>, Error> {
        if let Some((found, _)) = self.0.get(sql).filter(|(_, at)| at.elapsed() < DEFINITIONS_AGE_MAX) {
            return Ok(found.clone());
        }
        let found = rows(conn, &format!("{sql} LIMIT {OBJECTS_MAX}")).await?;
        if found.len() <= DEFINITIONS_MAX {
            self.0.insert(sql.to_owned(), (found.clone(), Instant::now()));
        }
        Ok(found)
    }
}

#[derive(Debug, Default)]
pub(super) struct Catalog {
    /// The largest first.
    tables: Vec<Table>,
    expires_at: Option<Instant>,
    /// Changes when a table is created, altered or dropped.
    version: u64,
    definitions: Definitions,
}

impl Catalog {
    /// The rows of one of [`TABLES`], of which the first `most` are needed.
    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        spec: &SourceSpec,
        most: usize,
    ) -> Result<Vec<Named>, Error> {
        self.refresh(parts).await?;
        if self.tables.len() >= OBJECTS_MAX {
            parts.missing.push(too_many_tables(parts.table));
        }
        match parts.table {
            "table_sizes" => {
                let visible: BTreeSet<String> = self.tables.iter().map(|table| table.schema.clone()).collect();
                let checked = gaps::databases_besides(parts, &visible, |name| spec.excludes(name)).await;
                parts.or_missing("databases without a grant", checked).map(|()| self.largest(most))
            }
            "database_sizes" => Ok(self.database_sizes(most)),
            "table_activity" => self.table_activity(parts.conn, most).await,
            "index_usage" => self.index_usage(parts.conn, most).await,
            _ => self.sequence_usage(parts, most).await,
        }
    }

    /// The visible tables of each database, with their creation time, which `ALTER TABLE` renews. `None` if there are
    /// too many to list.
    pub(super) async fn listings(&mut self, parts: &mut Parts<'_>) -> Result<Option<BTreeMap<String, Listing>>, Error> {
        self.refresh(parts).await?;
        if self.tables.len() >= OBJECTS_MAX {
            return Ok(None);
        }
        let mut listings = BTreeMap::<String, Listing>::new();
        for table in self.tables.iter().filter(|table| !table.is_sequence) {
            // MariaDB reports no engine for a table that it cannot open.
            let signature = table.engine.is_some().then(|| table.created_at.clone().unwrap_or_default());
            listings
                .entry(table.schema.clone())
                .or_default()
                .insert((table.schema.clone(), table.name.clone()), signature);
        }
        Ok(Some(listings))
    }

    async fn refresh(&mut self, parts: &mut Parts<'_>) -> Result<(), Error> {
        let is_sizes = parts.table == "table_sizes";
        if is_sizes || self.expires_at.is_none_or(|at| at <= Instant::now()) {
            self.scan(parts).await?;
            self.expires_at = Some(Instant::now() + if is_sizes { SIZES_SCAN_AGE_MAX } else { SCAN_AGE_MAX });
        }
        Ok(())
    }

    async fn scan(&mut self, parts: &mut Parts<'_>) -> Result<(), Error> {
        let from = format!("FROM information_schema.TABLES WHERE TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS}");
        let expected = match parts.server.flavor {
            Flavor::Mariadb if self.expires_at.is_some() => self.tables.len(),
            Flavor::Mariadb => {
                let counted = rows(parts.conn, &format!("SELECT COUNT(TABLE_NAME) AS count {from}")).await?;
                integer(&counted.concat(), "count") as usize
            }
            _ => 0,
        };
        let (slices, mut tables, mut version) = (expected / SLICE_TABLES + 1, Vec::new(), 0);
        for slice in 0..slices {
            // MariaDB tests a condition on names before it opens a table.
            let sql = format!(
                "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, ENGINE, TABLE_ROWS, DATA_LENGTH, INDEX_LENGTH, DATA_FREE, \
                 AUTO_INCREMENT, CREATE_TIME {from} AND TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE') \
                 AND CRC32(CONCAT(TABLE_SCHEMA, TABLE_NAME)) % {slices} = {slice} LIMIT {}",
                OBJECTS_MAX - tables.len()
            );
            for row in rows(parts.conn, &sql).await? {
                let (table, mut hasher) = (Table::of(&row), DefaultHasher::new());
                (table.key(), text_ref(&row, "create_time")).hash(&mut hasher);
                version ^= hasher.finish();
                tables.push(table);
            }
        }
        tables.sort_by(|a, b| (b.total_bytes(), a.key()).cmp(&(a.total_bytes(), b.key())));
        self.tables = tables;
        if std::mem::replace(&mut self.version, version) != version {
            self.definitions = Definitions::default();
        }
        Ok(())
    }

    fn largest(&self, most: usize) -> Vec<Named> {
        self.tables.iter().filter(|table| !table.is_sequence).take(most).map(Table::row).collect()
    }

    fn database_sizes(&self, most: usize) -> Vec<Named> {
        let mut sizes: BTreeMap<&str, Option<u64>> = BTreeMap::new();
        for table in self.tables.iter().filter(|table| !table.is_sequence) {
            let sum = sizes.entry(table.schema.as_str()).or_default();
            *sum = [*sum, table.total_bytes()].into_iter().flatten().reduce(u64::saturating_add);
        }
        let mut sizes = Vec::from_iter(sizes);
        sizes.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let row =
            |(name, bytes): (&str, Option<u64>)| named([("schema_name", name.into()), ("total_bytes", bytes.into())]);
        sizes.into_iter().take(most).map(row).collect()
    }

    async fn indexes(&mut self, conn: &mut Conn) -> Result<Vec<Named>, Error> {
        let sql = format!(
            "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, INDEX_NAME AS index_name, \
             NON_UNIQUE = 0 AS is_unique, INDEX_NAME = 'PRIMARY' AS is_primary, \
             COALESCE(COMMENT, '') <> 'disabled' AS is_valid FROM information_schema.STATISTICS \
             WHERE SEQ_IN_INDEX = 1 AND TABLE_SCHEMA NOT IN {SYSTEM_SCHEMAS}"
        );
        self.definitions.rows(conn, &sql).await
    }

    async fn table_activity(&mut self, conn: &mut Conn, most: usize) -> Result<Vec<Named>, Error> {
        let indexes = self.indexes(conn).await?;
        let primary: HashSet<_> = indexes.iter().filter(|index| integer(index, "is_primary") == 1).map(key).collect();
        let mut found = self.largest(most);
        for row in &mut found {
            // A truncated list does not prove that a table has no primary key.
            let has_key = Some(primary.contains(&key(row))).filter(|has_key| *has_key || indexes.len() < OBJECTS_MAX);
            row.push(("has_primary_key".into(), has_key.into()));
        }
        let counts = "SUM(COUNT_FETCH) AS rows_read, SUM(IF(INDEX_NAME IS NULL, COUNT_FETCH, 0)) AS rows_scanned, \
            SUM(COUNT_INSERT) AS rows_inserted, SUM(COUNT_UPDATE) AS rows_updated, SUM(COUNT_DELETE) AS rows_deleted";
        join(conn, &mut found, &TABLE_KEY, &index_reads(counts, "GROUP BY OBJECT_SCHEMA, OBJECT_NAME")).await?;
        Ok(found)
    }

    async fn index_usage(&mut self, conn: &mut Conn, most: usize) -> Result<Vec<Named>, Error> {
        const INDEX_KEY: [&str; 3] = ["schema_name", "table_name", "index_name"];
        let mut found = self.indexes(conn).await?;
        found.sort_by_cached_key(|index| INDEX_KEY.map(|column| text(index, column)));
        found.truncate(most);
        let counts = index_reads("INDEX_NAME AS index_name, COUNT_FETCH AS rows_read", "AND INDEX_NAME IS NOT NULL");
        join(conn, &mut found, &INDEX_KEY, &counts).await?;
        Ok(found)
    }

    /// Auto-increment columns and sequences, those closest to exhaustion first.
    async fn sequence_usage(&mut self, parts: &mut Parts<'_>, most: usize) -> Result<Vec<Named>, Error> {
        let mut found = self.definitions.rows(parts.conn, &sequences::auto_increment_columns()).await?;
        let next_ids: HashMap<_, _> = self.tables.iter().map(|table| (table.key(), table.next_id)).collect();
        for column in &mut found {
            let next_id = next_ids.get(&key(column)).copied().flatten();
            column.push(("next".into(), next_id.map(|id| id.to_string()).into()));
        }
        let mut found = sequences::with_headroom(found);
        if self.tables.iter().any(|table| table.is_sequence) {
            found.extend(sequences::sequences(parts, most).await?);
        }
        Ok(sequences::fullest_first(found))
    }
}
