//! What the server's configuration files say, and which of the server's files the role may read.

use std::collections::BTreeMap;

use tokio_postgres::Error;

use crate::engines::postgres::session::Session;
use crate::readers::rows::{text, text_ref};

/// The file that `ALTER SYSTEM` writes.
pub(super) const AUTO_FILE: &str = "postgresql.auto.conf";

/// Ends a query that needs no table. Statements without a catalog table would count as an application's.
pub(super) const ONE_ROW: &str = "FROM pg_database WHERE datname = current_database()";

const ACCESS: &str = "SELECT has_function_privilege('pg_reload_conf()', 'EXECUTE') AS reloads, \
    has_table_privilege('pg_file_settings', 'SELECT') \
        AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE') AS reads_files, \
    pg_has_role('pg_read_server_files', 'USAGE') AND has_function_privilege('pg_current_logfile()', 'EXECUTE') \
        AND has_function_privilege('pg_stat_file(text, boolean)', 'EXECUTE') \
        AND has_function_privilege('pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE') AS reads_log";

/// Reading this view also sets `pending_restart` in the session, as the next reload will.
const FILE_SETTINGS: &str =
    "SELECT lower(name) AS name, setting, error, sourcefile FROM pg_file_settings ORDER BY seqno";

/// The role's privileges. They are looked up first, because the server logs each denied statement as an error.
pub(super) struct Access {
    pub reloads: bool,
    pub reads_files: bool,
    pub reads_log: bool,
}

impl Access {
    pub(super) async fn read(session: &Session) -> Result<Self, Error> {
        let row = match session.rows(&format!("{ACCESS} {ONE_ROW}")).await {
            // A server that only imitates PostgreSQL may lack one of the functions.
            Err(error) if error.as_db_error().is_some() => {
                tracing::debug!(%error, "cannot look up the role's privileges");
                return Ok(Self { reloads: true, reads_files: false, reads_log: false });
            }
            rows => rows?.concat(),
        };
        let has = |column: &str| text_ref(&row, column) == Some("t");
        Ok(Self { reloads: has("reloads"), reads_files: has("reads_files"), reads_log: has("reads_log") })
    }
}

/// The entries of the configuration files as they are now, whether the server has loaded them or not.
pub(super) struct Files(BTreeMap<String, FileEntry>);

#[derive(Default)]
pub(super) struct FileEntry {
    /// The value that wins.
    pub value: String,
    /// Whether a reload cannot apply that value.
    pub is_refused: bool,
    /// The value in [`AUTO_FILE`].
    pub auto: Option<String>,
}

impl Files {
    /// `None` if they cannot be read completely.
    pub(super) async fn read(session: &Session, access: &Access) -> Result<Option<Self>, Error> {
        if !access.reads_files {
            return Ok(None);
        }
        let rows = match session.rows(FILE_SETTINGS).await {
            Err(error) if error.as_db_error().is_some() => {
                tracing::debug!(%error, "cannot read pg_file_settings");
                return Ok(None);
            }
            rows => rows?,
        };
        let mut entries = BTreeMap::<String, FileEntry>::new();
        for row in &rows {
            let Some((name, value)) = text(row, "name").zip(text(row, "setting")) else {
                // After an error in a file, the server reads no further ones. An error without a file is about a
                // restart-only setting that was removed.
                if text_ref(row, "sourcefile").is_some() || entries.is_empty() {
                    return Ok(None);
                }
                continue;
            };
            let entry = entries.entry(name).or_default();
            if text_ref(row, "sourcefile").is_some_and(|file| file.ends_with(AUTO_FILE)) {
                entry.auto = Some(value.clone());
            }
            (entry.value, entry.is_refused) = (value, text_ref(row, "error").is_some());
        }
        Ok(Some(Self(entries)))
    }

    pub(super) fn get(&self, name: &str) -> Option<&FileEntry> {
        self.0.get(&name.to_lowercase())
    }

    /// The value that wins, by lowercase name.
    pub(super) fn into_values(self) -> BTreeMap<String, String> {
        self.0.into_iter().map(|(name, entry)| (name, entry.value)).collect()
    }
}
