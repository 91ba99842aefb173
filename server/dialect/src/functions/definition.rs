//! The definition of a scalar function: arguments, return type and evaluation of one row, independent of columns.

use std::borrow::Cow;
use std::cell::RefCell;

use chrono::{NaiveDate, NaiveDateTime};
use regex::Regex;

use crate::functions::kernel::Kernel;
use crate::types::Type;
use crate::value::{Clock, Decimal, Number, Value};
use crate::warnings;

/// Maximum size of one function result. This is many times the largest value that a node can push.
pub(crate) const RESULT_BYTES_MAX: usize = 1024 * 1024;

/// The signature and implementation of a scalar function.
pub struct Definition {
    /// The lowercase name.
    pub name: &'static str,
    /// The call syntax, such as `sha2(text, bits)`.
    pub usage: &'static str,
    /// Minimum number of arguments.
    pub least: usize,
    /// Maximum number of arguments.
    pub most: usize,
    /// Infers the return type from the arguments.
    pub returns: fn(&[Argument]) -> Type,
    /// Evaluates the function for one row.
    pub eval: Eval,
    /// Evaluates the function for a batch of rows, which is faster.
    pub(crate) kernel: Option<Kernel>,
}

/// Evaluates the function for one row.
pub(crate) type Eval = for<'a> fn(&Call<'a>) -> Outcome;

/// The result of evaluating a function for one row.
pub(crate) type Outcome = Result<Value<'static>, Stop>;

/// The value of `Definition::most` for a function that accepts any number of arguments.
pub(crate) const ANY: usize = usize::MAX;

impl Definition {
    /// Defines a function that accepts `least..=most` arguments.
    pub(crate) const fn new(
        name: &'static str,
        usage: &'static str,
        (least, most): (usize, usize),
        returns: fn(&[Argument]) -> Type,
        eval: Eval,
    ) -> Self {
        Self { name, usage, least, most, returns, eval, kernel: None }
    }

    pub(crate) const fn with_kernel(self, kernel: Kernel) -> Self {
        Self { kernel: Some(kernel), ..self }
    }

    /// Adds the call syntax to an evaluation error, unless users cannot call the function.
    pub(crate) fn with_usage(&self, error: String) -> String {
        if self.name.starts_with('#') {
            return error;
        }
        format!("{}; usage: {}", error.trim_end_matches('.'), self.usage)
    }
}

/// Information about an argument that is available at planning time.
#[derive(Debug, Clone)]
pub struct Argument {
    /// The argument's SQL type.
    pub data_type: Type,
    /// The value, if the argument is constant.
    pub constant: Option<Value<'static>>,
}

impl Argument {
    /// Returns the value if the argument is a constant that converts to an integer.
    pub(crate) fn constant_int(&self) -> Option<i64> {
        self.constant.as_ref()?.to_i64()
    }
}

/// An early exit from a function evaluation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// The result is NULL.
    Null,
    /// The statement fails with this error.
    Error(String),
    /// The statement fails with this error, because the result does not fit its type.
    OutOfRange(String),
}

impl Stop {
    pub(crate) fn error(what: impl Into<String>) -> Self {
        Self::Error(what.into())
    }
}

/// Converts `None` to `Stop::Null`, so that `?` makes the function return NULL.
pub(crate) fn some<T>(value: Option<T>) -> Result<T, Stop> {
    value.ok_or(Stop::Null)
}

thread_local! {
    /// The last pattern that this thread compiled. It rarely changes between rows, or between batches.
    static LAST_REGEX: RefCell<Option<(String, Regex)>> = const { RefCell::new(None) };
}

/// A call for one row.
#[derive(Debug)]
pub struct Call<'a> {
    /// The function's name, for errors.
    pub name: &'a str,
    /// The arguments.
    pub args: &'a [Value<'a>],
    /// The type of the result.
    pub returns: Type,
}

/// Typed argument accessors. They return `Stop::Null` if the argument is NULL or cannot be converted.
impl<'a> Call<'a> {
    /// The number of arguments.
    pub(crate) fn count(&self) -> usize {
        self.args.len()
    }

    /// The argument, which may be NULL.
    pub(crate) fn any(&self, at: usize) -> &'a Value<'a> {
        self.args.get(at).unwrap_or(&Value::Null)
    }

    /// An argument that is not NULL.
    pub(crate) fn value(&self, at: usize) -> Result<&'a Value<'a>, Stop> {
        match self.any(at) {
            Value::Null => Err(Stop::Null),
            value => Ok(value),
        }
    }

    pub(crate) fn text(&self, at: usize) -> Result<Cow<'a, str>, Stop> {
        some(self.any(at).to_text())
    }

    pub(crate) fn bytes(&self, at: usize) -> Result<Cow<'a, [u8]>, Stop> {
        some(self.any(at).to_bytes())
    }

    pub(crate) fn int(&self, at: usize) -> Result<i64, Stop> {
        some(self.any(at).to_i64())
    }

    /// Returns a signed or unsigned 64-bit integer, widened to hold both.
    pub(crate) fn whole(&self, at: usize) -> Result<i128, Stop> {
        some(self.any(at).to_integer())
    }

    /// Returns the argument as a 64-bit pattern.
    pub(crate) fn bits(&self, at: usize) -> Result<u64, Stop> {
        some(self.any(at).to_bits())
    }

    pub(crate) fn number(&self, at: usize) -> Result<Number, Stop> {
        some(self.any(at).to_number())
    }

    pub(crate) fn double(&self, at: usize) -> Result<f64, Stop> {
        some(self.any(at).to_f64())
    }

    pub(crate) fn decimal(&self, at: usize) -> Result<Decimal, Stop> {
        some(self.any(at).to_decimal())
    }

    /// Returns a DATETIME and its fractional-second precision.
    pub(crate) fn datetime(&self, at: usize) -> Result<(NaiveDateTime, u8), Stop> {
        self.moment(at, "datetime", Value::to_datetime)
    }

    pub(crate) fn date(&self, at: usize) -> Result<NaiveDate, Stop> {
        self.moment(at, "datetime", Value::to_date)
    }

    /// Returns a TIME (a time of day or a duration) and its fractional-second precision.
    pub(crate) fn time(&self, at: usize) -> Result<(Clock, u8), Stop> {
        self.moment(at, "time", Value::to_time)
    }

    /// Converts an argument to a temporal value with `read`, and records a warning if that fails.
    fn moment<T>(&self, at: usize, of: &str, read: impl FnOnce(&'a Value<'a>) -> Option<T>) -> Result<T, Stop> {
        let value = self.value(at)?;
        let read = read(value);
        if read.is_none() {
            warnings::no_time(of, &value.to_text().unwrap_or_default());
        }
        some(read)
    }

    /// Calls `with` on the compiled pattern.
    pub(crate) fn with_regex<T>(&self, pattern: &str, with: impl FnOnce(&Regex) -> T) -> Result<T, Stop> {
        LAST_REGEX.with_borrow_mut(|last| {
            if let Some((_, regex)) = last.as_ref().filter(|(known, _)| known == pattern) {
                return Ok(with(regex));
            }
            let regex = Regex::new(pattern)
                .map_err(|e| Stop::error(format!("{pattern:?} is not a valid regular expression: {e}")))?;
            Ok(with(&last.insert((pattern.to_owned(), regex)).1))
        })
    }

    /// Fails if a result of `bytes` bytes would exceed the limit. Call this before allocating the result.
    pub(crate) fn allow(&self, bytes: usize) -> Result<(), Stop> {
        if bytes > RESULT_BYTES_MAX {
            return Err(Stop::error(format!(
                "{} result exceeds {RESULT_BYTES_MAX} bytes for one row; use shorter values",
                self.name
            )));
        }
        Ok(())
    }
}
