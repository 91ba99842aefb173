//! Incremental encoding of query results as text or Arrow.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::ops::Range;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::ipc::writer::StreamWriter;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use unum_common::text::hex;
use unum_proto::model::ResultFooter;
use unum_sql::values::{BatchValues, Type, Value};

use super::problem::Problem;
use crate::frontend::utc::in_utc;
use crate::service::query::Head;

/// Bytes that are written, and go, at a time.
pub const PIECE_BYTES: usize = 64 * 1024;

/// The form of an answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// One object: what the answer is of, its rows as objects, what came of it.
    #[default]
    Json,
    /// An object a line for each row.
    Ndjson,
    /// As RFC 4180 has it, with a header. NULL is nothing, an empty text is quoted.
    Csv,
    /// A stream of Arrow IPC.
    Arrow,
}

const MEDIA: [(Format, &str); 4] = [
    (Format::Json, "application/json"),
    (Format::Ndjson, "application/x-ndjson"),
    (Format::Csv, "text/csv"),
    (Format::Arrow, "application/vnd.apache.arrow.stream"),
];

impl Format {
    /// What a client would rather have of these names; none if it has no wish that there is.
    pub fn accepted<'a>(accepted: impl Iterator<Item = &'a str>) -> Option<Self> {
        let media = |name: &str| match name {
            // Whatever there is.
            "*/*" | "application/*" => Some(Self::default()),
            name => MEDIA.iter().find(|(_, media)| media.eq_ignore_ascii_case(name)).map(|(format, _)| *format),
        };
        let wish = |accepted: &str| {
            let (name, more) = accepted.split_once(';').unwrap_or((accepted, ""));
            let weight = more.split(';').find_map(|part| part.trim().strip_prefix("q=")?.parse().ok()).unwrap_or(1.0);
            media(name.trim()).filter(|_| weight > 0.0).map(|format| (weight, format))
        };
        // Of equals the first.
        let better = |a: (f32, Self), b: (f32, Self)| if b.0 > a.0 { b } else { a };
        accepted.filter_map(wish).reduce(better).map(|(_, format)| format)
    }

    /// What it is called in a header, where a text says its characters: some clients take it for Latin-1 otherwise.
    pub fn media(self) -> &'static str {
        if self == Self::Csv {
            return "text/csv; charset=utf-8";
        }
        MEDIA.iter().find(|(format, _)| *format == self).map_or("", |(_, media)| media)
    }
}

/// How numbers of more than 53 bits are written, which some languages cannot read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BigInt {
    /// As numbers.
    #[default]
    Number,
    /// All BIGINT and DECIMAL as texts.
    String,
}

/// A result that is being written.
pub struct Written {
    format: Format,
    bigint: BigInt,
    /// The names of the columns as JSON, with a colon.
    keys: Vec<String>,
    columns: usize,
    is_first: bool,
    out: Vec<u8>,
    arrow: Option<StreamWriter<Vec<u8>>>,
}

fn of_arrow(error: arrow::error::ArrowError) -> unum_sql::Error {
    unum_sql::Error::Internal(format!("cannot encode the rows: {error}"))
}

/// The names of columns, each once: an object has no two members of one name.
fn names(schema: &Schema) -> Vec<String> {
    let mut taken: HashSet<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
    // How often each has come.
    let mut seen: HashMap<&str, usize> = HashMap::new();
    let names = schema.fields().iter().map(|field| {
        let name = field.name().as_str();
        let times = seen.entry(name).or_default();
        loop {
            *times += 1;
            if *times == 1 {
                return name.to_owned();
            }
            let other = format!("{name}_{times}");
            if taken.insert(other.clone()) {
                return other;
            }
        }
    });
    names.collect()
}

/// Rows on their way.
pub struct Rows {
    batch: RecordBatch,
    values: BatchValues,
    left: Range<usize>,
}

impl Rows {
    /// Those of a batch.
    ///
    /// # Errors
    /// When a column is of a type that no result has.
    pub fn of(batch: RecordBatch) -> Result<Self, unum_sql::Error> {
        Ok(Self { values: BatchValues::of(&batch)?, left: 0..batch.num_rows(), batch })
    }
}

impl Written {
    /// Begins with what is known before the first row.
    ///
    /// # Errors
    /// When a column is of a type that the format does not have.
    pub fn begin(format: Format, bigint: BigInt, head: &Head) -> Result<Self, unum_sql::Error> {
        let names = names(&head.schema);
        let columns = names.len();
        let mut this = Self { format, bigint, keys: Vec::new(), columns, is_first: true, out: Vec::new(), arrow: None };
        match format {
            Format::Json | Format::Ndjson => {
                this.keys = names.iter().map(|name| format!("{}:", Json::from(name.as_str()))).collect();
            }
            Format::Csv => this.line(head.schema.fields().iter().map(|field| Some(field.name().into()))),
            Format::Arrow => {
                this.arrow = Some(StreamWriter::try_new(Vec::new(), &in_utc(&head.schema)).map_err(of_arrow)?)
            }
        }
        if format == Format::Json {
            let types = head.schema.fields().iter().map(|field| Type::from(field.data_type()).plain().name());
            let columns: Vec<_> = names.iter().zip(types).map(|(name, of)| json!({"name": name, "type": of})).collect();
            let begin = format!(
                "{{\"columns\":{},\"revision\":{},\"replica\":{},\"nodes_up\":{},\"nodes_total\":{},\"rows\":[",
                Json::Array(columns),
                head.header.revision,
                head.header.replica,
                head.header.nodes_up,
                head.header.nodes_total
            );
            this.out.extend_from_slice(begin.as_bytes());
        }
        Ok(this)
    }

    /// Writes the next rows, until there are enough bytes for a piece; says whether some are left. Whoever writes on a thread that others need lets
    /// them have it in between.
    ///
    /// # Errors
    /// When a column is of a type that no result has.
    pub fn some(&mut self, rows: &mut Rows) -> Result<bool, unum_sql::Error> {
        if let Some(arrow) = &mut self.arrow {
            // It copies what is there.
            rows.left = 0..0;
            return arrow.write(&rows.batch).map_err(of_arrow).map(|()| false);
        }
        let (columns, types) = (rows.values.columns()?, rows.values.types().collect::<Vec<_>>());
        let enough = self.out.len() + PIECE_BYTES;
        while self.out.len() < enough
            && let Some(row) = rows.left.next()
        {
            let values = columns.iter().map(|column| column.get(row));
            if self.format == Format::Csv {
                let values: Vec<_> = values.collect();
                self.line(values.iter().zip(&types).map(|(value, of)| text(value, *of)));
            } else {
                self.object(values.zip(&types));
            }
        }
        Ok(!rows.left.is_empty())
    }

    /// Writes what is known at the end.
    ///
    /// # Errors
    /// When Arrow does not take it.
    pub fn end(&mut self, footer: &ResultFooter) -> Result<(), unum_sql::Error> {
        if let Some(arrow) = &mut self.arrow {
            return arrow.finish().map_err(of_arrow);
        }
        if self.format == Format::Json {
            let end = format!(
                "\n],\"row_count\":{},\"elapsed_us\":{},\"warnings\":{}}}\n",
                footer.rows,
                footer.elapsed.as_micros(),
                json!(footer.warnings),
            );
            self.out.extend_from_slice(end.as_bytes());
        }
        Ok(())
    }

    /// Says why there is no more: behind that nobody takes it for a whole result.
    pub fn break_off(&mut self, why: &Problem) {
        match self.format {
            Format::Json => {
                self.out.extend_from_slice(b"\n],\"error\":");
                self.out.extend_from_slice(&why.to_json());
            }
            Format::Ndjson | Format::Csv | Format::Arrow => {}
        }
    }

    /// What was written since the last time.
    pub fn take(&mut self) -> Vec<u8> {
        match &mut self.arrow {
            Some(arrow) => std::mem::take(arrow.get_mut()),
            None => std::mem::take(&mut self.out),
        }
    }

    /// Bytes that were not taken yet.
    pub fn len(&self) -> usize {
        self.arrow.as_ref().map_or(self.out.len(), |arrow| arrow.get_ref().len())
    }

    fn object<'a>(&mut self, values: impl Iterator<Item = (Value<'a>, &'a Type)>) {
        if self.format == Format::Json {
            self.out.extend_from_slice(if self.is_first { b"\n" } else { b",\n" });
        }
        self.is_first = false;
        self.out.push(b'{');
        for (at, (value, of)) in values.enumerate() {
            if at > 0 {
                self.out.push(b',');
            }
            self.out.extend_from_slice(self.keys[at].as_bytes());
            put_json(&mut self.out, &value, *of, self.bigint);
        }
        self.out.push(b'}');
        if self.format == Format::Ndjson {
            self.out.push(b'\n');
        }
    }

    /// A line of CSV.
    fn line<'a>(&mut self, values: impl Iterator<Item = Option<Cow<'a, str>>>) {
        let is_alone = self.columns == 1;
        for (at, value) in values.enumerate() {
            if at > 0 {
                self.out.push(b',');
            }
            match value {
                // Many readers leave out empty lines.
                None if is_alone => self.out.extend_from_slice(b"\"\""),
                None => {}
                Some(text) if text.is_empty() || text.contains([',', '"', '\n', '\r']) => {
                    self.out.extend_from_slice(format!("\"{}\"", text.replace('"', "\"\"")).as_bytes());
                }
                Some(text) => self.out.extend_from_slice(text.as_bytes()),
            }
        }
        self.out.extend_from_slice(b"\r\n");
    }
}

/// A value as text. Bytes are in hex, whatever they are: they may be no text.
fn text<'a>(value: &'a Value<'_>, of: Type) -> Option<Cow<'a, str>> {
    match value {
        Value::Int(truth) if of == Type::Bool => Some(if *truth != 0 { "true" } else { "false" }.into()),
        Value::Bytes(bytes) => Some(hex(bytes).into()),
        value => value.to_text(),
    }
}

fn put_json(out: &mut Vec<u8>, value: &Value<'_>, of: Type, bigint: BigInt) {
    let is_bare = match value {
        Value::Null => return out.extend_from_slice(b"null"),
        // JSON has no such numbers.
        Value::Double(number) if !number.is_finite() => return out.extend_from_slice(b"null"),
        Value::Int(_) if of == Type::Bool => true,
        Value::Int(_) | Value::UInt(_) | Value::Decimal(_) => bigint == BigInt::Number,
        Value::Double(_) => true,
        _ => false,
    };
    let text = text(value, of).unwrap_or_default();
    match is_bare {
        true => out.extend_from_slice(text.as_bytes()),
        false => serde_json::to_writer(out, text.as_ref()).expect("memory takes a text"),
    }
}
