//! Starts `redis-server` without a port. It exits once it has checked its configuration.

use std::path::Path;

use super::{Info, Redis};
use crate::engines::rehearsal::{Installation, Plan, Sandbox, StartOption, inconclusive};
use crate::source::adapter::{Changed, NextStart};

const OUTWARD: [&str; 3] = ["_daemonize_", "_loadmodule_", "_supervised_"];

const OVERRIDES: &str = "port 0\nloglevel notice\n";
const PASSED: &str = "Configured to not listen anywhere";

pub(super) async fn test(
    source: &Redis,
    info: &str,
    changes: &[Changed],
    options: [Option<Vec<StartOption>>; 2],
) -> Result<NextStart, String> {
    if !source.spec.is_local() {
        return Err("the server is on another host".into());
    }
    let [Some(before), Some(next)] = options else {
        return Err("the agent cannot read all of the server's configuration files".into());
    };
    let plan = Plan::new(changes, [before, next], &OUTWARD);
    if plan.changes.is_empty() {
        return Ok(plan.passed());
    }
    let sandbox = Sandbox::new(&source.context, installation(&Info::of(info))).await?;
    let Some(why) = refusal(&sandbox, &plan.next).await? else { return Ok(plan.passed()) };
    match refusal(&sandbox, &plan.before).await? {
        Some(why) => Err(inconclusive(&why)),
        None => Ok(plan.blame(&why)),
    }
}

fn installation(info: &Info<'_>) -> Installation {
    let version = info.get("valkey_version").or(info.get("redis_version")).unwrap_or_default();
    let series = version.rsplit_once('.').map_or(version, |(series, _)| series);
    let directory = info.get("executable").and_then(|program| Path::new(program).parent());
    Installation {
        names: &["redis-server", "valkey-server"],
        directories: directory.map(Path::to_owned).into_iter().collect(),
        series: format!("v={series}."),
    }
}

/// Why the server does not start with these directives, if so.
async fn refusal(sandbox: &Sandbox, options: &[StartOption]) -> Result<Option<String>, String> {
    let line = |(name, arguments): &StartOption| format!("{name} {}\n", arguments.as_deref().unwrap_or_default());
    let file = options.iter().map(line).collect::<String>() + OVERRIDES;
    let output = sandbox.run(r#"exec "$PROGRAM" -"#, &file).await?.text;
    // The last line has the cause. Those before it quote the directive.
    Ok((!output.contains(PASSED)).then(|| output.lines().last().unwrap_or_default().to_owned()))
}
