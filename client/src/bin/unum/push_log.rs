//! `unum push --append --watch`: the position up to which a growing file has been appended.
//!
//! The position travels in a label of the node, so it is stored together with the rows and survives a restart. The label
//! of a push in several parts is stored before the rows are. So it has two positions, and the table's revision decides.

use sha2::{Digest, Sha256};
use unum_proto::model::{POSITION_LABEL_PREFIX, StoredTable};
use unum_sdk::{Kept, TableName, TableSnapshot};

/// The start of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Position {
    bytes: u64,
    rows: u64,
    hash: u64,
}

/// The push state of an append-only table.
#[derive(Debug)]
pub(crate) struct Log {
    label: String,
    kept: Kept,
    /// What the table has at `revision`.
    stored: Position,
    revision: u64,
    /// What it has after the next push.
    read: Position,
}

impl Log {
    /// Continues where the last run ended, unless the table no longer has the node.
    pub(crate) fn resume(table: &TableName, kept: Kept, stored: &StoredTable) -> Self {
        let label = format!("{POSITION_LABEL_PREFIX}{table}");
        let text = stored.node.as_ref().and_then(|node| node.labels.get(&label)).filter(|_| stored.revision > 0);
        let position = match text.and_then(|text| parse(text)) {
            Some((revision, _, read)) if stored.revision > revision => read,
            Some((_, before, _)) => before,
            None => Position::default(),
        };
        Self { label, kept, stored: position, revision: stored.revision, read: position }
    }

    /// The complete lines of a file. Its last line may still be growing.
    pub(crate) fn complete(text: &[u8]) -> &[u8] {
        let is_whole_json = matches!(text.last(), Some(b']' | b'}'));
        let is_utf16 = text.contains(&0);
        match text.iter().rposition(|byte| *byte == b'\n') {
            Some(end) if !is_whole_json && !is_utf16 => &text[..=end],
            _ => text,
        }
    }

    /// Returns only the new rows if `text` extends the previous contents, and all rows otherwise.
    pub(crate) fn news(&mut self, text: &[u8], mut rows: TableSnapshot) -> TableSnapshot {
        let count = rows.rows.len();
        let Position { bytes, rows: known, hash } = self.stored;
        if text.get(..bytes as usize).is_some_and(|start| hash_of(start) == hash) {
            rows.rows.drain(..count.min(known as usize));
        }
        self.read = Position { bytes: text.len() as u64, rows: count as u64, hash: hash_of(text) };
        rows.added(self.kept)
    }

    /// The name and the value of the label for the next push.
    pub(crate) fn label(&self) -> (String, String) {
        let [stored, read] = [self.stored, self.read].map(|at| format!("{} {} {}", at.bytes, at.rows, at.hash));
        (self.label.clone(), format!("{} {stored} {read}", self.revision))
    }

    /// Records that the last rows from [`Log::news`] are stored.
    pub(crate) fn acknowledge(&mut self, revision: u64) {
        (self.stored, self.revision) = (self.read, revision);
    }

    /// The rows and bytes of the file that were already appended.
    pub(crate) fn appended(&self) -> (u64, u64) {
        (self.stored.rows, self.stored.bytes)
    }

    /// An empty append, which keeps the node alive and expires old rows.
    pub(crate) fn nothing(&self, rows: &TableSnapshot) -> TableSnapshot {
        TableSnapshot::new(rows.schema.clone(), Vec::new(), rows.collected_at_us).added(self.kept)
    }
}

/// The revision and the two positions of a label.
fn parse(label: &str) -> Option<(u64, Position, Position)> {
    let numbers: Vec<u64> = label.split(' ').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let position = |at: usize| {
        Some(Position { bytes: *numbers.get(at)?, rows: *numbers.get(at + 1)?, hash: *numbers.get(at + 2)? })
    };
    Some((*numbers.first()?, position(1)?, position(4)?))
}

fn hash_of(text: &[u8]) -> u64 {
    u64::from_le_bytes(*Sha256::digest(text).first_chunk().expect("a digest has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use unum_sdk::{DataType, NodeDescription, NodeKey, Table, Value};

    use super::*;

    fn news(log: &mut Log, text: &str) -> Vec<Value> {
        let text = Log::complete(text.as_bytes());
        let lines = std::str::from_utf8(text).unwrap().lines();
        let table =
            lines.fold(Table::new("t", &[("line", DataType::Text, "")]).unwrap(), |all, line| all.row([line.into()]));
        log.news(text, table.snapshot()).rows.concat()
    }

    /// The next run, after the cluster has stored the label of `log`, and rows at `revision`.
    fn restarted(log: Option<&Log>, revision: u64) -> Log {
        let mut node = NodeDescription::new(NodeKey::parse("app", "a").unwrap());
        node.labels.extend(log.map(Log::label));
        Log::resume(
            &"t".parse().unwrap(),
            Kept::ALL,
            &StoredTable { node: Some(node), revision, ..StoredTable::default() },
        )
    }

    #[test]
    fn only_complete_new_lines_are_appended_unless_the_file_is_replaced() {
        let mut log = restarted(None, 0);
        for (text, expected) in
            [("a\nb", &["a"][..]), ("a\nbc\nd\n", &["bc", "d"]), ("a\nbc\nd\n", &[]), ("x\n", &["x"])]
        {
            assert_eq!(
                news(&mut log, text),
                Vec::from_iter(expected.iter().map(|line| Value::from(*line))),
                "{text:?}"
            );
            log.acknowledge(1);
        }
    }

    #[test]
    fn a_restart_repeats_exactly_the_rows_that_did_not_become_visible() {
        let mut log = restarted(None, 0);
        news(&mut log, "a\n");
        log.acknowledge(7);
        news(&mut log, "a\nb\n");

        // The table was dropped; only a first part was stored; the whole push was stored.
        for (revision, expected) in [(0, 3), (7, 2), (9, 1)] {
            assert_eq!(news(&mut restarted(Some(&log), revision), "a\nb\nc\n").len(), expected, "{revision}");
        }
    }
}
