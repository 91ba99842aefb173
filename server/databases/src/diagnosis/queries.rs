//! Runs the report's analysis inside the calling statement.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use unum_report::model::Diagnosis;
use unum_report::records_of;
use unum_report::{Failure, Request, Rows, Screening, Sql, Timestamp};
use unum_sql::analysis::Caller;
use unum_sql::{Engine, Error, Named};

/// After this time, the remaining queries of a rule's analysis fail at once. The analysis then returns the incidents
/// that it has finished, which the rule's wall-clock limit of 120 seconds would discard.
const RULE_TIME_MAX: Duration = Duration::from_secs(100);

pub(super) struct Queries<'a> {
    pub(super) engine: &'a Engine,
    pub(super) caller: &'a Caller,
    pub(super) screening: Option<&'a Screening>,
    pub(super) started: Instant,
}

impl Queries<'_> {
    /// `examines` is asked before each suspect node, worst first. The nodes that it rejects are reported as omitted.
    pub(super) async fn diagnose(
        &self,
        request: &Request,
        since: Timestamp,
        examines: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Diagnosis, Error> {
        unum_report::diagnose_selected(self, request, since, examines, self.screening).await.map_err(error_of)
    }
}

pub(super) fn error_of(error: unum_sdk::Error) -> Error {
    match error {
        unum_sdk::Error::NotPermitted(why) => Error::Denied(why),
        unum_sdk::Error::Refused(why) => Error::Invalid(why),
        other => Error::Invalid(other.to_string()),
    }
}

#[async_trait]
impl Sql for Queries<'_> {
    async fn select(&self, sql: &str) -> Result<Rows, Failure> {
        if self.caller.rule().is_some() && self.started.elapsed() >= RULE_TIME_MAX {
            return Err(Failure::Failed(format!("the analysis took longer than {} s", RULE_TIME_MAX.as_secs())));
        }
        // Lets the thread pool cancel the statement, or lower its priority.
        tokio::task::yield_now().await;
        let (batches, warnings) = self.caller.select(self.engine, sql).await.map_err(|error| match error {
            Error::Denied(_) => Failure::Denied(error.to_string()),
            Error::Unknown(Named::Schema | Named::Table | Named::Column, _) => Failure::Missing,
            other => Failure::Failed(other.to_string()),
        })?;
        let mut records = Vec::new();
        for batch in batches {
            records.extend(records_of(batch).map_err(Failure::Failed)?);
        }
        Ok(Rows { records, warnings })
    }
}
