//! Writes a report as HTML, Markdown or JSON.
//!
//! The templates print every value through one formatter, which escapes it for the format. Only the SVG charts, which
//! contain no text from nodes, and the Markdown code filters bypass it.

mod escape;
mod svg;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, PoisonError};

use chrono::{DateTime, FixedOffset, TimeZone};
use minijinja::{AutoEscape, Environment, ErrorKind, UndefinedBehavior, Value, context};

use crate::model::{Detail, Link};
use crate::{Report, Timestamp, units};

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// One file with SVG charts, without scripts or external resources.
    Html,
    /// GitHub Flavored Markdown. Charts become tables of their peaks.
    Markdown,
    /// The [`Report`] itself, with times in UTC.
    Json,
}

/// Repeats each cause in `details` and `changes`, which the JSON format has besides `chain`.
fn with_repeated_evidence(report: &Report) -> Report {
    let mut report = report.clone();
    for finding in &mut report.findings {
        let links =
            finding.chain.iter().cloned().map(|Link { text, statement, sql, .. }| Detail { text, statement, sql });
        finding.details = links.chain(std::mem::take(&mut finding.details)).collect();
        finding.changes.append(&mut finding.named_changes);
        finding.changes.sort_by_key(|change| std::cmp::Reverse(change.time));
    }
    report
}

/// A failure to render, which indicates a bug.
#[derive(Debug, thiserror::Error)]
#[error("cannot render the report: {0}")]
pub struct RenderError(String);

/// Writes a report, with times in `zone`.
///
/// # Errors
/// If a template or a chart is invalid.
pub fn render<Z>(report: &Report, format: Format, zone: Z) -> Result<String, RenderError>
where
    Z: TimeZone + Send + Sync + 'static,
{
    let failed = |error: &dyn std::error::Error| RenderError(error.to_string());
    let local = move |time: Timestamp| time.utc().with_timezone(&zone).fixed_offset();
    let mut charts = std::collections::BTreeMap::new();
    let (name, source) = match format {
        Format::Json => {
            return serde_json::to_string_pretty(&with_repeated_evidence(report))
                .map(|json| json + "\n")
                .map_err(|e| failed(&e));
        }
        Format::Markdown => ("report.md", include_str!("report.md.jinja")),
        Format::Html => {
            for chart in report.sections.iter().flat_map(|section| &section.charts) {
                charts.insert(chart.id, Value::from_safe_string(svg::draw(chart, report, &local)?));
            }
            ("report.html", include_str!("report.html.jinja"))
        }
    };
    let environment = environment(format, local);
    let values = context! { report, charts, colors => svg::colors(report) };
    environment.render_named_str(name, source, values).map_err(|e| failed(&e))
}

fn environment<'a>(
    format: Format,
    local: impl Fn(Timestamp) -> DateTime<FixedOffset> + Send + Sync + 'static,
) -> Environment<'a> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_trim_blocks(true);
    environment.set_lstrip_blocks(true);
    environment.set_keep_trailing_newline(true);
    environment.set_auto_escape_callback(move |_| match format {
        Format::Html => AutoEscape::Html,
        _ => AutoEscape::Custom("markdown"),
    });
    environment.set_formatter(move |out, state, value| {
        if value.is_undefined() {
            return Err(ErrorKind::UndefinedError.into());
        }
        let text = value.to_string();
        match format {
            _ if value.is_safe() => Ok(out.write_str(&text)?),
            Format::Html => minijinja::escape_formatter(out, state, &escape::visible(&text).into()),
            _ => Ok(out.write_str(&escape::markdown(&text))?),
        }
    });

    environment.add_filter("number", units::number);
    environment.add_filter("seconds", units::seconds);
    environment.add_filter("percent", units::percent);
    environment.add_filter("counted", |count: u64, noun: &str| units::counted(count, noun));
    environment.add_filter("time", move |text: &str, form: Option<&str>| {
        let time = DateTime::parse_from_rfc3339(text)
            .map_err(|error| minijinja::Error::new(ErrorKind::InvalidOperation, error.to_string()))?;
        let form = form.unwrap_or("%Y-%m-%d %H:%M:%S %:z");
        Ok::<_, minijinja::Error>(local(Timestamp(time.timestamp_micros())).format(form).to_string())
    });
    environment.add_filter("code_span", |text: &str| Value::from_safe_string(escape::code_span(text)));
    environment.add_filter("code_block", |text: &str| Value::from_safe_string(escape::code_block(text)));

    // Claims cite their query by number, and an appendix lists each query once.
    let queries = Arc::new(Mutex::new(Vec::<String>::new()));
    let cited = Arc::clone(&queries);
    environment.add_filter("cite", move |sql: String| {
        let mut queries = queries.lock().unwrap_or_else(PoisonError::into_inner);
        let known = queries.iter().position(|query| *query == sql);
        1 + known.unwrap_or_else(|| {
            queries.push(sql);
            queries.len() - 1
        })
    });
    environment.add_function("cited", move || cited.lock().unwrap_or_else(PoisonError::into_inner).clone());
    environment
}
