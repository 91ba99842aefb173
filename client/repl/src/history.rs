//! Persistent input history. The file is private to its user and excludes secrets.

use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::PathBuf;

use reedline::{
    FileBackedHistory, History, HistoryItem, HistoryItemId, HistorySessionId, ReedlineError, Result, SearchQuery,
};

use crate::secrets::may_contain_secret;

/// Maximum number of stored statements.
const ENTRIES_MAX: usize = 10_000;

/// A statement history that skips entries that may contain secrets.
pub(super) struct FilteredHistory(FileBackedHistory);

impl FilteredHistory {
    /// Opens or creates the history file, with owner-only permissions.
    pub(super) fn open(path: PathBuf) -> Result<Self> {
        let own = || {
            if let Some(directory) = path.parent() {
                std::fs::create_dir_all(directory)?;
            }
            let file = std::fs::OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
            file.set_permissions(std::fs::Permissions::from_mode(0o600))
        };
        own().map_err(ReedlineError::from)?;
        FileBackedHistory::with_file(ENTRIES_MAX, path).map(Self)
    }
}

impl History for FilteredHistory {
    fn save(&mut self, item: HistoryItem) -> Result<HistoryItem> {
        if may_contain_secret(&item.command_line) { Ok(item) } else { self.0.save(item) }
    }

    fn load(&self, id: HistoryItemId) -> Result<HistoryItem> {
        self.0.load(id)
    }

    fn count(&self, query: SearchQuery) -> Result<i64> {
        self.0.count(query)
    }

    fn search(&self, query: SearchQuery) -> Result<Vec<HistoryItem>> {
        self.0.search(query)
    }

    fn update(&mut self, id: HistoryItemId, updater: &dyn Fn(HistoryItem) -> HistoryItem) -> Result<()> {
        self.0.update(id, updater)
    }

    fn clear(&mut self) -> Result<()> {
        self.0.clear()
    }

    fn delete(&mut self, id: HistoryItemId) -> Result<()> {
        self.0.delete(id)
    }

    fn sync(&mut self) -> std::io::Result<()> {
        self.0.sync()
    }

    fn session(&self) -> Option<HistorySessionId> {
        self.0.session()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_file_is_private_and_omits_secrets() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("unum/history");
        let mut history = FilteredHistory::open(path.clone()).unwrap();
        for line in ["SELECT 1;", "SET CONFIG tidb password = 'hunter2';", "SELECT 2;"] {
            history.save(HistoryItem::from_command_line(line)).unwrap();
        }
        history.sync().unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "SELECT 1;\nSELECT 2;\n");
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
