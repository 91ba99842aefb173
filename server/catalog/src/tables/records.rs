//! The records of all pushed tables, and their encoding: schemas, table snapshots, segments and unfinished uploads.

use std::borrow::Cow;
use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use unum_proto::model::{NodeKey, PackedRows, TableName};

use super::columnar::chunks::Chunks;
use super::segments::RestoredPieces;
use crate::access::AUDIT_TABLE;
use crate::encoding::codec::{Postcard, TextName, VERSION_1, VERSION_COLUMNS, VERSION_POSTCARD, ValueCodec};
use crate::encoding::record_map::read_as_map;
use crate::encoding::records::{DUPLICATE, Encoded, Records, ensure, key};
use crate::encoding::state_hash::Part;
use crate::{
    Hashed, KnownSchema, Piece, Pieces, Provenance, Snapshot, State, StoredRows, Table, Unfinished, UploadProgress,
};

const SCHEMA: u8 = b's';
const SNAPSHOT: u8 = b't';
const PIECE: u8 = b'r';
const UPLOAD: u8 = b'f';

/// All pushed tables by name.
#[derive(Debug, Clone, Default)]
pub struct TableRecords {
    pub(super) by_name: OrdMap<TableName, Arc<Table>>,
    /// Unfinished multipart uploads.
    pub(super) uploads: OrdMap<(NodeKey, TableName), Arc<Unfinished>>,
    pub(super) part: Part,
    /// Empty except during a restore.
    restored_pieces: RestoredPieces,
}

read_as_map!(TableRecords, by_name, TableName, Table);

impl Hashed<KnownSchema> {
    /// A table's schema.
    pub fn schema(value: KnownSchema) -> Self {
        Self::new(SCHEMA, value)
    }
}

impl Hashed<Snapshot> {
    /// A node's rows of a table.
    pub fn snapshot(node: &NodeKey, table: &TableName, value: Snapshot) -> Self {
        Self::from_parts(value.rows.part(SNAPSHOT, (node, table), value.came()), value)
    }
}

impl Hashed<Piece> {
    pub(super) fn piece(node: &NodeKey, table: &TableName, number: u64, value: Piece) -> Self {
        Self::from_parts(value.rows.part(PIECE, (node, table, number), value.came), value)
    }
}

impl Hashed<UploadProgress> {
    pub(super) fn upload(node: &NodeKey, table: &TableName, value: UploadProgress) -> Self {
        Self::named(UPLOAD, (node, table), value)
    }
}

/// The steps of a restore. A table's rows must follow its schema.
impl TableRecords {
    pub(crate) fn restore_schema(&mut self, schema: KnownSchema) -> Result<(), String> {
        let (name, schema) = (schema.name.clone(), Hashed::schema(schema));
        self.part += schema.part();
        self.by_name.insert(name, Arc::new(Table::new(schema))).map_or(Ok(()), |_| Err(DUPLICATE.to_owned()))
    }

    pub(crate) fn restore_snapshot(&mut self, node: NodeKey, name: &TableName, rows: Snapshot) -> Result<(), String> {
        let table = self.by_name.get_mut(name).ok_or_else(|| format!("rows of table {name}, which has no schema"))?;
        let rows = Hashed::snapshot(&node, name, rows);
        self.part += rows.part();
        Arc::make_mut(table).snapshots.insert(node, Arc::new(rows)).map_or(Ok(()), |_| Err(DUPLICATE.to_owned()))
    }

    pub(crate) fn restore_piece(
        &mut self,
        owner: (NodeKey, TableName),
        number: u64,
        piece: Piece,
    ) -> Result<(), String> {
        let piece = Hashed::piece(&owner.0, &owner.1, number, piece);
        self.part += piece.part();
        self.restored_pieces.add(owner, number, piece)
    }

    fn restore_upload(&mut self, (node, name): (NodeKey, TableName), progress: UploadProgress) -> Result<(), String> {
        let progress = Hashed::upload(&node, &name, progress);
        self.part += progress.part();
        let upload = self.restored_pieces.unfinished((&node, &name), progress)?;
        self.uploads.insert((node, name), Arc::new(upload)).map_or(Ok(()), |_| Err(DUPLICATE.to_owned()))
    }

    /// Checks that the node of every table snapshot is known. Audit entries outlive their node, and operator tables have
    /// none.
    pub(crate) fn check_owners(&self, is_known: impl Fn(&NodeKey) -> bool) -> Result<(), String> {
        let pushed = self.by_name.iter().filter(|(_, table)| !table.is_operator_table());
        for (name, table) in pushed.filter(|(name, _)| name.as_str() != AUDIT_TABLE) {
            if let Some(node) = table.snapshots.keys().find(|node| !is_known(node)) {
                return Err(format!("rows of table {name} on node {node}, which is not known"));
            }
        }
        Ok(())
    }
}

impl Records for TableRecords {
    fn kinds(&self) -> &'static [u8] {
        &[SCHEMA, SNAPSHOT, PIECE, UPLOAD]
    }

    fn part(&self) -> Part {
        self.part
    }

    fn encode(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_> {
        let schemas = self
            .by_name
            .iter()
            .map(|(name, table)| (key(SCHEMA, name.as_str().as_bytes()), Postcard::encode_value(table.schema.value())));
        let snapshots = self.by_name.iter().flat_map(|(name, table)| {
            table.snapshots.iter().map(move |(node, snapshot)| {
                (key(SNAPSHOT, format!("{node}/{name}").as_bytes()), encode_rows(&snapshot.rows, &snapshot.came()))
            })
        });

        let visible = self.by_name.iter();
        let visible =
            visible.flat_map(|(name, table)| table.pieces.iter().map(move |(node, pieces)| (node, name, pieces)));
        let uploaded = self.uploads.iter().map(|((node, name), upload)| (node, name, upload.pieces()));
        let pieces = visible.chain(uploaded).flat_map(|(node, name, pieces)| encode_pieces(node, name, pieces));

        let uploads = self.uploads.iter().map(|((node, name), upload)| {
            (key(UPLOAD, format!("{node}/{name}").as_bytes()), Postcard::encode_value(upload.begun()))
        });
        Box::new(schemas.chain(snapshots).chain(pieces).chain(uploads))
    }

    fn restore(&mut self, kind: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        match kind {
            SCHEMA => self.restore_schema(decode_schema(value)?),
            SNAPSHOT => {
                let (node, table) = decode_owner(name)?;
                self.restore_snapshot(node, &table, decode_snapshot(value)?)
            }
            PIECE => {
                let (owner, number) = decode_piece_name(name).ok_or("invalid piece key")?;
                self.restore_piece(owner, number, Postcard::decode_value(value)?)
            }
            _ => self.restore_upload(decode_owner(name)?, Postcard::decode_value(value)?),
        }
    }

    fn finish_restore(&mut self) -> Result<(), String> {
        std::mem::take(&mut self.restored_pieces).put_into(&mut self.by_name)?;

        for ((_, name), upload) in &self.uploads {
            let table = self.by_name.get(name).ok_or_else(|| format!("parts of table {name}, which has no schema"))?;
            table.schema.check_rows(upload.pieces().row_refs())?;
        }

        for (name, mut table) in std::mem::take(&mut self.by_name) {
            table.schema.check_rows(table.row_refs())?;
            Arc::make_mut(&mut table).columnar = Chunks::of(&table.snapshots, &table.pieces);
            self.by_name.insert(name, table);
        }
        Ok(())
    }

    fn check_invariants(&self, state: &State, _: &State) -> Result<(), String> {
        self.check_owners(|node| state.is_there(node))?;
        ensure(self.uploads.keys().all(|(node, _)| state.is_there(node)), "an upload has a node")
    }
}

fn encode_pieces<'a>(node: &'a NodeKey, name: &'a TableName, pieces: &'a Pieces) -> impl Iterator<Item = Encoded> {
    pieces.numbered().map(move |(number, piece)| {
        // Fixed-width hexadecimal sorts numerically and cannot contain `/`.
        (key(PIECE, format!("{node}/{name}/{number:016x}").as_bytes()), encode_rows(&piece.rows, &piece.came))
    })
}

/// Encodes a record that consists of `rows` followed by `rest`. Copies the packed rows instead of serializing each value.
fn encode_rows(rows: &StoredRows, rest: &impl Serialize) -> Vec<u8> {
    let (version, packed) = match rows.transposed() {
        Some(columns) => (VERSION_COLUMNS, Cow::Owned(columns)),
        None => (VERSION_POSTCARD, rows.packed()),
    };
    let head = postcard::to_extend(&packed.len(), vec![version]).expect("model types always encode");
    let rest = postcard::to_stdvec(rest).expect("model types always encode");
    [&head[..], packed.as_bytes(), &rest].concat()
}

pub(crate) fn decode_schema(bytes: &[u8]) -> Result<KnownSchema, String> {
    let schema = match bytes {
        [VERSION_1, ..] => KnownSchema::of_old_record(Postcard::decode_value(bytes)?),
        _ => Postcard::decode_value(bytes)?,
    };
    if !schema.is_whole() {
        return Err("inconsistent column metadata".to_owned());
    }
    Ok(schema)
}

fn decode_snapshot(bytes: &[u8]) -> Result<Snapshot, String> {
    let [VERSION_COLUMNS, body @ ..] = bytes else { return Postcard::decode_value(bytes) };
    let (columns, Provenance { collected_at_us, received_at_us, revision }) =
        postcard::from_bytes::<(PackedRows, _)>(body).map_err(|error| error.to_string())?;
    let rows = StoredRows::from_transposed(&columns).ok_or("invalid columns")?;
    Ok(Snapshot { rows, collected_at_us, received_at_us, revision })
}

/// Reads `type/id/table`. Names contain no `/`.
pub(crate) fn decode_owner(name: &[u8]) -> Result<(NodeKey, TableName), String> {
    let names = std::str::from_utf8(name).ok().and_then(|name| name.rsplit_once('/'));
    let owner = names.and_then(|(node, table)| NodeKey::parse_name(node).zip(TableName::parse_name(table)));
    owner.ok_or_else(|| "invalid node or table name".to_owned())
}

fn decode_piece_name(name: &[u8]) -> Option<((NodeKey, TableName), u64)> {
    let (owner, number) = std::str::from_utf8(name).ok()?.rsplit_once('/')?;
    Some((decode_owner(owner.as_bytes()).ok()?, u64::from_str_radix(number, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, TableSchema};

    use super::*;

    #[test]
    fn name_of_a_table_that_is_now_reserved_is_decoded() {
        let (node, table) = decode_owner(b"tikv/1/nodes").unwrap();
        assert_eq!((node.to_string(), table.as_str()), ("tikv/1".to_owned(), "nodes"));
    }

    #[test]
    fn version_1_schema_is_decoded() {
        let schema = TableSchema::of("t", &[("a", DataType::Int64, "")]).unwrap();
        let bytes = postcard::to_extend(&schema, vec![1]).unwrap();
        assert_eq!(decode_schema(&bytes), Ok(KnownSchema::of_old_record(schema)));
    }
}
