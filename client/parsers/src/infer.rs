//! Type inference.
//!
//! A column gets a type only if all its values fit without merging distinct values or dropping digits, except the end
//! of a long fraction. Otherwise it is TEXT, which preserves the input. If that is probably not what the user wants, a
//! warning names the value and the option that resolves it.

use std::collections::HashMap;

use unum_proto::model::DataType;

use super::conversion::Conversion;
use super::error::quoted;
use super::options::{DateOrder, Decimal, Options};
use super::report::Report;
use super::sheet::{Entry, Kind, Sheet};
use super::{datetime, number};

/// The number of values sampled to decide whether to warn about a TEXT column.
const SAMPLE_VALUES: usize = 1000;

/// Common placeholders for a missing value, in lowercase.
const PLACEHOLDERS: [&str; 12] = ["", "-", "--", "?", "n/a", "na", "nan", "nil", "none", "null", "\\n", "<none>"];

/// Column name suffixes which indicate that commas and spaces in a value separate list items.
const LIST_NAMES: [&str; 5] = ["codes", "ids", "port", "ports", "vlans"];

/// The decimal separators with which all values of a column are numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Separators {
    Neither,
    /// No value has a point or a comma.
    Irrelevant,
    Point,
    Comma,
    /// Either separator is possible, with different results, as in `1.234`.
    Ambiguous,
}

/// Infers the conversions of the columns of one sheet.
pub(super) struct Inference<'a> {
    sheet: &'a Sheet,
    options: &'a Options,
    separators: Vec<Separators>,
    /// Whether some column can only be read with a decimal point.
    has_points: bool,
    /// Whether some column can only be read with a decimal comma.
    has_commas: bool,
}

impl<'a> Inference<'a> {
    pub(super) fn new(sheet: &'a Sheet, options: &'a Options) -> Self {
        let mut this = Self { sheet, options, separators: Vec::new(), has_points: false, has_commas: false };
        for position in 0..sheet.columns.len() {
            let separators = this.separators_of(position);
            if this.first_list(position).is_none() {
                this.has_points |= separators == Separators::Point && !this.is_version(position);
                this.has_commas |= separators == Separators::Comma && this.first_with(position, &[',']).is_some();
            }
            this.separators.push(separators);
        }
        this
    }

    /// The conversion to a declared type.
    pub(super) fn declared(&self, position: usize, data_type: DataType, report: &mut Report) -> Conversion {
        let mut conversion = Conversion::to(data_type);
        match data_type {
            DataType::Int64 | DataType::UInt64 | DataType::Float64 => {
                // Guess from the other columns, so that an error names the bad value rather than the first comma.
                let is_comma_file = self.is_semicolon_file() && self.has_commas;
                let guess =
                    (is_comma_file && self.separators[position] == Separators::Neither).then_some(Decimal::Comma);
                conversion.decimal = self.options.decimal.or(guess).or_else(|| self.decimal(position, report).ok());
            }
            DataType::Timestamp => conversion.date_order = self.date_order(position).unwrap_or(self.options.date_order),
            DataType::Bool | DataType::Text | DataType::Bytes => {}
        }
        conversion
    }

    /// The conversion to the narrowest type that fits all values. A column without values is TEXT.
    pub(super) fn inferred(&self, position: usize, report: &mut Report) -> Conversion {
        let text = Conversion::to(DataType::Text);
        if self.values(position).next().is_none() || self.is_version(position) {
            return text;
        }
        if self.values(position).all(is_boolean) {
            return Conversion::to(DataType::Bool);
        }
        let inferred = match self.separators[position] {
            Separators::Neither => self.temporal(position, report),
            _ => self.numeric(position, report),
        };
        match inferred.map_err(|obstacle| obstacle.or_else(|| self.outlier(position))) {
            Ok(conversion) => return conversion,
            Err(Some((value, reason))) => {
                let (name, shown) = (self.name(position), quoted(value.text));
                report.warn(value.line, format_args!("column {name} is TEXT because {shown} {reason}"));
            }
            Err(None) => self.explain_text(position, report),
        }
        text
    }

    /// The values that determine the type.
    fn values(&self, position: usize) -> impl Iterator<Item = Entry<'a>> + Clone + use<'a> {
        let sheet = self.sheet;
        sheet.entries(position).filter(|value| !value.text.is_empty() || value.kind != Kind::Untyped)
    }

    fn first_with(&self, position: usize, any_of: &[char]) -> Option<Entry<'a>> {
        any_of.iter().any(|wanted| self.sheet.has_character(position, *wanted)).then_some(())?;
        self.values(position).find(|value| value.text.contains(any_of))
    }

    fn name(&self, position: usize) -> &'a str {
        self.sheet.columns[position].name.as_str()
    }

    /// Spreadsheets separate fields with semicolons in locales that have a decimal comma.
    fn is_semicolon_file(&self) -> bool {
        self.sheet.delimiter == Some(b';')
    }

    /// Whether the column has version numbers, in which `1.10` follows `1.9`.
    fn is_version(&self, position: usize) -> bool {
        let name = self.name(position);
        let last_word = name.rsplit('_').next().unwrap_or(name);
        let is_named = (last_word.ends_with("version") && last_word != "conversion")
            || matches!(last_word, "ver" | "release" | "firmware");
        let is_dotted = |value: Entry<'_>| {
            // `1.100.200` is not a grouped number here.
            number::fraction(value.text.rfind('.').map_or("", |dot| &value.text[dot..]))
                .is_some_and(|minor| value.kind != Kind::Number || (minor.len() > 1 && minor.ends_with('0')))
        };
        is_named && self.values(position).any(is_dotted)
    }

    /// The first value such as `80,443` in a column that is named like a list.
    fn first_list(&self, position: usize) -> Option<Entry<'a>> {
        // `id_list` counts as `ids`. The suffix alone proves nothing, because `price_list` can be a list price.
        let name = self.name(position).replace("_list", "s");
        let is_named = name.rsplit('_').next().is_some_and(|word| LIST_NAMES.contains(&word));
        (is_named && self.first_with(position, &['.']).is_none()).then(|| self.first_with(position, &[',', ' ']))?
    }

    /// Refuses a column whose thousands separator may separate the items of a list, as in `25,465,587` or `100 200`.
    fn check_groups(&self, position: usize, decimal: Decimal, report: &mut Report) {
        let (separator, point, flag) =
            if decimal == Decimal::Point { (',', '.', "point") } else { (' ', ',', "comma") };
        // Lists have neither fractions nor non-breaking spaces, and rarely an item such as `000`.
        let is_certain = |value: Entry<'_>| {
            let has_padded_group = || value.text.split(separator).skip(1).any(|group| group.starts_with('0'));
            value.text.contains(['\u{a0}', '\u{202f}'])
                || (value.text.contains(separator) && (value.text.contains(point) || has_padded_group()))
        };
        if self.options.decimal.is_none()
            && self.separators[position] != Separators::Irrelevant
            && let Some(value) = self.first_with(position, &[separator])
            && !self.values(position).any(is_certain)
        {
            let (name, shown) = (self.name(position), quoted(value.text));
            let remedy =
                format!("declare the column TEXT with --schema if it is a list, or pass --decimal {flag} to confirm");
            report.refuse(value.line, format_args!("{shown} in column {name} may be one number or a list"), remedy);
        }
    }

    fn separators_of(&self, position: usize) -> Separators {
        let allows = |decimal| self.options.decimal.is_none_or(|chosen| chosen == decimal);
        let (mut point, mut comma, mut has_separator) = (allows(Decimal::Point), allows(Decimal::Comma), false);
        for value in self.values(position) {
            match value.kind {
                Kind::Number => {}
                Kind::Untyped => {
                    point = point && number::normalize(value.text, Decimal::Point).is_some();
                    comma = comma && number::normalize(value.text, Decimal::Comma).is_some();
                    has_separator = has_separator || value.text.contains(['.', ',', ' ']);
                }
                Kind::Boolean | Kind::String | Kind::Nested => return Separators::Neither,
            }
            if !point && !comma {
                return Separators::Neither;
            }
        }
        match (point, comma) {
            _ if !has_separator => Separators::Irrelevant,
            (true, true) => Separators::Ambiguous,
            (true, false) => Separators::Point,
            (false, _) => Separators::Comma,
        }
    }

    /// Chooses the decimal separator of a column.
    fn decimal(&self, position: usize, report: &mut Report) -> Result<Decimal, Obstacle<'a>> {
        let separators = self.separators[position];
        let first = match separators {
            Separators::Neither => return Err(None),
            Separators::Irrelevant | Separators::Point => return Ok(Decimal::Point),
            Separators::Comma | Separators::Ambiguous => self.first_with(position, &['.', ',', ' ']).ok_or(None)?,
        };
        let is_comma_file = self.is_semicolon_file() && self.has_commas;
        let is_comma = match separators {
            // `3,5` can be a list, unless the file is semicolon-separated and has decimal commas.
            Separators::Comma => {
                let is_certain = |value: Entry<'_>| value.text.contains(',') && value.text.contains(['.', '\u{a0}']);
                self.options.decimal.is_some() || is_comma_file || self.values(position).any(is_certain)
            }
            _ => is_comma_file && !self.has_points,
        };
        if is_comma {
            report.dialect("decimal comma");
            return Ok(Decimal::Comma);
        }
        if separators == Separators::Comma {
            return Err(Some((first, "is not a plain number; pass --decimal comma if it is a number".into())));
        }
        if let Some(value) = self.first_with(position, &[',']) {
            let reason = "is ambiguous; pass --decimal point if the comma separates thousands, or --decimal comma";
            return Err(Some((value, reason.into())));
        }
        // A column with both `1.200` and `56` suggests a thousands separator: a program that pads `1.2` to `1.200`
        // would also pad `56`.
        let looks_grouped = self.values(position).any(|value| !value.text.contains('.'))
            && self.values(position).any(|value| value.text.contains('.') && value.text.ends_with('0'));
        if is_comma_file || (!self.has_points && (self.has_commas || self.is_semicolon_file() || looks_grouped)) {
            let (name, shown) = (self.name(position), quoted(first.text));
            let remedy = "pass --decimal comma if the point separates thousands, or --decimal point to confirm";
            report.refuse(first.line, format_args!("{shown} in column {name} may have a decimal point"), remedy);
        }
        Ok(Decimal::Point)
    }

    fn numeric(&self, position: usize, report: &mut Report) -> Result<Conversion, Obstacle<'a>> {
        if let Some(value) = self.first_list(position) {
            return Err(Some((value, "looks like a list; declare the column's type with --schema".into())));
        }
        let decimal = self.decimal(position, report)?;
        self.check_groups(position, decimal, report);
        let conversion = |data_type| Conversion { decimal: Some(decimal), ..Conversion::to(data_type) };
        // Without these characters, normalizing changes nothing.
        let is_plain = decimal == Decimal::Point && self.first_with(position, &number::DECORATIONS).is_none();
        let numbers = self.values(position).map(|value| {
            let normalized =
                (value.kind == Kind::Untyped && !is_plain).then(|| number::normalize(value.text, decimal)).flatten();
            (value, normalized.unwrap_or(value.text.into()))
        });
        if numbers.clone().all(|(_, number)| number.parse::<i64>().is_ok()) {
            return Ok(conversion(DataType::Int64));
        }
        if numbers.clone().all(|(_, number)| number.parse::<u64>().is_ok()) {
            return Ok(conversion(DataType::UInt64));
        }
        let mut inexact = numbers.clone().filter(|(_, number)| !number::fits_double(number)).peekable();
        let rounded = inexact.peek().cloned();
        let mut too_long = inexact.find(|(_, number)| !number::loses_only_fraction(number));
        if too_long.is_none() && numbers.clone().all(|(_, number)| number::is_integer(&number)) {
            too_long = numbers.clone().find(|(_, number)| number.parse::<i64>().is_err());
        }
        let name = self.name(position);
        if let Some((value, _)) = too_long.or_else(|| rounded.clone().filter(|_| self.sheet.existing.is_text(name))) {
            let reason = "does not fit a 64-bit number; declare the column DOUBLE with --schema to round it";
            return Err(Some((value, reason.into())));
        }
        self.check_trailing_zeros(position, numbers.filter(|(value, _)| value.kind == Kind::Untyped), report)?;
        if let Some((Entry { text, line, .. }, _)) = rounded {
            report.rounded_columns.push(name.to_string());
            let remedy = "declare the column TEXT with --schema to keep all digits";
            report
                .notes
                .push(format!("line {line}: {} in column {name} is rounded to a DOUBLE; {remedy}", quoted(text)));
        }
        Ok(conversion(DataType::Float64))
    }

    /// Distinguishes padded measurements (`1.10`, `2.25`) from identifiers (`1.10`, `1.1`).
    fn check_trailing_zeros(
        &self,
        position: usize,
        numbers: impl Iterator<Item = (Entry<'a>, std::borrow::Cow<'a, str>)> + Clone,
        report: &mut Report,
    ) -> Result<(), Obstacle<'a>> {
        let fractional = numbers.filter(|(_, number)| {
            // PostgreSQL pads a quotient to at least 16 digits, with a scale that depends on its value.
            number.len() <= f64::DIGITS as usize
                && number::fraction(number).is_some_and(|fraction| fraction.bytes().any(|digit| digit != b'0'))
        });
        let Some((padded, number)) = fractional.clone().find(|(_, number)| number.ends_with('0')) else {
            return Ok(());
        };
        let scale = |number: &str| number::fraction(number).map(str::len);
        let (name, shown) = (self.name(position), quoted(padded.text));
        let message = format!(
            "{shown} in column {name} is read as the number {}; declare the column TEXT with --schema if trailing zeros \
             matter",
            number.trim_end_matches('0')
        );
        if fractional.clone().all(|(_, other)| scale(&other) == scale(&number)) {
            if self.sheet.delimiter.is_some() {
                report.notes.push(format!("line {}: {message}", padded.line));
            }
            return Ok(());
        }
        let mut seen: HashMap<String, (Entry<'a>, Option<usize>)> = HashMap::new();
        for (value, number) in fractional {
            let first = seen.entry(number.trim_end_matches('0').to_owned()).or_insert((value, scale(&number)));
            if first.1 != scale(&number) {
                let (other, line) = (quoted(first.0.text), first.0.line);
                let remedy = "declare the column DOUBLE with --schema if they are equal";
                return Err(Some((
                    value,
                    format!("and {other} on line {line} would become the same number; {remedy}"),
                )));
            }
        }
        report.warn(padded.line, message);
        Ok(())
    }

    /// Finds the order with which all values are dates. `Ok(None)` means that none of them depends on it.
    fn date_order(&self, position: usize) -> Result<Option<DateOrder>, Obstacle<'a>> {
        let values = self.values(position);
        let parse = |value: Entry<'_>, order| {
            matches!(value.kind, Kind::Untyped | Kind::String).then(|| datetime::parse(value.text, order)).flatten()
        };
        let fits = |order| values.clone().all(|value| parse(value, order).is_some());
        let (dmy, mdy) = (Some(DateOrder::Dmy), Some(DateOrder::Mdy));
        if fits(self.options.date_order) {
            return Ok(self.options.date_order);
        }
        let (order, other) = match (fits(dmy), fits(mdy)) {
            (false, false) => return Err(None),
            (true, is_both) => (dmy, if is_both { mdy } else { dmy }),
            (false, true) => (mdy, mdy),
        };
        if self.options.date_order.is_some() {
            let value = values.clone().find(|value| parse(*value, self.options.date_order).is_none());
            return Err(value.map(|value| (value, "is not a date in this order; check --date-order".into())));
        }
        let is_ambiguous = |value: &Entry<'_>| {
            let moment = parse(*value, order);
            moment != parse(*value, other) || moment.is_some_and(|moment| moment.has_short_year)
        };
        match values.clone().find(is_ambiguous) {
            Some(value) => Err(Some((value, "is an ambiguous date; pass --date-order dmy or --date-order mdy".into()))),
            None => Ok(order),
        }
    }

    fn temporal(&self, position: usize, report: &mut Report) -> Result<Conversion, Obstacle<'a>> {
        let date_order = self.date_order(position)?;
        if let Some(order) = date_order {
            report.dialect(if order == DateOrder::Dmy { "day before month" } else { "month before day" });
        }
        let name = self.name(position);
        let moment = |value: &Entry<'_>| datetime::parse(value.text, date_order);
        if self.values(position).any(|value| moment(&value).is_some_and(|moment| moment.has_time)) {
            let mut long = self.values(position).filter(|value| value.text.len() >= "1/2/03 4:05:06.1234567".len());
            if let Some(value) = long.find(|value| moment(value).is_some_and(|moment| moment.is_truncated)) {
                let (shown, remedy) = (quoted(value.text), "declare the column TEXT with --schema to keep all digits");
                report.warn(value.line, format_args!("{shown} in column {name} is cut to microseconds; {remedy}"));
            }
            return Ok(Conversion { date_order, ..Conversion::to(DataType::Timestamp) });
        }
        // There is no DATE type, but ISO dates sort and compare correctly as text.
        let conversion = Conversion { date_order, rewrites_dates: true, ..Conversion::to(DataType::Text) };
        let rewritten =
            |value: Entry<'a>| Some((value, conversion.iso_date(value.text).filter(|iso| iso != value.text)?));
        if let Some((value, iso)) = self.values(position).find_map(rewritten) {
            let (line, shown) = (value.line, quoted(value.text));
            report.notes.push(format!("line {line}: dates in column {name} are stored as ISO dates: {shown} is {iso}"));
        }
        Ok(conversion)
    }

    /// Finds the value that keeps a column of mostly numbers, dates or booleans from having that type.
    fn outlier(&self, position: usize) -> Obstacle<'a> {
        let is_placeholder = |text: &str| PLACEHOLDERS.iter().any(|known| known.eq_ignore_ascii_case(text));
        let is_date = |value: Entry<'_>| datetime::is_date(value.text);
        let sample = self.values(position).filter(|value| !is_placeholder(value.text)).take(SAMPLE_VALUES);
        let total = sample.clone().count();
        let is_usual = |fits: Predicate| total > 0 && sample.clone().filter(|v| fits(*v)).count() * 2 >= total;
        let kinds: [(_, Predicate); 3] = [("number", is_number), ("boolean", is_boolean), ("date", is_date)];
        let (kind, fits) = kinds.into_iter().find(|(_, fits)| is_usual(*fits))?;
        // Leading zeros mark a column of identifiers, which is meant to be text.
        if self.values(position).any(|value| value.kind == Kind::Untyped && is_zero_padded(value.text)) {
            return None;
        }
        if let Some(value) = self.values(position).find(|value| !fits(*value)) {
            let remedy = "pass it to --null if it means NULL, or declare the types with --schema";
            return Some((value, format!("is not a {kind}; {remedy}")));
        }
        // Every value fits on its own, but they are written in different conventions.
        let decimal = self.options.decimal.unwrap_or(Decimal::Point);
        let (option, value) = match kind {
            "number" => ("--decimal", self.values(position).find(|v| number::normalize(v.text, decimal).is_none())),
            _ => ("--date-order", self.values(position).find(|value| datetime::parse(value.text, None).is_none())),
        };
        Some((value?, format!("and other values are {kind}s in different formats; use one format, or check {option}")))
    }

    /// Reports text that resembles another type or NULL.
    fn explain_text(&self, position: usize, report: &mut Report) {
        let (name, mut sample) = (self.name(position), self.values(position).take(SAMPLE_VALUES));
        let Some(first) = sample.clone().next() else { return };
        let all = |fits: fn(&str) -> bool| sample.clone().all(|value| fits(value.text));
        let text_because = format!("column {name} is TEXT because {}", quoted(first.text));
        if all(datetime::has_zone_name) {
            report.warn(first.line, format_args!("{text_because} has a zone name; use an offset such as +01:00"));
        } else if self.sheet.delimiter.is_some() && all(number::is_decorated) {
            report.warn(first.line, format_args!("{text_because} is not a plain number; remove units and signs"));
        } else if self.sheet.delimiter.is_some() && all(has_other_quotes) {
            let remedy = "only double quotes around a whole field are removed, so export the file with those";
            report.warn(first.line, format_args!("{} in column {name} keeps its quotes; {remedy}", quoted(first.text)));
        } else if let Some(null) = sample.find(|v| v.kind == Kind::Untyped && matches!(v.text, "NULL" | "\\N")) {
            let text = null.text;
            report.warn(
                null.line,
                format_args!("{text} in column {name} is read as text; pass --null '{text}' for NULL"),
            );
        }
    }
}

/// The value that keeps a column from having a type, if there is one to report, and the explanation that ends the
/// message.
type Obstacle<'a> = Option<(Entry<'a>, String)>;

type Predicate = fn(Entry<'_>) -> bool;

fn is_boolean(value: Entry<'_>) -> bool {
    matches!(value.kind, Kind::Untyped | Kind::Boolean)
        && (value.text.eq_ignore_ascii_case("true") || value.text.eq_ignore_ascii_case("false"))
}

fn is_number(value: Entry<'_>) -> bool {
    let fits = |decimal| number::normalize(value.text, decimal).is_some();
    value.kind == Kind::Number || (value.kind == Kind::Untyped && (fits(Decimal::Point) || fits(Decimal::Comma)))
}

/// Whether the text is like `'mail'`, or like the spreadsheet formula `="007"`.
fn has_other_quotes(text: &str) -> bool {
    [("'", '\''), ("=\"", '"')]
        .iter()
        .any(|(open, close)| text.strip_prefix(open).is_some_and(|rest| rest.ends_with(*close)))
}

fn is_zero_padded(text: &str) -> bool {
    text.len() > 1 && text.starts_with('0') && number::is_digits(text)
}
