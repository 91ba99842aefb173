//! One call of an analysis function: its arguments and its scan.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use tokio::sync::OnceCell;
use unum_catalog::tables::columnar;
use unum_dialect::value::Value;
use unum_dialect::warnings;
use unum_proto::model::{Diagnostic, DiagnosticCode, Row, ValueRef};

use super::{Analysis, Analyzer, Caller, Subject};
use crate::history::samples::{self, Point};
use crate::history::{signatures, time};
use crate::tables::read_context::{ReadContext, SystemTable};
use crate::{Error, QueryMemory};

const DIAGNOSE: &str = "diagnose";
pub(crate) const CURRENT_INCIDENTS: &str = "current_incidents";

/// Whether a lowercase name is that of an analysis function.
pub(crate) fn exists(name: &str) -> bool {
    name == DIAGNOSE || name == CURRENT_INCIDENTS
}

#[derive(Debug)]
pub(crate) struct Call {
    /// The name in schema `history` that replaces the call in the statement.
    pub(crate) generated: String,
    pub(crate) result: &'static SystemTable,
    subject: Subject,
    /// The cached result, because a correlated subquery scans it repeatedly.
    rows: OnceCell<Vec<Row>>,
}

impl ReadContext {
    pub(crate) fn analyzer(&self) -> Result<&dyn Analyzer, Error> {
        self.live.analyzer().ok_or_else(|| Error::unavailable("this replica cannot analyze incidents"))
    }
}

fn period(view: &ReadContext, from: &Value<'_>, to: &Value<'_>) -> Result<(i64, i64), Error> {
    let time_us = |value: &Value<'_>| match time::point(view, value)? {
        Point::Time(at_us) => Ok(at_us),
        point => samples::at(view.state.history(), point).map(|sample| sample.at_us),
    };
    Ok((time_us(from)?, time_us(to)?))
}

fn node_names(list: Option<&Value<'_>>) -> Vec<String> {
    let list = list.and_then(|list| list.to_text()).unwrap_or_default();
    list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

impl Call {
    pub(crate) fn new(
        view: &ReadContext,
        generated: String,
        function: &str,
        arguments: &[Value<'_>],
    ) -> Result<Self, Error> {
        let subject = match (function, arguments) {
            (CURRENT_INCIDENTS, []) => Subject::Current,
            (DIAGNOSE, [id]) => {
                let id = id.to_text().and_then(|text| text.parse().ok());
                Subject::Finding(id.ok_or_else(|| signatures::usage(function))?)
            }
            (DIAGNOSE, [from, to, rest @ ..]) => Subject::Period {
                range_us: period(view, from, to)?,
                nodes: node_names(rest.first()),
                reference_us: match rest {
                    [] | [_] => None,
                    [_, from, to] => Some(period(view, from, to)?),
                    _ => return Err(signatures::usage(function)),
                },
            },
            _ => return Err(signatures::usage(function)),
        };
        Ok(Self { generated, result: view.analyzer()?.result(), subject, rows: OnceCell::new() })
    }

    /// The result's columns at these positions, which have the fields of `schema`.
    pub(crate) async fn scan(
        self: Arc<Self>,
        view: Arc<ReadContext>,
        memory: Arc<QueryMemory>,
        columns: Arc<[usize]>,
        schema: SchemaRef,
    ) -> Result<RecordBatch, Error> {
        let rows = self.rows.get_or_try_init(|| self.analyze(&view, memory)).await?;
        let column =
            |at: &usize| columnar::build(self.result.columns[*at].1, rows.iter().map(|row| ValueRef::from(&row[*at])));
        Ok(columnar::batch(schema, columns.iter().map(column).collect(), rows.len()))
    }

    async fn analyze(&self, view: &ReadContext, memory: Arc<QueryMemory>) -> Result<Vec<Row>, Error> {
        if view.reader.rule.is_some() {
            memory.account.read_files_inline();
        }
        let caller = Caller::new(view, memory);
        let Analysis { rows, gaps } = view.analyzer()?.analyze(&self.subject, &caller).await?;
        if let Some((_, message)) = &gaps.problem {
            warnings::add(Diagnostic::new(DiagnosticCode::FindingsIncomplete, message));
        }
        if let Some(rule) = &view.reader.rule {
            rule.add(gaps);
        }
        Ok(rows)
    }
}
