//! Error counts for databases that report errors only in their log.

use std::collections::BTreeMap;
use std::time::Instant;

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::evidence::ERRORS;

use super::LogEntry;
use crate::readers::redact::hash;
use crate::readers::rows::Rows;
use crate::readers::samples::{IDLE_MAX, IDLE_MIN};
use crate::readers::status::writes::is_write;
use crate::source::now_us;

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    code: Option<String>,
    schema: Option<String>,
    user: Option<String>,
    digest: Option<String>,
}

#[derive(Debug)]
struct Counts {
    name: Option<String>,
    message: Option<String>,
    statement: Option<String>,
    errors: u64,
    first_seen_us: i64,
    last_seen_us: i64,
    last_seen: Instant,
}

#[derive(Debug)]
pub(super) struct Errors {
    rows_max: usize,
    counts: BTreeMap<Key, Counts>,
    /// The number of errors whose statement is a write.
    pub(super) writes: u64,
}

impl Errors {
    pub(super) fn new(rows_max: usize) -> Self {
        Self { rows_max, counts: BTreeMap::new(), writes: 0 }
    }

    /// Counts a redacted log entry. Once the table is half full, new rows are keyed only by error code. Once it is
    /// full, new errors share a row without a key.
    pub(super) fn count(&mut self, entry: &LogEntry) {
        self.writes += u64::from(entry.statement.as_deref().is_some_and(is_write));
        let by_code = || Key { code: entry.code.clone(), ..Key::default() };
        let mut full =
            Key { schema: entry.schema.clone(), user: entry.user.clone(), digest: entry.digest.clone(), ..by_code() };
        // Without a code or a statement, only the message tells errors apart. History identifies a row by its key
        // columns, so a further message needs a digest of its own.
        if full.code.is_none() || full.digest.is_none() {
            let digest = hash(&[full.digest.as_deref().unwrap_or_default(), &entry.message].join("\n"));
            let by_message = Key { digest: Some(digest), ..full.clone() };
            let is_taken = self.counts.get(&full).is_some_and(|row| row.message.as_ref() != Some(&entry.message));
            if is_taken || self.counts.contains_key(&by_message) {
                full = by_message;
            }
        }
        let fits = |key: &Key, rows_max: usize| self.counts.len() < rows_max || self.counts.contains_key(key);
        let is_detailed = fits(&full, self.rows_max / 2);
        let key = match is_detailed {
            true => full,
            false => Some(by_code()).filter(|key| fits(key, self.rows_max)).unwrap_or_default(),
        };
        let (time_us, now) = (now_us(), Instant::now());
        let counts = self.counts.entry(key).or_insert_with_key(|key| Counts {
            name: entry.error_name.clone().filter(|_| key.code.is_some()),
            message: is_detailed.then(|| entry.message.clone()),
            statement: entry.statement.clone().filter(|_| is_detailed),
            errors: 0,
            first_seen_us: time_us,
            last_seen_us: time_us,
            last_seen: now,
        });
        counts.errors += 1;
        (counts.last_seen_us, counts.last_seen) = (time_us, now);
    }

    pub(super) fn table(&mut self) -> TableSnapshot {
        let idle_max = if self.counts.len() >= self.rows_max / 2 { IDLE_MIN } else { IDLE_MAX };
        self.counts.retain(|_, counts| counts.last_seen.elapsed() < idle_max);
        let mut table = Rows::of(&ERRORS);
        for (key, counts) in &self.counts {
            table.add([
                ("code", key.code.clone().into()),
                ("schema_name", key.schema.clone().into()),
                ("user", key.user.clone().into()),
                ("digest", key.digest.clone().into()),
                ("error_name", counts.name.clone().into()),
                ("digest_text", counts.statement.clone().into()),
                ("message", counts.message.clone().into()),
                ("error_count", counts.errors.into()),
                ("first_seen", Value::Timestamp(counts.first_seen_us)),
                ("last_seen", Value::Timestamp(counts.last_seen_us)),
            ]);
        }
        table.snapshot()
    }
}
