//! Defers a subquery's error until its result is used.
//!
//! Apply runs a subquery for every row, also where an IF or an earlier condition then ignores it. So it returns the
//! error in a second column, and the expression that reads the result raises it.

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, DataFusionError, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use unum_dialect::fallible::RAISES;

use crate::{Error, ErrorKind};

/// An error as a value: one of the codes below, followed by the message.
pub(super) type Failure = Vec<u8>;

const OVERFLOW: u8 = 0;
const OTHER: u8 = 1;

/// A message can quote a large value, and is copied for each row.
const MESSAGE_CHARS_MAX: usize = 512;

/// The name of the column with the errors of the column `result`.
pub(super) fn error_column(result: &str) -> String {
    format!("{result}_error")
}

/// Encodes an error that a row's values caused. Any other, such as a lack of memory, is returned as it is.
pub(super) fn encode(error: DataFusionError) -> Result<Failure> {
    let failure = |code: u8, message: &str| [&[code], format!("{message:.MESSAGE_CHARS_MAX$}").as_bytes()].concat();
    match error.find_root() {
        DataFusionError::Execution(message) => Ok(failure(OTHER, message)),
        DataFusionError::External(own) => match own.downcast_ref() {
            Some(Error::Wrong(ErrorKind::OutOfRange, message)) => Ok(failure(OVERFLOW, message)),
            _ => Err(error),
        },
        _ => Err(error),
    }
}

/// Reads the column `result`, or raises its error.
pub(super) fn read(result: &str) -> Expr {
    let columns = [Column::from_name(result), Column::from_name(error_column(result))];
    ScalarUDF::from(Read(Signature::any(2, Volatility::Immutable))).call(columns.map(Expr::Column).into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Read(Signature);

impl ScalarUDFImpl for Read {
    fn name(&self) -> &str {
        RAISES
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, given: &[DataType]) -> Result<DataType> {
        Ok(given[0].clone())
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let errors = args.args[1].to_array(args.number_rows)?;
        let Some([code, message @ ..]) = errors.as_binary::<i32>().iter().flatten().next() else {
            return Ok(args.args.remove(0));
        };
        let message = String::from_utf8_lossy(message).into_owned();
        Err(if *code == OVERFLOW { Error::overflow(message) } else { DataFusionError::Execution(message) })
    }
}
