//! Query results as rows of cells, with the type information needed to compare them.

/// A database's response to a statement.
#[derive(Debug, Clone)]
pub enum Answer {
    Rows(Vec<Vec<Cell>>),
    /// The database rejected the statement.
    Refused(String),
    /// An internal error or another abnormal failure.
    Broken(String),
    /// The statement timed out.
    TimedOut,
}

impl Answer {
    /// Formats the first rows, or the error.
    pub fn shown(&self) -> String {
        const ROWS_MAX: usize = 12;
        match self {
            Self::Rows(rows) => {
                let row = |row: &Vec<Cell>| row.iter().map(Cell::shown).collect::<Vec<_>>().join(" | ");
                let shown: Vec<String> = rows.iter().take(ROWS_MAX).map(row).collect();
                format!("{} rows: {}", rows.len(), shown.join(" / "))
            }
            Self::Refused(why) => format!("refused: {why}"),
            Self::Broken(why) => format!("BROKEN: {why}"),
            Self::TimedOut => "too late".to_owned(),
        }
    }
}

/// How a value is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// Compared within a relative tolerance.
    Double,
    /// A double displayed with this many decimals.
    Fixed(u8),
    /// Compared digit by digit.
    Decimal,
    /// Compared digit by digit.
    Integer,
    /// A date, time or timestamp. Trailing zeros in fractional seconds are ignored.
    Time,
    /// Compared byte by byte.
    Text,
}

/// A typed value in a query result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    pub of: Type,
    /// The value in the text protocol. `None` for NULL.
    pub bytes: Option<Vec<u8>>,
}

impl Cell {
    pub const NULL: Self = Self { of: Type::Text, bytes: None };

    /// A value that is not NULL.
    pub fn new(of: Type, bytes: impl Into<Vec<u8>>) -> Self {
        Self { of, bytes: Some(bytes.into()) }
    }

    /// Parses the value as a number.
    pub fn number(&self) -> Option<f64> {
        let text = std::str::from_utf8(self.bytes.as_deref()?).ok()?;
        let is_number = text.bytes().next_back().is_some_and(|last| last.is_ascii_digit());
        text.parse().ok().filter(|_| is_number)
    }

    /// The value as text. Empty for NULL.
    pub fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(self.bytes.as_deref().unwrap_or_default())
    }

    /// Formats the value for a report.
    pub fn shown(&self) -> String {
        let Some(bytes) = &self.bytes else { return "NULL".to_owned() };
        match (self.of, std::str::from_utf8(bytes)) {
            (Type::Text, Ok(text)) => format!("{text:?}"),
            (_, Ok(text)) => text.to_owned(),
            (_, Err(_)) => format!("x'{}'", bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>()),
        }
    }
}
