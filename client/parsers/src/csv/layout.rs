//! Detection of the delimiter and the header line from the first records.

use std::cmp::Reverse;

use super::records::{Record, Records, Syntax};
use crate::options::{Decimal, Delimiter};
use crate::{datetime, number, raw_text};

/// The delimiters that are detected, in order of preference.
pub(crate) const DELIMITERS: [u8; 4] = [b'\t', b';', b',', b'|'];

/// The number of non-empty records that are examined.
const SAMPLE_RECORDS: usize = 50;

/// A way to read the text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) delimiter: u8,
    /// The line and byte offset of the header, if title lines precede it.
    pub(super) header: Option<(u64, usize)>,
    /// Another delimiter that fits equally well.
    pub(crate) rival: Option<u8>,
    /// Whether the sampled rows confirm the delimiter.
    pub(crate) is_confirmed: bool,
}

/// The first records of a text as read with one delimiter.
struct Sample<'a> {
    delimiter: u8,
    records: Vec<Record<'a>>,
    /// The number of records with invalid quoting, which were read without it.
    malformed: usize,
}

/// Splits off Excel's `sep=;` line.
pub(crate) fn separator_hint(text: &str) -> Option<(u8, &str)> {
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    let hint = first.trim_end_matches('\r').trim_matches('"');
    let delimiter = hint.get(4..).filter(|_| hint[..4].eq_ignore_ascii_case("sep="))?;
    delimiter.parse().ok().map(|Delimiter(byte)| (byte, rest))
}

/// Chooses among `delimiters`. Returns `None` if none splits the header. `finds_title` returns whether title lines may
/// precede the header for a given delimiter.
pub(crate) fn detect(
    text: &str,
    delimiters: &[u8],
    syntax: Syntax<'_>,
    finds_title: impl Fn(u8) -> bool,
) -> Option<Layout> {
    let samples: Vec<Sample<'_>> = delimiters.iter().map(|delimiter| Sample::of(text, *delimiter, syntax)).collect();
    let rank = |sample: &Sample<'_>| {
        let header = sample.header().filter(|header| finds_title(sample.delimiter) || *header == 0);
        let index = header.unwrap_or(0);
        let record = sample.records.get(index).filter(|record| record.fields.len() > 1)?;
        let is_confirmed = header.is_some() && sample.records.len() > index + 1;
        let start = (index > 0).then(|| (record.line, record.raw.as_ptr().addr() - text.as_ptr().addr()));
        let layout = Layout { delimiter: sample.delimiter, header: start, rival: None, is_confirmed };
        Some(((header.is_none(), index, sample.malformed, Reverse(record.fields.len())), layout))
    };
    let mut ranked: Vec<_> = samples.iter().filter_map(rank).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    let (best, layout) = *ranked.first()?;
    let rival = ranked.get(1).filter(|(rank, _)| *rank == best).map(|(_, other)| other.delimiter);
    Some(Layout { rival, ..layout })
}

/// In a table that seems to have one column, finds a delimiter that splits most rows, and the first such line.
pub(super) fn unused_delimiter(text: &str, syntax: Syntax<'_>) -> Option<(u8, u64)> {
    DELIMITERS.into_iter().find_map(|delimiter| {
        let Sample { records, .. } = Sample::of(text, delimiter, syntax);
        let first = records.iter().find(|record| record.fields.len() > 1)?;
        let alike = records.iter().filter(|record| record.fields.len() == first.fields.len()).count();
        (alike >= 2 && alike * 2 >= records.len()).then_some((delimiter, first.line))
    })
}

/// Whether the text is a number or a date, and thus an unlikely column name. Years are common names.
pub(super) fn is_data(text: &str) -> bool {
    let is_year = text.len() == 4 && (text.starts_with("19") || text.starts_with("20"));
    let is_number = [Decimal::Point, Decimal::Comma].iter().any(|decimal| number::normalize(text, *decimal).is_some());
    (is_number && !is_year) || datetime::is_date(text)
}

impl<'a> Sample<'a> {
    fn of(text: &'a str, delimiter: u8, syntax: Syntax<'a>) -> Self {
        let start = raw_text::start(text);
        let mut cursor = Records { rest: start, line: 1, delimiter, has_quotes: true, syntax };
        let mut sample = Self { delimiter, records: Vec::new(), malformed: 0 };
        let mut record = Record::default();
        while sample.records.len() < SAMPLE_RECORDS && !cursor.rest.is_empty() {
            let before = cursor;
            let read = cursor.read(&mut record);
            if matches!(read, Ok(false)) {
                break;
            }
            if read.is_err() {
                cursor = Records { has_quotes: false, ..before };
                if cursor.read(&mut record).is_err() {
                    break;
                }
                cursor.has_quotes = true;
                sample.malformed += 1;
            }
            let is_cut = cursor.rest.is_empty() && start.len() < text.len();
            if record.filled() > 0 && !is_cut {
                sample.records.push(record.clone());
            }
        }
        sample
    }

    /// The index of the header, if all records after it have the same number of fields, and more than one.
    fn header(&self) -> Option<usize> {
        let records = &self.records;
        let width = Some(records.last()?.fields.len()).filter(|width| *width > 1)?;
        // Either the header or the rows may have a trailing delimiter.
        let used = records.iter().filter(|record| record.fields.len() == width).map(Record::used).max()?;
        let fits = |record: &Record<'_>| record.fields.len() == width || (record.used() == used && used > 1);
        let start = records.iter().rposition(|record| !fits(record)).map_or(0, |last| last + 1);
        // The first name may be empty, as in the index column of a data frame.
        let named = |record: &Record<'_>| record.filled() + usize::from(record.fields[0].text.is_empty());
        let fullest = records[start..].iter().map(Record::filled).max()?;
        let full = (start..records.len()).find(|index| named(&records[*index]) >= fullest && !self.is_comment(*index));
        full.filter(|index| *index > 0 && self.follows_title(*index)).or((start == 0).then_some(0))
    }

    /// Whether a record starts with `#` and is not a header that someone commented out.
    fn is_comment(&self, index: usize) -> bool {
        let is_before_header = || self.records.get(index + 1).is_some_and(is_names) && self.has_data(index + 2);
        self.records[index].raw.starts_with('#') && is_before_header()
    }

    fn has_data(&self, from: usize) -> bool {
        self.records.iter().skip(from).flat_map(|record| &record.fields).any(|field| is_data(&field.text))
    }

    /// Whether the record is a header, and the records before it are titles rather than malformed rows.
    fn follows_title(&self, index: usize) -> bool {
        let (titles, header) = (&self.records[..index], &self.records[index]);
        let is_set_apart = titles.last().is_some_and(|title| title.last_line + 1 < header.line);
        let is_title = |title: &Record<'_>| {
            title.raw.starts_with('#')
                || (title.filled() == 1 && !title.fields[0].text.is_empty())
                || (is_set_apart && index == 1)
                || (title.filled() < header.filled() && (is_set_apart || self.has_data(index + 1)))
        };
        is_names(header) && (is_set_apart || self.records.len() > index + 1) && titles.iter().all(is_title)
    }
}

/// Whether the fields look like column names rather than values or pieces of aligned text.
fn is_names(record: &Record<'_>) -> bool {
    let is_name =
        |text: &str| text.len() <= 128 && !text.contains("  ") && !text.contains(['=', '"']) && !is_data(text);
    record.filled() > 1 && record.fields.iter().all(|field| is_name(&field.text))
}
