//! A MySQL connection's prepared statements and their bound parameters.

use std::collections::BTreeMap;

use bytes::Buf;
use mysql_common::constants::{ColumnFlags, ColumnType};
use mysql_common::io::ParseBuf;
use mysql_common::value::{BinValue, Value as Binary, ValueDeserializer};
use unum_proto::model::Value;
use unum_proto::model::limits::PARAMETERS_MAX;
use unum_service::query;
use unum_sql::Bound;

use super::cursor::Cursor;
use super::error::Failure;
use super::wire::PACKET_BYTES_MAX;

/// Maximum number of prepared statements per connection. Drivers size their caches by this default of MySQL.
const STATEMENTS_MAX: usize = 16_382;

/// Total size limit of a connection's prepared statements, including long data.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// A connection's prepared statements.
#[derive(Debug, Default)]
pub(super) struct Prepared {
    last: u32,
    all: BTreeMap<u32, Statement>,
    /// The size of all texts and long data.
    bytes: usize,
}

/// A prepared statement and its parameter state.
#[derive(Debug)]
struct Statement {
    sql: String,
    /// The latest type of each parameter. Clients may send the types only once.
    types: Vec<(ColumnType, bool)>,
    /// For each `?`, whether it stands for an integer.
    integers: Vec<bool>,
    cursor: Option<Cursor>,
    /// Parameter values received through `COM_STMT_SEND_LONG_DATA`.
    ahead: BTreeMap<usize, Vec<u8>>,
    /// Whether the long data exceeded its limit.
    is_too_long: bool,
}

/// A request to execute a prepared statement.
#[derive(Debug)]
pub(super) struct Execution {
    pub sql: String,
    pub values: Vec<Value>,
    /// The statement's ID, if the client asked for a cursor.
    pub cursor_of: Option<u32>,
}

/// Consumes `bytes` bytes from the front of a packet.
fn take<'a>(packet: &mut &'a [u8], bytes: usize) -> Result<&'a [u8], Failure> {
    let (taken, rest) =
        packet.split_at_checked(bytes).ok_or_else(|| Failure::wrong_arguments("the packet is too short"))?;
    *packet = rest;
    Ok(taken)
}

fn bytes_of(long_data: &BTreeMap<usize, Vec<u8>>) -> usize {
    long_data.values().map(Vec::len).sum()
}

impl Prepared {
    /// Stores a statement and returns its ID. `integers` is from [`unum_sql::integer_parameters`].
    pub(super) fn add(&mut self, sql: String, integers: Vec<bool>) -> Result<u32, Failure> {
        let parameters = integers.len();
        if self.all.len() >= STATEMENTS_MAX || self.bytes + sql.len() > BYTES_MAX {
            return Err(Failure::too_many_statements(STATEMENTS_MAX));
        }
        if parameters > PARAMETERS_MAX {
            let why = format!("the statement has {parameters} placeholders; the limit is {PARAMETERS_MAX}");
            return Err(Failure::wrong_arguments(why));
        }
        self.last = self.last.wrapping_add(1);
        self.bytes += sql.len();
        let statement =
            Statement { sql, types: Vec::new(), integers, cursor: None, ahead: BTreeMap::new(), is_too_long: false };
        self.all.insert(self.last, statement);
        Ok(self.last)
    }

    /// Handles `COM_STMT_CLOSE`, which has no response.
    pub(super) fn close(&mut self, mut packet: &[u8]) {
        if let Some(statement) = take(&mut packet, 4).ok().and_then(|id| self.all.remove(&id_of(id))) {
            self.bytes -= statement.sql.len() + bytes_of(&statement.ahead);
        }
    }

    /// Discards the long data of a statement and closes its cursor.
    pub(super) fn reset(&mut self, mut packet: &[u8]) -> Result<(), Failure> {
        let statement = self.get(&mut packet)?;
        statement.cursor = None;
        statement.is_too_long = false;
        let ahead = std::mem::take(&mut statement.ahead);
        self.bytes -= bytes_of(&ahead);
        Ok(())
    }

    /// Handles `COM_STMT_SEND_LONG_DATA`. It has no response, so errors are reported at execution.
    pub(super) fn append_long_data(&mut self, mut packet: &[u8]) {
        let is_too_much = self.bytes + packet.len() > BYTES_MAX;
        let Ok(statement) = self.get(&mut packet) else { return };
        let Ok(number) = take(&mut packet, 2).map(|mut number| usize::from(number.get_u16_le())) else { return };
        let there = bytes_of(&statement.ahead);
        if is_too_much || number >= statement.integers.len() || there + packet.len() > PACKET_BYTES_MAX {
            statement.is_too_long = true;
            return;
        }
        statement.ahead.entry(number).or_default().extend_from_slice(packet);
        self.bytes += packet.len();
    }

    /// Parses `COM_STMT_EXECUTE`, and closes the statement's previous cursor.
    pub(super) fn execute(&mut self, mut packet: &[u8]) -> Result<Execution, Failure> {
        const READ_ONLY_CURSOR: u8 = 1;
        let id = id_of(take(&mut packet, 4)?);
        let ahead = std::mem::take(&mut self.with_id(id)?.ahead);
        self.bytes -= bytes_of(&ahead);
        let statement = self.with_id(id)?;
        statement.cursor = None;
        // The flags are followed by an iteration count, which is always 1.
        let cursor_of = (take(&mut packet, 5)?[0] & READ_ONLY_CURSOR != 0).then_some(id);
        let parameters = statement.integers.len();
        if std::mem::take(&mut statement.is_too_long) {
            let why = format!("long data was sent for an unknown parameter or exceeds {PACKET_BYTES_MAX} bytes");
            return Err(Failure::wrong_arguments(why));
        }
        if parameters == 0 {
            return Ok(Execution { sql: statement.sql.clone(), values: Vec::new(), cursor_of });
        }
        let nulls = take(&mut packet, parameters.div_ceil(8))?;
        if take(&mut packet, 1)? != [0] {
            let types = take(&mut packet, 2 * parameters)?;
            statement.types = types.chunks_exact(2).map(|one| type_of(one[0], one[1])).collect::<Result<_, _>>()?;
        }
        if statement.types.len() != parameters {
            return Err(Failure::wrong_arguments("the parameter types were not sent"));
        }
        let mut rest = ParseBuf(packet);
        let mut values = Vec::with_capacity(parameters);
        for (at, (column_type, is_unsigned)) in statement.types.iter().enumerate() {
            values.push(if let Some(bytes) = ahead.get(&at) {
                Bound::Value(text_or_bytes(bytes.clone()))
            } else if nulls[at / 8] & (1 << (at % 8)) != 0 {
                Bound::Value(Value::Null)
            } else {
                let flags = if *is_unsigned { ColumnFlags::UNSIGNED_FLAG } else { ColumnFlags::empty() };
                let value = rest.parse::<ValueDeserializer<BinValue>>((*column_type, flags));
                match value.map_err(Failure::wrong_arguments)?.0 {
                    Binary::Double(value)
                        if statement.integers[at] && value.fract() == 0.0 && value.abs() < EXACT_BELOW =>
                    {
                        Bound::Value(Value::Int64(value as i64))
                    }
                    value => value_of(value, *column_type, *is_unsigned),
                }
            });
        }
        let (sql, values) = unum_sql::with_literals(&statement.sql, values).map_err(query::Error::from)?;
        Ok(Execution { sql, values, cursor_of })
    }

    /// Leaves a cursor open on a statement.
    pub(super) fn put_cursor(&mut self, id: u32, cursor: Cursor) -> Result<(), Failure> {
        self.with_id(id)?.cursor = Some(cursor);
        Ok(())
    }

    /// Parses `COM_STMT_FETCH` into the statement's ID, its cursor and the number of rows to send.
    pub(super) fn take_cursor(&mut self, mut packet: &[u8]) -> Result<(u32, Cursor, u32), Failure> {
        let id = id_of(take(&mut packet, 4)?);
        let rows = take(&mut packet, 4)?.get_u32_le();
        let cursor = self.with_id(id)?.cursor.take().ok_or_else(|| Failure::no_cursor(id))?;
        Ok((id, cursor, rows))
    }

    fn get(&mut self, packet: &mut &[u8]) -> Result<&mut Statement, Failure> {
        self.with_id(id_of(take(packet, 4)?))
    }

    fn with_id(&mut self, id: u32) -> Result<&mut Statement, Failure> {
        self.all.get_mut(&id).ok_or_else(|| Failure::unknown_statement(id))
    }
}

fn id_of(mut bytes: &[u8]) -> u32 {
    bytes.get_u32_le()
}

/// Decodes a supported parameter type and its UNSIGNED flag.
fn type_of(number: u8, flags: u8) -> Result<(ColumnType, bool), Failure> {
    use ColumnType as T;
    let known = T::try_from(number).ok().filter(|known| {
        !matches!(
            known,
            T::MYSQL_TYPE_TIMESTAMP2
                | T::MYSQL_TYPE_DATETIME2
                | T::MYSQL_TYPE_TIME2
                | T::MYSQL_TYPE_TYPED_ARRAY
                | T::MYSQL_TYPE_UNKNOWN
        )
    });
    known
        .map(|known| (known, flags & 0x80 != 0))
        .ok_or_else(|| Failure::wrong_arguments(format!("unknown type {number}")))
}

/// Treats invalid UTF-8 as binary data.
fn text_or_bytes(bytes: Vec<u8>) -> Value {
    String::from_utf8(bytes).map_or_else(|error| Value::Bytes(error.into_bytes()), Value::Text)
}

/// Doubles represent every integer below this exactly.
const EXACT_BELOW: f64 = (1_u64 << 53) as f64;

fn value_of(value: Binary, column_type: ColumnType, is_unsigned: bool) -> Bound {
    Bound::Value(match value {
        Binary::NULL => Value::Null,
        Binary::Bytes(bytes) => match text_or_bytes(bytes) {
            Value::Text(text)
                if matches!(column_type, ColumnType::MYSQL_TYPE_DECIMAL | ColumnType::MYSQL_TYPE_NEWDECIMAL) =>
            {
                return Bound::decimal(text);
            }
            value => value,
        },
        Binary::Int(value) if is_unsigned => Value::UInt64(value.cast_unsigned()),
        Binary::Int(value) => Value::Int64(value),
        Binary::UInt(value) => Value::UInt64(value),
        // Widen through the decimal form, so that 0.1 gains no spurious digits.
        Binary::Float(value) => Value::Float64(value.to_string().parse().unwrap_or_else(|_| value.into())),
        Binary::Double(value) => Value::Float64(value),
        Binary::Date(year, month, day, ..) if column_type == ColumnType::MYSQL_TYPE_DATE => {
            return Bound::moment("DATE", format!("{year:04}-{month:02}-{day:02}"));
        }
        Binary::Date(year, month, day, hour, minute, second, micros) => {
            let fraction = if micros == 0 { String::new() } else { format!(".{micros:06}") };
            let text = format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{fraction}");
            return Bound::moment("TIMESTAMP", text);
        }
        Binary::Time(is_negative, days, hours, minutes, seconds, micros) => {
            let sign = if is_negative { "-" } else { "" };
            let hours = u64::from(days) * 24 + u64::from(hours);
            let fraction = if micros == 0 { String::new() } else { format!(".{micros:06}") };
            return Bound::moment("TIME", format!("{sign}{hours:02}:{minutes:02}:{seconds:02}{fraction}"));
        }
    })
}
