//! The `unum agent --on-config` hook: a shell command that applies a configuration change.
//!
//! It runs once per change, for all of its keys.
//!
//! - Environment: `UNUM_CONFIG_CHANGE` and `UNUM_CONFIG_ATTEMPT`, plus `UNUM_CONFIG_KEY` and `UNUM_CONFIG_VALUE` if the
//!   change has a single key.
//! - Standard input: a one-line JSON object that maps each key to its `old` and `new` values.
//! - Standard output: optional per-key results, one per line, such as `log.level=rejected: no such level`. The exit
//!   code determines the result of all other keys.

use std::collections::BTreeMap;
use std::time::Duration;

use unum_proto::model::ConfigOutcome;
use unum_sdk::config::ConfigRequest;

use super::command::Commands;

/// Exit code: the value was applied.
const APPLIED: i32 = 0;
/// Exit code: the value was rejected and must not be retried.
const REJECTED: i32 = 2;
/// Exit code: the value takes effect after a restart.
const NEEDS_RESTART: i32 = 3;

/// How much of the hook's stdout is kept.
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// Runs the hook once for all keys of a change. `old` has their current values. Returns the outcomes in request order.
pub async fn run(
    commands: &Commands,
    command: &str,
    requests: &[ConfigRequest],
    old: &BTreeMap<String, String>,
    timeout: Duration,
) -> Vec<ConfigOutcome> {
    let Some(first) = requests.first() else { return Vec::new() };
    let (change, attempt) = (first.change.to_string(), first.attempt.to_string());
    let mut variables = vec![("UNUM_CONFIG_CHANGE", change.as_str()), ("UNUM_CONFIG_ATTEMPT", &attempt)];
    if let [one] = requests {
        variables.extend([("UNUM_CONFIG_KEY", one.key.as_str()), ("UNUM_CONFIG_VALUE", &one.value)]);
    }
    let values = requests.iter().map(|request| {
        let values = serde_json::json!({"old": old.get(&request.key), "new": request.value});
        (request.key.clone(), values)
    });
    let line = format!("{}\n", serde_json::Value::Object(values.collect()));
    let ended = commands.run(command, &variables, line.into_bytes(), OUTPUT_BYTES_MAX, timeout).await;
    let (said, of_all) = match ended {
        Ok(ended) => {
            let said = String::from_utf8_lossy(&ended.output).into_owned();
            let of_all = match ended.status.code() {
                Some(APPLIED) => ConfigOutcome::Applied,
                Some(NEEDS_RESTART) => ConfigOutcome::NeedsRestart,
                Some(REJECTED) => ConfigOutcome::Rejected(ended.error),
                Some(code) => ConfigOutcome::Failed(format!("--on-config exited with status {code}: {}", ended.error)),
                None => ConfigOutcome::Failed(format!("--on-config was killed by a signal: {}", ended.error)),
            };
            (said, of_all)
        }
        // Ignore the output of a hook that timed out, because it is not final.
        Err(why) => (String::new(), ConfigOutcome::Failed(format!("--on-config: {why}"))),
    };
    let of_key = |request: &ConfigRequest| {
        let line =
            said.lines().rev().find_map(|line| line.trim().strip_prefix(request.key.as_str())?.strip_prefix('='));
        line.and_then(outcome).unwrap_or_else(|| of_all.clone())
    };
    requests.iter().map(of_key).collect()
}

/// Parses `applied`, `needs restart`, `rejected: why` or `failed: why`. Other text is ignored.
fn outcome(text: &str) -> Option<ConfigOutcome> {
    let (word, why) = text.split_once(':').unwrap_or((text, ""));
    let why = why.trim().to_owned();
    Some(match word.trim().to_lowercase().replace(['-', '_'], " ").as_str() {
        "applied" => ConfigOutcome::Applied,
        "needs restart" => ConfigOutcome::NeedsRestart,
        "rejected" => ConfigOutcome::Rejected(why),
        "failed" => ConfigOutcome::Failed(why),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(10);

    fn request(key: &str, value: &str) -> ConfigRequest {
        ConfigRequest { change: 7.into(), key: key.into(), value: value.into(), attempt: 1 }
    }

    async fn ran(command: &str, keys: &[(&str, &str)], timeout: Duration) -> Vec<ConfigOutcome> {
        let requests: Vec<_> = keys.iter().map(|(key, value)| request(key, value)).collect();
        let old = BTreeMap::from([("log.level".to_owned(), "warn".to_owned())]);
        run(&Commands::default(), command, &requests, &old, timeout).await
    }

    #[tokio::test]
    async fn exit_code_determines_the_outcome() {
        let one = async |command: &str, timeout| ran(command, &[("log.level", "info")], timeout).await.remove(0);
        let ok = "test \"$UNUM_CONFIG_KEY=$UNUM_CONFIG_VALUE\" = log.level=info && grep -qx '{\"log.level\":{\"new\":\"info\",\"old\":\"warn\"}}'";
        assert_eq!(one(ok, LONG).await, ConfigOutcome::Applied);
        assert_eq!(one("echo no >&2; exit 2", LONG).await, ConfigOutcome::Rejected("no".into()));
        assert_eq!(one("exit 3", LONG).await, ConfigOutcome::NeedsRestart);
        let ConfigOutcome::Failed(why) = one("echo broken >&2; exit 9", LONG).await else {
            panic!("expected the hook to fail")
        };
        assert!(why.contains("exited with status 9: broken"), "{why}");
        let late = one("sleep 60", Duration::from_millis(50)).await;
        assert!(matches!(&late, ConfigOutcome::Failed(why) if why.contains("timed out")), "{late:?}");
    }

    #[tokio::test]
    async fn hook_runs_once_and_output_lines_override_per_key_outcomes() {
        let keys = [("a", "1"), ("b", "2"), ("c", "3"), ("log.level", "x")];
        let command = "test -z \"$UNUM_CONFIG_KEY\" || exit 9; cat >/dev/null; echo 'b=rejected: no: never'; echo c = odd; echo 'log.level=needs-restart'; exit 0";
        let expected = [
            ConfigOutcome::Applied,
            ConfigOutcome::Rejected("no: never".into()),
            ConfigOutcome::Applied,
            ConfigOutcome::NeedsRestart,
        ];
        assert_eq!(ran(command, &keys, LONG).await, expected);
        let failed = ran("echo a=applied; echo why >&2; exit 1", &keys, LONG).await;
        assert_eq!(failed[0], ConfigOutcome::Applied);
        assert!(matches!(&failed[1], ConfigOutcome::Failed(why) if why.ends_with("why")), "{failed:?}");
    }
}
