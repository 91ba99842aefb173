//! The types of a sheet's columns, and the check that its cells fit them.

use unum_proto::model::limits::ROW_BYTES_MAX;
use unum_proto::model::{Column, DataType, Invalid, Value};

use super::conversion::Conversion;
use super::error::{at, quoted};
use super::infer::Inference;
use super::options::{Decimal, Options};
use super::schema::Columns;
use super::sheet::Sheet;
use super::{datetime, number};

/// An output column, paired with its position in the sheet and its conversion, or with `None` if the input lacks the
/// column.
pub(super) type Planned = (Column, Option<(usize, Conversion)>);

/// Returns the declared or inferred columns. Fails if the rows would exceed the byte limit.
pub(super) fn plan(sheet: &mut Sheet, declared: Option<&Columns>, options: &Options) -> Result<Vec<Planned>, Invalid> {
    let columns = choose(sheet, declared, options)?;
    // NULLs take no space in the sheet, but they do in the rows.
    let mut bytes = (sheet.rows() * columns.len()) as u64;
    for (_, source) in &columns {
        let Some((position, conversion)) = *source else { continue };
        bytes += sheet.entries(position).map(|entry| conversion.bytes(entry) as u64 - 1).sum::<u64>();
    }
    if let Some(last) = sheet.rows().checked_sub(1) {
        sheet.check_bytes(sheet.line(last), bytes)?;
    }
    Ok(columns)
}

/// Fails on the first cell that does not fit its column.
pub(super) fn check(sheet: &mut Sheet, columns: &[Planned]) -> Result<(), Invalid> {
    let null_bytes = Value::Null.bytes();
    let mut row_bytes = vec![columns.len() * null_bytes; sheet.rows()];
    for (column, source) in columns {
        let Column { name, data_type, nullable, .. } = column;
        let mut first_null_row = 0;
        if let Some((position, conversion)) = *source {
            for entry in sheet.entries(position) {
                // Every cell fits these types, so it need not be copied.
                if !matches!(data_type, DataType::Text | DataType::Bytes) {
                    let value = conversion.value(entry).ok_or_else(|| {
                        let what = format!("column {name} is {data_type}, not {}", quoted(entry.text));
                        at(entry.line, what, remedy(*data_type, entry.text))
                    })?;
                    if matches!(value, Value::Null) {
                        continue;
                    }
                }
                first_null_row += usize::from(entry.row == first_null_row);
                row_bytes[entry.row] += conversion.bytes(entry) - null_bytes;
            }
        }
        if !nullable && first_null_row < sheet.rows() {
            let remedy = "provide a value or remove NOT NULL from the schema";
            return Err(at(sheet.line(first_null_row), format!("column {name} is NULL"), remedy));
        }
    }
    if let Some(row) = row_bytes.iter().position(|bytes| *bytes > ROW_BYTES_MAX) {
        let (line, remedy) = (sheet.line(row), "shorten its longest value, or select nested JSON rows with --path");
        sheet.report.warn(line, format_args!("the row exceeds the limit of {ROW_BYTES_MAX} bytes; {remedy}"));
    }
    Ok(())
}

fn choose(sheet: &mut Sheet, declared: Option<&Columns>, options: &Options) -> Result<Vec<Planned>, Invalid> {
    if let Some(Columns { columns, .. }) = declared
        && let Some(extra) = sheet.columns.iter().find(|read| columns.iter().all(|column| column.name != read.name))
    {
        let names = columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ");
        let remedy = "add it to the schema, remove it from the input, or pass --no-header if the first line is data";
        return Err(Invalid::new(format!("the column {} is not in the schema, which has {names}", extra.name), remedy));
    }
    let mut report = std::mem::take(&mut sheet.report);
    let inference = Inference::new(sheet, options);
    let mut planned = Vec::new();
    if let Some(Columns { columns, decimals }) = declared {
        for column in columns {
            let position = sheet.columns.iter().position(|read| read.name == column.name);
            let source = position.map(|at| (at, inference.declared(at, column.data_type, &mut report)));
            if let Some((position, conversion)) = source.filter(|_| decimals.contains(&column.name))
                && let Some(entry) = sheet.entries(position).find(|entry| conversion.rounds(*entry))
            {
                let what =
                    format!("{} in column {} has more digits than a DOUBLE keeps", quoted(entry.text), column.name);
                report.refuse(entry.line, what, "declare the column TEXT to keep them, or DOUBLE to round");
            }
            planned.push((column.clone(), source));
        }
    } else {
        for (position, read) in sheet.columns.iter().enumerate() {
            let conversion = inference.inferred(position, &mut report);
            let (name, data_type) = (read.name.clone(), conversion.data_type);
            let column = Column { name, data_type, nullable: true, comment: String::new() };
            planned.push((column, Some((position, conversion))));
        }
    }
    sheet.report = report;
    Ok(planned)
}

fn remedy(data_type: DataType, text: &str) -> &'static str {
    let is_number = |decimal| number::normalize(text, decimal).is_some();
    match data_type {
        DataType::Bool => "use true, false, 1 or 0, or list the text in --null",
        DataType::Int64 | DataType::UInt64 | DataType::Float64
            if is_number(Decimal::Comma) && text.contains([',', '.'])
                || data_type == DataType::Float64 && is_number(Decimal::Point) && text.contains([',', '.']) =>
        {
            "specify the decimal separator with --decimal point or --decimal comma, and check the column's type"
        }
        DataType::Int64 => "use a signed 64-bit integer, change the type in --schema, or list the text in --null",
        DataType::UInt64 => "use an unsigned 64-bit integer, change the type in --schema, or list the text in --null",
        DataType::Float64 => "use a finite number, change the type in --schema, or list the text in --null",
        DataType::Timestamp if datetime::is_date(text) => "specify --date-order dmy or --date-order mdy",
        DataType::Timestamp => {
            "use the form 2026-01-31 23:59:59.123456 (UTC), optionally followed by Z or an offset such as +02:00, \
             or list the text in --null if it means NULL"
        }
        DataType::Text | DataType::Bytes => "use UTF-8 text",
    }
}
