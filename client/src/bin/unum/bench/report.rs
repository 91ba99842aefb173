//! Benchmark reports in human-readable and machine-readable formats.

use clap::ValueEnum;
use comfy_table::{Table, presets};
use serde::Serialize;

use super::args::{BenchArgs, ReportFormat};
use super::load::Measured;
use super::server_metrics::Usage;

/// The result of one workload.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    system: &'static str,
    work: String,
    replica: String,
    consistency: String,
    protocol: String,
    clients: u32,
    nodes: u32,
    row_bytes: u32,
    ops_per_s: f64,
    p50_us: u64,
    p99_us: u64,
    p999_us: u64,
    max_us: u64,
    errors: u64,
    /// CPU time per operation, summed over all replicas.
    server_cpu_us_per_op: Option<f64>,
    /// Disk writes per operation, summed over all replicas. The kernel counts whole page cache blocks.
    written_bytes_per_op: Option<f64>,
    /// Bytes of pushes that clients sent per operation.
    sent_bytes_per_op: Option<f64>,
    /// The largest resident memory of any replica at the end, MB.
    resident_mb_max: Option<f64>,
    /// Readings of a fleet that were left out because the node's previous one was late.
    skipped: u64,
    /// The load generator's share of its own and the replicas' CPU time.
    generator_cpu_percent: Option<f64>,
    #[serde(skip)]
    pub first_error: Option<String>,
}

impl Report {
    /// Combines a workload's measurements with the replicas' resource usage.
    pub(super) fn new(work: &str, args: &BenchArgs, measured: Measured, used: Option<Usage>) -> Self {
        let Measured { latencies, errors, first_error, skipped, took } = measured;
        let name =
            |value: Option<clap::builder::PossibleValue>| value.map_or_else(String::new, |v| v.get_name().to_owned());
        let per_op = |all: f64| round(all / latencies.len().max(1) as f64);
        Self {
            system: match (&args.postgres, &args.etcd) {
                (Some(_), _) => "postgres",
                (_, Some(_)) => "etcd",
                _ => "unum",
            },
            work: work.to_owned(),
            replica: name(args.replica.to_possible_value()),
            consistency: args.consistency.to_string(),
            protocol: name(args.protocol.to_possible_value()),
            clients: args.clients,
            nodes: args.nodes,
            row_bytes: args.row_bytes,
            ops_per_s: round(latencies.len() as f64 / took.as_secs_f64()),
            p50_us: latencies.value_at_quantile(0.5),
            p99_us: latencies.value_at_quantile(0.99),
            p999_us: latencies.value_at_quantile(0.999),
            max_us: latencies.max(),
            errors,
            server_cpu_us_per_op: used.map(|used| per_op(used.cpu_s * 1e6)),
            written_bytes_per_op: used.and_then(|used| used.written_bytes).map(per_op),
            sent_bytes_per_op: used.and_then(|used| used.received_bytes).map(per_op),
            resident_mb_max: used.map(|used| round(used.resident_bytes_max / 1e6)),
            skipped,
            generator_cpu_percent: used.and_then(|used| used.generator_share()).map(|share| round(100.0 * share)),
            first_error,
        }
    }
}

fn round(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

impl ReportFormat {
    /// All results, without a newline at the end.
    pub(super) fn render(self, reports: &[Report]) -> String {
        match self {
            Self::Json => {
                let line = |report| serde_json::to_string(report).expect("numbers and text encode");
                reports.iter().map(line).collect::<Vec<_>>().join("\n")
            }
            Self::Table => {
                let mut table = Table::new();
                table.load_style(presets::ASCII_MARKDOWN);
                table.set_header([
                    "work",
                    "clients",
                    "ops/s",
                    "p50 ms",
                    "p99 ms",
                    "p99.9 ms",
                    "errors",
                    "server CPU us/op",
                    "written B/op",
                    "RSS MB",
                    "sent B/op",
                    "skipped",
                    "generator CPU %",
                ]);
                let ms = |us: u64| format!("{:.2}", us as f64 / 1000.0);
                let known = |number: Option<f64>| number.map_or_else(|| "-".to_owned(), |number| number.to_string());
                for report in reports {
                    table.add_row([
                        report.work.clone(),
                        report.clients.to_string(),
                        report.ops_per_s.to_string(),
                        ms(report.p50_us),
                        ms(report.p99_us),
                        ms(report.p999_us),
                        report.errors.to_string(),
                        known(report.server_cpu_us_per_op),
                        known(report.written_bytes_per_op),
                        known(report.resident_mb_max),
                        known(report.sent_bytes_per_op),
                        report.skipped.to_string(),
                        known(report.generator_cpu_percent),
                    ]);
                }
                table.to_string()
            }
        }
    }
}
