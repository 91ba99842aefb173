//! Row updates of a node's table: full replacement, multipart upload, append and segment removal.

use std::sync::Arc;

use unum_proto::model::REPLICA_TYPE;
use unum_proto::model::limits::{TABLE_BYTES_MAX, TABLE_ROWS_MAX};
use unum_proto::model::{CONFIG_TABLE, Kept, NodeKey, Part, Placement, TableName, TableSnapshot};
use unum_proto::stored::{Appended, Refusal, RefusalCode};

use super::columnar;
use super::segments::{Piece, Pieces, Provenance, Unfinished, UploadProgress};
use crate::access::AUDIT_TABLE;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::nodes::refusal::{is_mark, refusal};
use crate::tables::table::{PIECES_MAX, UNFINISHED_MAX};
use crate::transition::Transition;
use crate::{Abandoned, Hashed, Node, Snapshot, State, StoredRows, Table};

record_map! {
    /// From level 6 on, the segments that were appended instead of uploaded in parts.
    pub(crate) struct AppendedMarks(RecordMap<b'L', (NodeKey, TableName), Appended>);
    invariants: check_marks
}

/// The upper limit on the retention that a publisher can request for an append-only table.
const RETENTION_MAX: Kept = Kept { rows: TABLE_ROWS_MAX, bytes: TABLE_BYTES_MAX, age_ms: u64::MAX };

/// Retention of one replica's audit entries. It has no age limit, because one wrong clock would then delete the log.
const AUDIT_RETENTION: Kept = Kept { rows: u64::MAX, bytes: 16 * 1024 * 1024, age_ms: u64::MAX };

/// Rows of a push, in the order of the table's columns.
pub(crate) struct Placed {
    pub(crate) rows: StoredRows,
    pub(crate) collected_at_us: i64,
    pub(crate) placement: Placement,
    /// The positions of the changed columns, if the push updates the stored rows without adding, removing or moving
    /// any.
    pub(crate) changed_in_place: Option<Vec<usize>>,
}

impl Transition<'_> {
    /// Replaces, appends or stages a node's rows according to their placement. The table must exist.
    pub(crate) fn place_rows(&mut self, node: &NodeKey, name: &TableName, placed: Placed) {
        let Placed { rows, collected_at_us, placement: Placement { part, added }, changed_in_place } = placed;
        if let Some(part @ Part { is_last: false, .. }) = part {
            return self.keep_part(node, name, part, rows);
        }
        let added = if self.state.is_audit_log(node, name) { Some(AUDIT_RETENTION) } else { added };
        let came = Provenance { collected_at_us, received_at_us: self.at_us, revision: self.state.revision };
        let parts = match part {
            Some(Part { number: 2.., .. }) => self.take_unfinished(node, name),
            // Any other push to the table cancels an unfinished upload.
            _ => {
                self.abandon(node, name);
                None
            }
        };
        let before = self.take_pieces(node, name);
        let (own, pieces) = match (parts, added) {
            (parts, Some(kept)) => {
                let mut log = before.unwrap_or_else(|| self.pieces_of_snapshot(node, name));
                parts.iter().flat_map(Pieces::numbered).for_each(|(_, piece)| log.push(Arc::clone(piece)));
                if parts.is_some() || !rows.is_empty() {
                    self.add_piece(node, name, &mut log, Piece { rows, came: Some(came) });
                }
                self.cut_log(node, name, &mut log, kept.at_most(RETENTION_MAX));
                (StoredRows::default(), Some(log))
            }
            (parts, None) => {
                before.iter().for_each(|pieces| self.forget_pieces(pieces));
                match parts {
                    Some(mut pieces) => {
                        self.add_piece(node, name, &mut pieces, Piece { rows, came: Some(came) });
                        (StoredRows::default(), Some(pieces))
                    }
                    None => (rows, None),
                }
            }
        };
        let Provenance { received_at_us, revision, .. } = came;
        let snapshot = Snapshot { rows: own, collected_at_us, received_at_us, revision };
        let pieces = pieces.filter(|pieces| !pieces.is_empty());
        if pieces.is_some() && added.is_some() {
            self.set_appended(node, name, true);
        }
        self.put_rows(node, name, snapshot, pieces, changed_in_place);
    }

    pub(super) fn set_appended(&mut self, node: &NodeKey, name: &TableName, is_appended: bool) {
        let state = &mut *self.state;
        if state.apply_rules().records_intent_of_pushes() {
            state.appended.put((node.clone(), name.clone()), is_appended.then_some(Appended {}));
        }
    }

    pub(super) fn put_rows(
        &mut self,
        node: &NodeKey,
        name: &TableName,
        snapshot: Snapshot,
        pieces: Option<Pieces>,
        changed_in_place: Option<Vec<usize>>,
    ) {
        let snapshot = Hashed::snapshot(node, name, snapshot);
        let added = snapshot.part();
        let table = self.table_mut(name);
        if let Some(pieces) = pieces {
            table.pieces.insert(node.clone(), pieces);
        }
        let before = table.snapshots.insert(node.clone(), Arc::new(snapshot));
        match changed_in_place {
            Some(columns) => {
                table.columnar.repeated(node, columns.into_iter().chain(columnar::times_and_revision(&table.schema)));
            }
            None => table.columnar.changed(node, before.is_none(), &table.snapshots, &table.pieces),
        }
        self.state.tables.part.replace(before.as_ref().map(|before| before.part()), Some(added));
        if name.as_str() == CONFIG_TABLE {
            let table = Arc::clone(&self.state.tables[name]);
            self.config_pushed(node, &table, before.as_ref());
        }
    }

    /// Copy-on-write access to an existing table. Only the first change after a state is published makes a copy.
    pub(super) fn table_mut(&mut self, name: &TableName) -> &mut Table {
        Arc::make_mut(self.state.tables.by_name.get_mut(name).expect("the caller has checked that the table exists"))
    }

    /// Stages a part of a multipart upload. It stays invisible until the last part arrives.
    fn keep_part(&mut self, node: &NodeKey, name: &TableName, part: Part, rows: StoredRows) {
        if part.number == 1 {
            self.abandon(node, name);
        }
        let mut pieces = match self.take_unfinished(node, name) {
            Some(pieces) => pieces,
            None => Pieces::from(self.state.next_piece(node, name)),
        };
        let epoch = self.state.nodes[node].epoch;
        self.add_piece(node, name, &mut pieces, Piece { rows, came: None });
        let begun = Hashed::upload(node, name, UploadProgress { epoch, parts: part.number, first: pieces.first() });
        self.state.tables.part.replace(None, Some(begun.part()));
        self.state.tables.uploads.insert((node.clone(), name.clone()), Arc::new(Unfinished { begun, pieces }));
    }

    /// Ends an upload and returns its segments, which the caller must store or subtract from the state hash.
    fn take_unfinished(&mut self, node: &NodeKey, name: &TableName) -> Option<Pieces> {
        let unfinished = self.state.tables.uploads.remove(&(node.clone(), name.clone()))?;
        self.state.tables.part.replace(Some(unfinished.begun.part()), None);
        Some(Arc::unwrap_or_clone(unfinished).pieces)
    }

    /// Discards an unfinished upload. Returns whether there was one.
    fn abandon(&mut self, node: &NodeKey, name: &TableName) -> bool {
        let parts = self.take_unfinished(node, name);
        parts.iter().for_each(|pieces| self.forget_pieces(pieces));
        parts.is_some()
    }

    /// Discards all unfinished uploads that match `is_meant`.
    pub(crate) fn abandon_all(&mut self, is_meant: impl Fn(&NodeKey, &TableName) -> bool) {
        let unfinished = self.state.tables.uploads.keys().filter(|(node, table)| is_meant(node, table));
        for (node, table) in unfinished.cloned().collect::<Vec<_>>() {
            self.abandon(&node, &table);
        }
    }

    /// Discards uploads that have not advanced since the leader found them stalled, and returns their number. Records a
    /// refusal for each, which appears in `cluster_agents`.
    pub(crate) fn abandon_parts(&mut self, abandoned: Vec<Abandoned>) -> u32 {
        let mut gone = 0;
        for Abandoned { node, table, begun } in abandoned {
            if self.state.unfinished(&node, &table).is_none_or(|unfinished| *unfinished.begun() != begun) {
                continue;
            }
            gone += u32::from(self.abandon(&node, &table));
            let Some(known) = self.state.nodes.get(&node) else { continue };
            let mut known = Node::clone(known);
            let mut coded = self.state.coded_refusals(&node).to_vec();
            let has_marks = self.state.apply_rules().marks_stale_tables();
            known.refused.retain(|refusal| refusal.table != table.as_str() || (has_marks && is_mark(refusal)));
            coded.retain(|refusal| refusal.table != table.as_str());
            coded.push(refusal(&table, RefusalCode::UploadAbandoned, &[begun.parts.into()]));
            self.state.store_refusals(&mut known, coded);
            self.put_node(known);
        }
        gone
    }

    /// Removes and returns a node's segments of a table. `None` if its rows are in the table snapshot instead.
    pub(crate) fn take_pieces(&mut self, node: &NodeKey, name: &TableName) -> Option<Pieces> {
        // Most tables have no segments; avoid copying those.
        let has = self.state.tables.get(name).is_some_and(|table| table.pieces.contains_key(node));
        if !has {
            return None;
        }
        self.set_appended(node, name, false);
        self.table_mut(name).pieces.remove(node)
    }

    /// Converts a table snapshot's rows to the first segment of an append-only table.
    fn pieces_of_snapshot(&mut self, node: &NodeKey, name: &TableName) -> Pieces {
        let mut pieces = Pieces::default();
        let snapshot = self.state.tables[name].snapshots.get(node).filter(|snapshot| !snapshot.rows.is_empty());
        if let Some(snapshot) = snapshot.cloned() {
            let piece = Piece { rows: snapshot.rows.refs().collect(), came: Some(snapshot.came()) };
            self.add_piece(node, name, &mut pieces, piece);
        }
        pieces
    }

    fn add_piece(&mut self, node: &NodeKey, name: &TableName, pieces: &mut Pieces, piece: Piece) {
        let number = pieces.next();
        pieces.push(self.write_piece(node, name, number, piece));
    }

    pub(super) fn write_piece(
        &mut self,
        node: &NodeKey,
        name: &TableName,
        number: u64,
        piece: Piece,
    ) -> Arc<Hashed<Piece>> {
        let piece = Hashed::piece(node, name, number, piece);
        self.state.tables.part.replace(None, Some(piece.part()));
        Arc::new(piece)
    }

    fn forget_piece(&mut self, piece: &Hashed<Piece>) {
        self.state.tables.part.replace(Some(piece.part()), None);
    }

    pub(crate) fn forget_pieces(&mut self, pieces: &Pieces) {
        pieces.numbered().for_each(|(_, piece)| self.forget_piece(piece));
    }

    fn forget_first(&mut self, log: &mut Pieces) {
        if let Some((_, piece)) = log.pop_first() {
            self.forget_piece(&piece);
        }
    }

    /// Enforces retention on an append-only table: first by age, then by size, then by row count.
    fn cut_log(&mut self, node: &NodeKey, name: &TableName, log: &mut Pieces, kept: Kept) {
        let oldest_us = self.at_us.saturating_sub_unsigned(kept.age_ms.saturating_mul(1000));
        while let Some((together, _)) = log.first_visible_group().filter(|(_, came)| came.received_at_us < oldest_us) {
            (0..together).for_each(|_| self.forget_first(log));
        }
        // Keep the last segment even if it alone exceeds the limit, so that the table is not emptied.
        while log.len() > 1 && (log.bytes() > kept.bytes || log.len() > PIECES_MAX) {
            self.forget_first(log);
        }
        while let Some(first) = log.get(log.first()).cloned() {
            let over = usize::try_from(log.rows().saturating_sub(kept.rows)).unwrap_or(usize::MAX);
            // This also drops an empty segment that only held the timestamps of deleted ones.
            if over >= first.rows.len() {
                self.forget_first(log);
                continue;
            }
            if over > 0 {
                let number = log.first();
                self.forget_piece(&first);
                let piece = Piece { rows: first.rows.refs().skip(over).collect(), came: first.came };
                log.replace_first(self.write_piece(node, name, number, piece));
            }
            break;
        }
    }
}

impl State {
    /// Whether a node's rows of a table are audit entries, which no push can replace and no removal deletes.
    pub(crate) fn is_audit_log(&self, node: &NodeKey, table: &TableName) -> bool {
        table.as_str() == AUDIT_TABLE
            && node.node_type.as_str() == REPLICA_TYPE
            && self.apply_rules().protects_audit_log()
    }

    /// The number for the node's next segment. If the node has rows that are not yet in segments, number 0 is reserved
    /// for them, because an append converts them to a segment.
    fn next_piece(&self, node: &NodeKey, name: &TableName) -> u64 {
        let Some(table) = self.tables.get(name) else { return 0 };
        let has_own = || table.snapshots.get(node).is_some_and(|snapshot| !snapshot.rows.is_empty());
        table.pieces.get(node).map_or_else(|| u64::from(has_own()), Pieces::next)
    }

    /// Validates a multipart or append push: the table, the order of parts and the size limits.
    pub(crate) fn misplaced(&self, node: &NodeKey, epoch: u64, pushed: &TableSnapshot) -> Option<Refusal> {
        let name = &pushed.schema.name;
        if pushed.placement == Placement::WHOLE {
            return None;
        }
        if name.as_str() == CONFIG_TABLE {
            return Some(refusal(name, RefusalCode::ConfigNotWhole, &[]));
        }
        let part = pushed.placement.part?;
        let begun = self.unfinished(node, name).filter(|unfinished| unfinished.begun().epoch == epoch);
        let came = if part.number == 1 { 0 } else { begun.map_or(0, |unfinished| unfinished.begun().parts) };
        if came.checked_add(1) != Some(part.number) {
            return Some(refusal(
                name,
                RefusalCode::PartOutOfOrder,
                &[part.number.into(), came.saturating_add(1).into()],
            ));
        }
        if part.number == 1 && !part.is_last {
            let others = self.tables.uploads.keys().filter(|(owner, table)| owner == node && table != name).count();
            return (others >= UNFINISHED_MAX)
                .then(|| refusal(name, RefusalCode::TooManyUploads, &[UNFINISHED_MAX as u64]));
        }
        let pieces = begun.map(Unfinished::pieces);
        let (rows, bytes) = pieces.map_or((0, 0), |pieces| (pieces.rows(), pieces.bytes()));
        let is_over = rows + pushed.rows.len() as u64 > TABLE_ROWS_MAX || bytes > TABLE_BYTES_MAX;
        is_over.then(|| refusal(name, RefusalCode::TableTooLarge, &[TABLE_ROWS_MAX, TABLE_BYTES_MAX]))
    }
}

fn check_marks(state: &State) -> Result<(), String> {
    let has_segments =
        |(node, name): &(NodeKey, TableName)| state.tables.get(name).is_some_and(|table| table.has_segments(node));
    ensure(state.appended.keys().all(has_segments), "only segments are marked as appended")
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{DataType, NodeDescription, Push, PushOutcome, TableSchema, ValueRef};

    use super::*;
    use crate::{Command, Outcome, StampedPush};

    const TABLE: &str = "t";

    struct Cluster {
        state: State,
        sequence: u64,
    }

    impl Cluster {
        fn new() -> Self {
            Self { state: State::default(), sequence: 0 }
        }

        /// Pushes `values` at `at_us` and returns the refusal messages.
        fn push(&mut self, at_us: i64, placement: Placement, values: impl IntoIterator<Item = i64>) -> Vec<String> {
            let schema = TableSchema::of(TABLE, &[("a", DataType::Int64, "")]).unwrap();
            let rows = values.into_iter().map(|value| vec![value.into()]).collect();
            let table = TableSnapshot { placement, ..TableSnapshot::new(schema.into(), rows, at_us) };
            self.sequence += 1;
            let push = Push::new(NodeDescription::new(key()), 1, self.sequence, vec![table]).unwrap();
            let command = Command::Pushes { received_at_us: at_us, pushes: vec![StampedPush::new(push)] };
            // Round-trip through the log encoding.
            let command = Command::decode(&command.encode().unwrap()).unwrap();
            let Outcome::Pushes(outcomes) = self.state.apply(self.state.revision + 1, command).outcome else {
                panic!()
            };
            self.is_restored();
            match &outcomes[0] {
                PushOutcome::Accepted { refused, .. } => refused.iter().map(|refusal| refusal.why.clone()).collect(),
                other => panic!("{other:?}"),
            }
        }

        /// The values that a reader sees, each with its revision.
        fn read(&self) -> Vec<(i64, u64)> {
            let Some(table) = self.state.tables.get(&name()) else { return Vec::new() };
            let Some(snapshot) = table.snapshots.get(&key()) else { return Vec::new() };
            let value = |row: crate::StoredRow<'_>| match row.value(0) {
                ValueRef::Int64(value) => value,
                _ => panic!("{row:?}"),
            };
            let run = |run: crate::PackedRun<'_>| {
                run.rows.refs().map(|row| (value(row), run.came.revision)).collect::<Vec<_>>()
            };
            table.packed_runs(&key(), snapshot).flat_map(run).collect()
        }

        fn is_restored(&self) {
            let restored = self.state.restored();
            assert_eq!(restored.part(), self.state.part());
        }
    }

    fn key() -> NodeKey {
        NodeKey::parse("db", "1").unwrap()
    }

    fn name() -> TableName {
        TABLE.parse().unwrap()
    }

    fn part(number: u32, is_last: bool) -> Placement {
        Placement { part: Some(Part { number, is_last }), added: None }
    }

    fn log(kept: Kept) -> Placement {
        Placement { part: None, added: Some(kept) }
    }

    #[test]
    fn multipart_upload_becomes_visible_with_its_last_part() {
        let mut cluster = Cluster::new();
        assert!(cluster.push(1, Placement::WHOLE, [7]).is_empty());
        assert!(cluster.push(2, part(1, false), [1, 2]).is_empty());
        assert!(cluster.push(3, part(2, false), [3]).is_empty());
        assert_eq!(cluster.read(), [(7, 1)]);
        assert!(cluster.push(4, part(3, true), [4]).is_empty());
        assert_eq!(cluster.read(), [(1, 4), (2, 4), (3, 4), (4, 4)]);
        // A new upload replaces all earlier segments.
        cluster.push(5, part(1, false), [8]);
        cluster.push(6, part(2, true), []);
        assert_eq!(cluster.read(), [(8, 6)]);
        cluster.push(7, Placement::WHOLE, [9]);
        assert_eq!(cluster.read(), [(9, 7)]);
        assert_eq!(cluster.state.encoded_records().find(|(key, _)| key.starts_with(b"r/")), None);
    }

    #[test]
    fn out_of_order_part_is_refused() {
        let mut cluster = Cluster::new();
        let told = cluster.push(1, part(2, true), [1]).remove(0);
        assert!(told.contains("received part 2 of table t from node db/1, but expected part 1"), "{told}");
        cluster.push(2, part(1, false), [1]);
        assert!(cluster.push(3, part(3, true), [3])[0].contains("but expected part 2"));
        cluster.push(4, Placement::WHOLE, [5]);
        assert!(cluster.push(5, part(2, true), [2])[0].contains("but expected part 1"));
        // Restarting at part 1 discards the unfinished upload.
        cluster.push(6, part(1, false), [6]);
        cluster.push(7, part(1, true), [7]);
        assert_eq!((cluster.read(), cluster.state.all_unfinished().count()), (vec![(7, 7)], 0));
    }

    #[test]
    fn stalled_upload_is_discarded_and_reported() {
        let mut cluster = Cluster::new();
        cluster.push(1, part(1, false), [1]);
        let seen = |state: &State| {
            let one = |(node, table, unfinished): (&NodeKey, &TableName, &Unfinished)| Abandoned {
                node: node.clone(),
                table: table.clone(),
                begun: unfinished.begun().clone(),
            };
            state.all_unfinished().map(one).collect::<Vec<_>>()
        };
        let early = seen(&cluster.state);
        cluster.push(2, part(2, false), [2]);
        let mut abandon = |abandoned| {
            let command = Command::Abandon { at_us: 9, abandoned };
            let outcome = cluster.state.apply(cluster.state.revision + 1, command).outcome;
            cluster.is_restored();
            outcome
        };
        assert_eq!(abandon(early), Outcome::Swept { gone: 0 }, "the upload has advanced");
        let late = seen(&cluster.state);
        let mut abandon = |abandoned| {
            cluster.state.apply(cluster.state.revision + 1, Command::Abandon { at_us: 9, abandoned }).outcome
        };
        assert_eq!(abandon(late), Outcome::Swept { gone: 1 });
        cluster.is_restored();
        let refused = &cluster.state.nodes[&key()].refused;
        assert!(refused[0].why.contains("2 parts of it came and the rest did not"), "{refused:?}");
        assert_eq!(cluster.state.encoded_records().find(|(key, _)| key.starts_with(b"r/")), None);
    }

    #[test]
    fn append_only_table_enforces_row_age_and_size_retention() {
        let mut cluster = Cluster::new();
        let rows = |rows| log(Kept { rows, ..Kept::ALL });
        cluster.push(1, Placement::WHOLE, [1, 2]);
        cluster.push(2, rows(4), [3, 4, 5]);
        assert_eq!(cluster.read(), [(2, 1), (3, 2), (4, 2), (5, 2)]);
        cluster.push(3, rows(1), []);
        assert_eq!(cluster.read(), [(5, 2)]);
        // Retention by age uses the time of receipt.
        let young = log(Kept { age_ms: 1, ..Kept::ALL });
        cluster.push(1_000, young, [6]);
        assert_eq!(cluster.read(), [(5, 2), (6, 4)]);
        cluster.push(1_003, young, [7]);
        assert_eq!(cluster.read(), [(6, 4), (7, 5)]);
        cluster.push(9_000, young, []);
        assert_eq!(cluster.read(), []);
        // Appends can be multipart. The last push is kept even if it exceeds the size limit.
        let part = |number, is_last, kept| Placement { part: Some(Part { number, is_last }), added: Some(kept) };
        cluster.push(9_001, log(Kept::ALL), [1]);
        cluster.push(9_002, part(1, false, Kept::ALL), [2]);
        cluster.push(9_003, part(2, true, Kept::ALL), [3]);
        assert_eq!(cluster.read(), [(1, 7), (2, 9), (3, 9)]);
        cluster.push(9_004, log(Kept { bytes: 1, ..Kept::ALL }), [4, 5]);
        assert_eq!(cluster.read(), [(4, 10), (5, 10)]);
    }
}
