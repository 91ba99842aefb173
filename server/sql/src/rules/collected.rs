//! Converts the result of a rule's SELECT to rows, within the limits of one evaluation.

use std::collections::BTreeMap;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use unum_catalog::rules::{VALUE_BYTES_MAX, identity};
use unum_proto::stored::{IncidentDetails, RuleRow};

use crate::Error;
use crate::values::BatchValues;

/// The columns that every rule returns.
const COLUMNS: [&str; 5] = ["node_type", "node_id", "item", "value", "reference"];

/// An optional column that says whether a row's data is out of date.
const STALE: &str = "stale";

/// The limit on the total size of an evaluation's values, for each row that it may have.
pub(super) const BYTES_PER_ROW: usize = 264;

pub(super) fn shortened(text: &str, bytes_max: usize) -> String {
    const ELLIPSIS: &str = "…";
    match text.len() > bytes_max {
        true => format!("{}{ELLIPSIS}", &text[..text.floor_char_boundary(bytes_max - ELLIPSIS.len())]),
        false => text.to_owned(),
    }
}

/// Cuts the texts of an incident to the length of a value.
pub(super) fn shortened_details(details: IncidentDetails) -> IncidentDetails {
    let [runner_up, impact] = [&details.runner_up, &details.impact].map(|text| shortened(text, VALUE_BYTES_MAX));
    IncidentDetails { runner_up, impact, ..details }
}

/// The positions of a rule's columns in its result.
pub(super) struct Positions {
    required: Vec<usize>,
    stale: Option<usize>,
}

impl Positions {
    pub(super) fn of(result: &Schema) -> Result<Self, Error> {
        let position = |name: &str| result.fields().iter().position(|field| field.name().eq_ignore_ascii_case(name));
        let required = |name: &&str| {
            let all = COLUMNS.join(", ");
            position(name).ok_or_else(|| {
                Error::Invalid(format!("the rule's SELECT has no column {name}; return {all}, with NULL where needed"))
            })
        };
        Ok(Self { required: COLUMNS.iter().map(required).collect::<Result<_, _>>()?, stale: position(STALE) })
    }
}

/// The rows of one evaluation.
#[derive(Debug, Clone, Default)]
pub(super) struct Collected {
    pub(super) current: Vec<RuleRow>,
    pub(super) stale: Vec<RuleRow>,
    bytes: usize,
    pub(super) is_truncated: bool,
}

impl Collected {
    /// Explains that rows are lost, if different rows have the same node and item. Only the first becomes a finding.
    pub(super) fn collision(&self) -> Option<&'static str> {
        let mut first = BTreeMap::new();
        self.current.iter().any(|row| *first.entry(identity(row)).or_insert(row) != row).then_some(
            "several rows have the same node and item, so only one of them is a finding; select a unique item, or use \
             GROUP BY with MAX",
        )
    }

    pub(super) fn add(
        &mut self,
        batch: &RecordBatch,
        at: &Positions,
        rows_max: usize,
        is_stale: impl Fn(&RuleRow) -> bool,
    ) -> Result<(), Error> {
        let values = BatchValues::of(batch)?;
        let columns = values.columns()?;
        for index in 0..batch.num_rows() {
            let text = |column: usize| {
                let value = columns[at.required[column]].get(index);
                shortened(&value.to_text().unwrap_or_default(), VALUE_BYTES_MAX)
            };
            let texts = [0, 1, 2, 3, 4].map(text);
            self.bytes += texts.iter().map(String::len).sum::<usize>();
            self.is_truncated =
                self.current.len() + self.stale.len() == rows_max || self.bytes > rows_max * BYTES_PER_ROW;
            if self.is_truncated {
                break;
            }
            let [node_type, node_id, item, value, reference] = texts;
            let row = RuleRow { node_type, node_id, item, value, reference, incident: None };
            let declared = at.stale.and_then(|column| columns[column].get(index).to_bool());
            if declared.unwrap_or_else(|| is_stale(&row)) { &mut self.stale } else { &mut self.current }.push(row);
        }
        Ok(())
    }
}
