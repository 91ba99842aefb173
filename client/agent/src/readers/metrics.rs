//! Prometheus metrics handling: sample selection and extraction of process statistics.

use unum_host::process::ProcessFacts;
use unum_proto::model::{DiagnosticCode, TableSnapshot, Value};
use unum_proto::schemas;

use super::http::Answer;
use super::rows::Rows;
use crate::parsers::{Format, Reading as TextReading};
use crate::source::wildcard::matches;
use crate::source::{Missing, Reading, SourceSpec, TableSelection};

/// Selects metrics by name.
#[derive(Debug, Clone)]
pub(crate) struct Filter {
    allow: Option<Vec<String>>,
    deny: Vec<String>,
    rows_max: usize,
}

/// A parsed Prometheus scrape.
#[derive(Debug)]
pub(crate) struct Page {
    samples: Vec<Sample>,
    /// The number of matching samples dropped by the row limit.
    over: usize,
}

#[derive(Debug)]
struct Sample {
    name: String,
    row: Vec<Value>,
    value: Option<f64>,
}

impl Filter {
    /// Builds a source's filter. `usual` is the default allowlist.
    pub(crate) fn new(spec: &SourceSpec, usual: Option<&[&str]>) -> Self {
        let usual = usual.map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        // The server has produced every sample anyway, so a default limit would not protect it.
        let rows_max = spec.rows_max.unwrap_or(usize::MAX);
        Self { allow: spec.allow.clone().or(usual), deny: spec.deny.clone(), rows_max }
    }

    fn takes(&self, name: &str) -> bool {
        let is_any = |patterns: &[String]| patterns.iter().any(|pattern| matches(pattern, name));
        self.allow.as_deref().is_none_or(is_any) && !is_any(&self.deny)
    }
}

/// Prefixes of the metrics that are always parsed, regardless of the filter.
const PROCESS_PREFIXES: [&str; 4] = ["process_", "go_memstats_heap_inuse_bytes", "go_threads", "tikv_server_info"];

/// Drops unwanted lines before parsing, because a scrape can have tens of thousands. Also returns the number of samples
/// over the row limit.
fn thinned(text: &[u8], filter: &Filter) -> (String, usize) {
    let text = String::from_utf8_lossy(text);
    let (mut kept, mut taken, mut over) = (String::new(), 0, 0);
    for line in text.lines() {
        let line = line.trim();
        let described = line.strip_prefix("# TYPE ");
        if described.is_none() && (line.starts_with('#') || line.is_empty()) {
            continue;
        }
        let name = described.unwrap_or(line).split(['{', ' ', '\t']).next().unwrap_or_default();
        let is_of_process = PROCESS_PREFIXES.iter().any(|known| name.starts_with(known));
        // Keep all `# TYPE` lines, because a histogram's name is only a prefix of its samples' names.
        let is_taken = described.is_some() || filter.takes(name);
        if described.is_none() && is_taken {
            taken += 1;
            over += usize::from(taken > filter.rows_max);
        }
        if is_of_process || (is_taken && taken <= filter.rows_max) {
            kept.push_str(line);
            kept.push('\n');
        }
    }
    (kept, over)
}

impl Page {
    /// Parses on a blocking thread, because the input may be large.
    pub(crate) async fn of(answer: Result<Answer, String>, filter: &Filter) -> Result<Self, String> {
        let (answer, filter) = (answer?, filter.clone());
        answer.ok()?;
        let read = move || Self::read(&answer.body, &filter);
        tokio::task::spawn_blocking(read).await.map_err(|e| e.to_string())?
    }

    fn read(text: &[u8], filter: &Filter) -> Result<Self, String> {
        let (text, over) = thinned(text, filter);
        if text.is_empty() {
            return Ok(Self { samples: Vec::new(), over });
        }
        let text = text.as_bytes();
        let reading = TextReading { format: Some(Format::Prometheus), ..TextReading::default() };
        let remedy = "check that the URL has the metrics path, usually /metrics";
        let table = reading.table("metrics", None, text).map_err(|e| format!("{e}; {remedy}"))?.table.snapshot();
        let position = |name: &str| table.schema.position(name);
        let (Some(name), Some(value)) = (position("name"), position("value")) else {
            return Ok(Self { samples: Vec::new(), over });
        };
        let columns: Vec<_> = schemas::METRICS.columns.iter().map(|(column, ..)| position(column)).collect();
        let sample = |row: Vec<Value>| {
            let Value::Text(name) = &row[name] else { return None };
            let value = match row[value] {
                Value::Float64(value) => Some(value),
                Value::Int64(value) => Some(value as f64),
                Value::UInt64(value) => Some(value as f64),
                _ => None,
            };
            let ordered = columns.iter().map(|at| at.map_or(Value::Null, |at| row[at].clone())).collect();
            Some(Sample { name: name.clone(), row: ordered, value })
        };
        Ok(Self { samples: table.rows.into_iter().filter_map(sample).collect(), over })
    }

    /// The sum of a metric over all its labels, or `None` if the scrape lacks it.
    pub(crate) fn value(&self, name: &str) -> Option<f64> {
        let mut values =
            self.samples.iter().filter(|sample| sample.name == name).filter_map(|sample| sample.value).peekable();
        values.peek().is_some().then(|| values.sum())
    }

    /// A label of the first sample of a metric.
    pub(crate) fn label(&self, name: &str, label: &str) -> Option<String> {
        let sample = self.samples.iter().find(|sample| sample.name == name)?;
        let Value::Text(labels) = sample.row.get(1)? else { return None };
        serde_json::from_str::<serde_json::Value>(labels).ok()?[label].as_str().map(str::to_owned)
    }

    /// Process data from the standard Prometheus collectors.
    pub(crate) fn process(&self) -> ProcessFacts {
        let whole = |name| self.value(name).filter(|value| *value >= 0.0).map(|value| value as u64);
        let heap = || whole("go_memstats_heap_inuse_bytes").or_else(|| whole("process_heap_bytes"));
        ProcessFacts {
            cpu_s: self.value("process_cpu_seconds_total"),
            memory: whole("process_resident_memory_bytes"),
            heap: heap(),
            open_files: whole("process_open_fds"),
            threads: whole("process_threads").or_else(|| whole("go_threads")),
            started_at_us: self.value("process_start_time_seconds").map(|seconds| (seconds * 1e6) as i64),
            found_by: None,
        }
    }

    /// Adds the process data to `reading`, and the `metrics` table if it is wanted.
    pub(crate) fn add_to(self, reading: &mut Reading, filter: &Filter, wanted: &TableSelection) {
        reading.process = self.process();
        if wanted.has("metrics") {
            let (table, missing) = self.table(filter);
            reading.tables.push(table);
            reading.missing.extend(missing);
        }
    }

    /// Builds the table of matching samples, and reports if it was truncated.
    fn table(self, filter: &Filter) -> (TableSnapshot, Option<Missing>) {
        let mut taken: Vec<_> = self.samples.into_iter().filter(|sample| filter.takes(&sample.name)).collect();
        taken.truncate(filter.rows_max);
        let missing = (self.over > 0).then(|| {
            let why = format!("{} of {} samples are published", taken.len(), taken.len() + self.over);
            Missing::new("metrics", why, "select metrics with `allow`, or raise rows_max")
                .with_code(DiagnosticCode::Truncated)
        });
        let mut rows = Rows::of(&schemas::METRICS);
        let names = schemas::METRICS.columns.iter().map(|(name, ..)| *name);
        for sample in taken {
            rows.add(names.clone().zip(sample.row));
        }
        (rows.snapshot(), missing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_scrape_is_filtered_and_truncated_before_parsing() {
        let mut page = "# HELP a_total x\n# TYPE a_total counter\nprocess_resident_memory_bytes 5\n".to_owned();
        (0..50).for_each(|n| page.push_str(&format!("a_total{{n=\"{n}\"}} {n}\nb_total{{n=\"{n}\"}} {n}\n")));
        let filter = Filter { allow: Some(vec!["a_*".into()]), deny: Vec::new(), rows_max: 10 };
        let page = Page::read(page.as_bytes(), &filter).unwrap();
        assert_eq!((page.samples.len(), page.over, page.process().memory), (11, 40, Some(5)));
        let (table, missing) = page.table(&filter);
        assert_eq!(table.rows.len(), 10);
        assert!(missing.unwrap().why.contains("10 of 50 samples"));
        assert!(Page::read(b"# EOF\n", &filter).unwrap().samples.is_empty());
    }

    #[test]
    fn metric_name_patterns_match_whole_names_with_wildcards() {
        for (pattern, name, expected) in [
            ("a_total", "a_total", true),
            ("a_total", "a_total2", false),
            ("go_*", "go_threads", true),
            ("*_total", "a_total", true),
            ("*_total", "a_total_x", false),
            ("a*b*c", "a1b2b3c", true),
            ("*", "", true),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
