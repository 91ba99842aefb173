//! `MIN` and `MAX` of JSON values, as aggregates and over window frames.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue, exec_datafusion_err};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility};

use super::bounded_aggregates;
use super::functions::json::sort_key::sort_key;
use super::functions::json::value::Json;
use super::types::Type;

/// The replacement for DataFusion's aggregate of this name and argument type, if it needs one.
pub(super) fn find(name: &str, argument: Type) -> Option<Arc<AggregateUDF>> {
    let wanted = match (name, argument) {
        ("min", Type::Json) => Ordering::Less,
        ("max", Type::Json) => Ordering::Greater,
        _ => return None,
    };
    let signature = Signature::exact(vec![argument.arrow()], Volatility::Immutable);
    Some(bounded_aggregates::always(&Function { wanted, signature }.into()))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    wanted: Ordering,
    signature: Signature,
}

impl Function {
    fn extreme(&self, is_sliding: bool) -> Box<dyn Accumulator> {
        let candidates = VecDeque::new();
        Box::new(Extreme { wanted: self.wanted, is_sliding, candidates, added: 0, removed: 0 })
    }
}

impl AggregateUDFImpl for Function {
    fn name(&self) -> &str {
        if self.wanted.is_lt() { "json_min" } else { "json_max" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(Type::Json.arrow())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(self.extreme(false))
    }

    fn create_sliding_accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(self.extreme(true))
    }
}

#[derive(Debug)]
struct Extreme {
    wanted: Ordering,
    /// Whether rows ever leave the frame.
    is_sliding: bool,
    /// The values that no later one surpasses, oldest first. The first is the result.
    candidates: VecDeque<Candidate>,
    /// The numbers of rows that have entered and left the frame.
    added: usize,
    removed: usize,
}

#[derive(Debug)]
struct Candidate {
    /// Counted from 1.
    row: usize,
    key: Vec<u8>,
    text: String,
}

impl Accumulator for Extreme {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for text in values[0].as_string::<i64>() {
            self.added += 1;
            let Some(text) = text else { continue };
            let json = Json::parse(text).map_err(|fault| exec_datafusion_err!("Invalid JSON text: {}", fault.what))?;
            let key = sort_key(&json);
            while self.candidates.back().is_some_and(|last| key.cmp(&last.key) == self.wanted) {
                self.candidates.pop_back();
            }
            if self.is_sliding || self.candidates.is_empty() {
                self.candidates.push_back(Candidate { row: self.added, key, text: text.to_owned() });
            }
        }
        Ok(())
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.removed += values[0].len();
        while self.candidates.front().is_some_and(|first| first.row <= self.removed) {
            self.candidates.pop_front();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::LargeUtf8(self.candidates.front().map(|best| best.text.clone())))
    }

    fn size(&self) -> usize {
        let size = |one: &Candidate| size_of::<Candidate>() + one.key.len() + one.text.len();
        size_of::<Self>() + self.candidates.iter().map(size).sum::<usize>()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }
}
