//! Rendering of reports with failed queries, and with hostile text in every field that comes from a node.

use async_trait::async_trait;
use chrono::FixedOffset;
use unum_sdk::Error;

use crate::model::{
    BlindSpot, Cause, Change, Check, Detail, Effect, Finding, Grade, Impact, Link, Series, Status, Step, Unchecked,
};
use crate::{Cell, Failure, Format, Nodes, Record, Reference, Report, Request, Rows, Sql, Timestamp, collect, render};

const HOSTILE: &str = "\"></pre></svg><script>x</script>\n\n```\n# [a](//b) | \u{1b}[2J\u{202e}";

/// 2026-03-01 02:00:00 UTC.
const START: Timestamp = Timestamp(1_772_330_400_000_000);

/// A history with a sample each minute for an hour. All other queries fail.
struct Failing(Failure);

#[async_trait]
impl Sql for Failing {
    async fn select(&self, sql: &str) -> Result<Rows, Failure> {
        let sample = |minute: i32| {
            let time = Cell::Time(START.plus(f64::from(minute * 60)));
            Record([("sample_id".into(), Cell::Integer((minute + 1).into())), ("sampled_at".into(), time)].into())
        };
        match sql {
            _ if sql.starts_with("SELECT sample_id, sampled_at") => {
                Ok(Rows { records: (0..=60).map(sample).collect(), warnings: Vec::new() })
            }
            _ if sql.contains("history_policy") || sql.contains("history_gaps") => Ok(Rows::default()),
            _ => Err(self.0.clone()),
        }
    }
}

async fn report(failure: Failure) -> Result<Report, Error> {
    let nodes = Nodes::named([HOSTILE]);
    let request = Request { from: START, to: START.plus(3600.0), nodes, reference: Reference::Preceding };
    collect(&Failing(failure), &request, &mut |_| {}).await
}

fn rendered(report: &Report, format: Format) -> String {
    render(report, format, FixedOffset::east_opt(3600).unwrap()).unwrap()
}

#[tokio::test]
async fn report_labels_denied_failed_and_missing_results_instead_of_appearing_healthy() {
    for (failure, status, label, why) in [
        (Failure::Denied("why".into()), Status::Withheld, "Withheld", "why"),
        (Failure::Failed("why".into()), Status::Failed, "Failed", "why"),
        (Failure::Missing, Status::NoData, "No data", "no node published"),
    ] {
        let report = report(failure).await.unwrap();
        assert!(report.has(status));
        for format in [Format::Html, Format::Markdown] {
            let text = rendered(&report, format).replace("**", "").replace("<b>", "").replace("</b>", "");
            assert!(text.contains("No findings in what could be checked."), "{text}");
            assert!(text.contains(&format!("{label} (Regressed statements): {why}")), "{text}");
            assert!(text.contains(&format!("{label} (Rule findings): ")) && !text.contains("No rule fired"), "{text}");
            assert!(text.contains("2026-03-01 03:00:00 +01:00 to 2026-03-01 04:00:00 +01:00"), "{text}");
            // Only the table of gaps has a result.
            assert_eq!(text.matches("None.").count(), 1, "{text}");
        }
    }
    assert!(report(Failure::Fatal(Error::Refused("gone".into()))).await.is_err());
}

#[tokio::test]
async fn a_report_without_findings_or_caveats_says_so() {
    let mut report = report(Failure::Failed(String::new())).await.unwrap();
    report.caveats.clear();
    report.sections[0].tables[0].source.status = Status::Ok;
    for (format, clear) in [(Format::Html, "No findings</b>."), (Format::Markdown, "No findings**.")] {
        let text = rendered(&report, format);
        assert!(text.contains(clear) && text.contains("No rule fired in the range."), "{text}");
    }
}

#[tokio::test]
async fn text_from_nodes_is_escaped() {
    let text = || HOSTILE.to_owned();
    let mut report = report(Failure::Failed(text())).await.unwrap();
    for section in &mut report.sections {
        for table in &mut section.tables {
            let cells = table.columns.iter().map(|column| match column.unit {
                crate::model::Unit::Time => (column.name.into(), Cell::Time(Timestamp(i64::MAX))),
                _ => (column.name.into(), Cell::Text(text())),
            });
            (table.rows, table.source.warnings) = (vec![Record(cells.collect())], vec![text()]);
        }
        for chart in &mut section.charts {
            let values = vec![Some(f64::MAX); chart.times.len() - 1];
            chart.series = vec![Series { name: text(), values, peak: f64::MAX, peak_at: START }; 2];
        }
    }
    let rules = &mut report.sections[0].tables[0];
    rules.source.status = Status::Ok;
    rules.rows[0].0.insert("acknowledged_at".into(), Cell::Time(START));
    rules.rows.push(rules.rows[0].clone());
    rules.rows[1].0.insert("same_as".into(), Cell::Null);
    let (kind, time, statement) = ("setting", START, Some(text()));
    let change =
        Change { kind, node: text(), other_nodes: 1, time, is_time_exact: true, text: text(), statement, sql: text() };
    report.changes.push(change.clone());
    report.blind_spots.push(BlindSpot { subject: kind, node: text(), other_nodes: 1, message: text() });
    let cause = |grade, share_percent| Cause {
        id: kind,
        title: kind,
        node: text() + "3",
        summary: text(),
        statement: Some(text()),
        grade,
        share_percent,
    };
    report.findings.push(Finding {
        impact: Some(Impact { summary: text(), ..Impact::default() }),
        severity: "critical",
        nodes: vec![text(), text()],
        cause: Some(cause(Grade::Measured, Some(80.0))),
        runner_up: Some(cause(Grade::Coincident, None)),
        chain: vec![Link {
            node: text() + "2",
            text: text(),
            statement: Some(text() + "2"),
            time: Some(time),
            grade: Grade::Observed,
            share: None,
            sql: text(),
        }],
        effects: vec![Effect {
            kind,
            node: text(),
            summary: text(),
            statement: Some(text()),
            from: time,
            to: time,
            sql: text(),
        }],
        next_steps: vec![Step { text: text(), sql: Some(text()), run_on: Some(text()), action: None }],
        ruled_out: vec![Check { id: kind, title: kind, sql: vec![text()] }],
        not_checked: vec![Unchecked { id: kind, title: kind, reason: text() }],
        started_at: Some(time),
        is_steady: false,
        is_ongoing: true,
        kind,
        node: text(),
        other_nodes: 1,
        summary: text(),
        statement: Some(text()),
        digest: Some(text()),
        details: vec![Detail { text: text(), statement: Some(text()), sql: text() }],
        db_time_s: Some(1.0),
        db_time_percent: Some(1.0),
        is_lower_bound: true,
        onset: report.range,
        last_seen: START,
        sql: text(),
        changes: vec![change],
        named_changes: Vec::new(),
    });

    let (html, markdown) = (rendered(&report, Format::Html), rendered(&report, Format::Markdown));
    assert!(html.contains("&lt;script&gt;") && !html.contains("<script"));
    assert_eq!([html.matches("<svg").count(), html.matches("</svg>").count()], [3, 3]);
    assert!(![&html, &markdown].iter().any(|text| text.contains(['\u{1b}', '\u{202e}'])));
    // Every tag and link outside a fenced code block must be escaped. A shorter fence does not close a block.
    let mut fence = None;
    for line in markdown.lines() {
        match fence {
            Some(open) => fence = fence.filter(|_| !line.starts_with(open)),
            None if line.starts_with("```") => fence = line.strip_suffix("sql"),
            None => assert!(!line.contains("<script>") && !line.contains("[a]("), "{line}"),
        }
    }
    assert_eq!(fence, None);
    let json: serde_json::Value = serde_json::from_str(&rendered(&report, Format::Json)).unwrap();
    assert_eq!(json["findings"][0]["statement"], HOSTILE);

    report.findings[0].is_steady = true;
    for (format, before) in [(Format::Html, html), (Format::Markdown, markdown)] {
        assert_eq!(
            [before, rendered(&report, format)].map(|text| text.contains("before the range, and")),
            [false, true]
        );
    }

    let assert_in_order = |report: &Report, phrases: &[&str]| {
        for format in [Format::Html, Format::Markdown] {
            let text = rendered(report, format);
            let positions: Option<Vec<usize>> = phrases.iter().map(|phrase| text.find(*phrase)).collect();
            assert!(positions.is_some_and(|positions| positions.is_sorted()), "{phrases:?} in {text}");
        }
    };
    assert_in_order(
        &report,
        &["Impact:", "Cause: setting", "(measured, explains 80", "Observed.", "Runner-up: setting", "(coincident)"],
    );
    let finding = &mut report.findings[0];
    (finding.severity, finding.cause, finding.chain) = ("info", None, Vec::new());
    assert_in_order(&report, &["Info.", "The cause is unknown", "Possibility: setting", "What changed", "Next steps"]);
}

#[tokio::test]
async fn lower_bound_sign_is_rendered_only_in_columns_that_are_sums() {
    let mut report = report(Failure::Failed(String::new())).await.unwrap();
    let table = &mut report.sections[1].tables[0];
    let cells = table.columns.iter().map(|column| (column.name.into(), Cell::Integer(40)));
    table.rows = vec![Record(cells.chain([("is_lower_bound".into(), Cell::Integer(1))]).collect())];
    assert!(rendered(&report, Format::Markdown).contains("| ≥ 40 s | ≥ 40 | 40 | ≥ 40 | 40 | 40 s |"));
    assert_eq!(rendered(&report, Format::Html).matches("≥&nbsp;40").count(), 3);
}
