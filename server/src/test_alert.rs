//! `unumd test-alert`.

use std::io::Write;
use std::path::Path;

use unum_host::terminal;
use unum_sdk::Invalid;
use unum_service::alerts;

use crate::config::File;

/// Sends a test alert to each destination in a configuration file, and prints the outcomes.
///
/// # Errors
/// If the file has no destination, or one does not accept the alert.
pub(crate) async fn run(config: &Path) -> anyhow::Result<()> {
    let settings = File::read(config)?.alert_settings();
    let outcomes = alerts::send_test(&settings).await;
    if outcomes.is_empty() {
        let cause = format!("{} has no alert destination", config.display());
        return Err(Invalid::new(cause, "add [alertmanager] or [[webhook]]; see docs/operate/ALERTS.md").into());
    }
    for (name, outcome) in &outcomes {
        let line = match outcome {
            Ok(()) => format!("ok      {name}"),
            Err(error) => format!("FAILED  {name}: {error:#}"),
        };
        writeln!(std::io::stdout(), "{}", terminal::shown(&line))?;
    }
    let failed = outcomes.iter().filter(|(_, outcome)| outcome.is_err()).count();
    anyhow::ensure!(failed == 0, "{failed} of {} destinations did not accept the test alert", outcomes.len());
    Ok(())
}
