//! Error counts from the `errorstat_*` fields of `INFO`.

use std::collections::BTreeMap;

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::evidence::ERRORS;

use super::Info;
use crate::readers::rows::Rows;
use crate::source::now_us;

const PREFIX: &str = "errorstat_";

/// Whether a field's name may be application data. The first word of a script's error becomes a code, whatever it is.
pub(super) fn is_free_text(field: &str) -> bool {
    field.strip_prefix(PREFIX).is_some_and(|code| !code.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'))
}

/// An error count, with the times of the polls that first and last saw the error. The times are unknown for errors that
/// occurred before the first poll.
#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    errors: u64,
    first_seen_us: Option<i64>,
    last_seen_us: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Errors {
    /// None before the first poll.
    run_id: Option<String>,
    by_code: BTreeMap<String, Counts>,
}

impl Errors {
    pub(super) fn table(&mut self, info: &Info<'_>, redact: bool, rows_max: usize) -> TableSnapshot {
        let run_id = info.get("run_id").unwrap_or_default();
        let previous_run = self.run_id.replace(run_id.to_owned());
        let time_us = previous_run.is_some().then(now_us);
        let before = std::mem::take(&mut self.by_code);
        for (field, value) in &info.0 {
            let count = value.strip_prefix("count=").and_then(|count| count.parse::<u64>().ok());
            let Some((code, count)) = field.strip_prefix(PREFIX).zip(count) else { continue };
            let is_hidden = (redact && is_free_text(field)) || self.by_code.len() >= rows_max;
            let counts = self.by_code.entry(if is_hidden { "?" } else { code }.to_owned()).or_default();
            counts.errors = counts.errors.saturating_add(count);
        }
        let mut table = Rows::of(&ERRORS);
        for (code, counts) in &mut self.by_code {
            let errors = counts.errors;
            *counts = match before.get(code).filter(|_| previous_run.as_deref() == Some(run_id)) {
                Some(old) if old.errors == errors => *old,
                Some(old) if old.errors < errors => Counts { errors, last_seen_us: time_us, ..*old },
                _ => Counts { errors, first_seen_us: time_us, last_seen_us: time_us },
            };
            table.add([
                ("code", code.as_str().into()),
                ("error_count", errors.into()),
                ("first_seen", counts.first_seen_us.map_or(Value::Null, Value::Timestamp)),
                ("last_seen", counts.last_seen_us.map_or(Value::Null, Value::Timestamp)),
            ]);
        }
        table.snapshot()
    }
}
