//! The log of all simulated processes, and the first violation that any of them reports.

use std::collections::VecDeque;
use std::fmt::{self, Display};
use std::io::{self, Write};
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::anyhow;
use parking_lot::Mutex;
use tokio::sync::SetOnce;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use unum_sim_kernel::Process;

/// As in `unumd serve`.
const DEFAULT_FILTER: &str = "info,openraft=error";

const LINES_KEPT: usize = 1000;

static LINES: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());
static VIOLATION: LazyLock<SetOnce<String>> = LazyLock::new(SetOnce::new);

/// The simulated time.
pub(crate) fn now() -> Duration {
    unum_sim_kernel::elapsed().expect("a simulated thread")
}

/// Keeps the last lines. Each write is one event.
struct LastLines;

impl Write for LastLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut lines = LINES.lock();
        if lines.len() == LINES_KEPT {
            lines.pop_front();
        }
        lines.push_back(String::from_utf8_lossy(line).into_owned());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn time_and_process(writer: &mut Writer<'_>) -> fmt::Result {
    let Some(process) = Process::current() else { return Ok(()) };
    write!(writer, "{:9.4} {:12}", now().as_secs_f64(), process.name())
}

/// Collects the log, or prints it. A panic on any thread becomes a violation.
pub(crate) fn init(prints: bool) -> anyhow::Result<()> {
    let filter = EnvFilter::try_new(std::env::var("RUST_LOG").as_deref().unwrap_or(DEFAULT_FILTER))?;
    let timer: fn(&mut Writer<'_>) -> fmt::Result = time_and_process;
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_timer(timer).with_ansi(false).with_target(false);
    if prints { log.try_init() } else { log.with_writer(|| LastLines).try_init() }.map_err(|error| anyhow!(error))?;

    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print_panic(panic);
        report(panic);
    }));
    Ok(())
}

pub(crate) fn last_lines(count: usize) -> String {
    let lines = LINES.lock();
    lines.iter().skip(lines.len().saturating_sub(count)).map(String::as_str).collect()
}

/// Ends the run with a failure. Any process may call it.
pub(crate) fn report(violation: impl Display) {
    tracing::error!("violation: {violation}");
    // Only the first is the run's cause of failure.
    let _ = VIOLATION.set(violation.to_string());
}

pub(crate) fn first_violation() -> Option<anyhow::Error> {
    VIOLATION.get().map(|violation| anyhow!("{violation}"))
}

pub(crate) async fn violation() -> anyhow::Error {
    anyhow!("{}", VIOLATION.wait().await)
}
