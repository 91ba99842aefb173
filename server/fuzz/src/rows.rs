//! Fuzz target for the parsers that turn program output and files into rows. A parsed table must be valid to push.

use unum_client::rows::{Format, Reading};
use unum_proto::model::{NodeDescription, NodeKey, Push};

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

pub fn run(input: &[u8]) {
    let [format, text @ ..] = input else { return };
    let reading = Reading { format: FORMATS[usize::from(*format) % FORMATS.len()], ..Reading::default() };
    let Ok(rows) = reading.table("t", None, text) else { return };
    let node = NodeDescription::new(NodeKey::parse("a", "b").expect("a legal name"));
    let snapshot = rows.table.snapshot();
    // A row may be too large for a push, and a table for one message; anything else is wrong here.
    if let Err(error) = Push::new(node, 1, 1, vec![snapshot]) {
        assert!(error.to_string().contains("limit"), "{error}");
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let texts: [(u8, &str); 9] = [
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
