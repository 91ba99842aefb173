//! Fuzz target for the parsers that turn program output and files into rows. A parsed table must be valid to push.

use unum_client::rows::{DateOrder, Decimal, EmptyRows, Format, Options, Reading};
use unum_proto::model::{NodeDescription, NodeKey, Push, TableSnapshot};

const FORMATS: [Option<Format>; 9] = [
    None,
    Some(Format::Csv),
    Some(Format::Tsv),
    Some(Format::Ndjson),
    Some(Format::Json),
    Some(Format::Columns),
    Some(Format::Prometheus),
    Some(Format::SlowLog),
    Some(Format::Logfmt),
];

/// If an input's first byte is at least this value, the next three bytes select parser options. The value is a multiple
/// of the number of formats.
const WITH_OPTIONS: u8 = 126;

fn options(bytes: [u8; 3], reading: &mut Reading) -> Options {
    fn pick<T: Copy>(bits: &mut u32, choices: [T; 2]) -> Option<T> {
        let choice = (*bits & 3).checked_sub(2).map(|index| choices[index as usize]);
        *bits >>= 2;
        choice
    }
    let bits = &mut u32::from_le_bytes([bytes[0], bytes[1], bytes[2], 0]);
    let mut options = Options::default();
    options.delimiter = pick(bits, [";", " "]).map(|delimiter| delimiter.parse().expect("a valid delimiter"));
    options.skip_lines = pick(bits, [0, 2]);
    options.no_header = pick(bits, [false, true]).unwrap_or_default();
    options.decimal = pick(bits, [Decimal::Point, Decimal::Comma]);
    options.date_order = pick(bits, [DateOrder::Dmy, DateOrder::Mdy]);
    options.quotes = pick(bits, [false, true]);
    options.escapes = pick(bits, [false, true]);
    options.empty_rows = pick(bits, [EmptyRows::Keep, EmptyRows::Skip]);
    options.max_rows = pick(bits, [0, 3]);
    options.max_bytes = pick(bits, [0, 100]);
    reading.nulls.extend(pick(bits, ["", "N/A"]).map(str::to_owned));
    let schema = pick(bits, ["a DOUBLE, b TIMESTAMP", "a BIGINT NOT NULL, b TEXT"]);
    reading.columns = schema.map(|schema| schema.parse().expect("a valid schema"));
    options
}

pub fn run(input: &[u8]) {
    let [selector, rest @ ..] = input else { return };
    let mut reading = Reading { format: FORMATS[usize::from(*selector) % FORMATS.len()], ..Reading::default() };
    let (mut options, text) = match rest {
        [a, b, c, text @ ..] if *selector >= WITH_OPTIONS => (options([*a, *b, *c], &mut reading), text),
        text => (Options::default(), text),
    };
    let Ok(rows) = reading.parse("t", None, text, &options) else { return };
    // Read the input again, as the next push to the table that it created.
    let first = rows.table.snapshot();
    options.existing.remember(&first);
    check(first);
    if let Ok(rows) = reading.parse("t", None, text, &options) {
        check(rows.table.snapshot());
    }
}

fn check(snapshot: TableSnapshot) {
    let node = NodeDescription::new(NodeKey::parse("a", "b").expect("a legal name"));
    // Only size limits may reject a parsed table. Any other error is a bug.
    if let Err(error) = Push::new(node, 1, 1, vec![snapshot]) {
        assert!(error.to_string().contains("limit"), "{error}");
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        (0, "// a b\n[\n {\"a\": 1}\n]\n"),
        (0, "a,b\n33.3333333333333333,12345678901234567.89\n2.5000000000000000,1e-999\n"),
        (0, r#"{"status":"ok","count":0,"a":[{"status":1}],"b":[{}],"errors":[]}"#),
        (0, "sep=;\nReport;\n\na;b\n1.234,5;31/01/2024 1:00 PM +01\n;\n"),
        (WITH_OPTIONS + 1, "~\x03\0x\ny\n1,5;01/02/24\n"),
        (WITH_OPTIONS + 2, "\0<\0a\tb\n\"x\\ty\"\t\\u{1b}\n"),
        (0, "a,b\n1,\"x,\ny\"\n,2.5\n"),
        (1, "a;b\n1;2024-03-01 12:00:00\n"),
        (2, "a\tb\n1\t\\N\n"),
        (3, "{\"a\":1,\"b\":null}\n{\"a\":-2.5,\"c\":[1,{}]}\n"),
        (4, "{\"items\":[{\"a\":true},{\"a\":18446744073709551615}]}"),
        (5, "NAME   READY  AGE\nx      1/1    3d\ny z    0/1    4h\n"),
        (6, "# TYPE a counter\na{b=\"c\\\"d\",le=\"+Inf\"} 1e3 1700000000000\n"),
        (
            7,
            "# Time: 2024-03-01T12:00:00.000001Z\n# User@Host: a[a] @ b [1.2.3.4]\n# Query_time: 1.5  Lock_time: 0\nSET timestamp=1709294400;\nSELECT 1;\n",
        ),
        (8, "time=2024-03-01T12:00:00Z level=info msg=\"a \\\"b\\\"\" n=1\n"),
    ];
    texts.iter().map(|(format, text)| [&[*format], text.as_bytes()].concat()).collect()
}
