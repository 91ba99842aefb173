//! `unum upgrade`: the status of a rolling upgrade, and its final step.

use clap::Subcommand;
use unum_sdk::{Client, Error, FeatureLevel, MemberVersion, UpgradeStatus};

use crate::admin::user;
use crate::output::warn;
use crate::{Connection, print};

const VIEWS: &str = "SELECT table_name AS text FROM information_schema.views ORDER BY 1";

const FAILING_RULES: &str = "SELECT CONCAT_WS(': ', CONCAT('rule ', name), 'it fails', message) AS text \
    FROM inspection.rules WHERE status = 'error' ORDER BY 1";

const OUTDATED: &str = "SELECT CONCAT(kind, ' ', name, ': unlike a new one, ', difference) AS text \
    FROM inspection.outdated_definitions ORDER BY 1";

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show the cluster's feature level, the version of each replica, the views and rules to review, and the next step.
    Status(Connection),
    /// Raise the feature level after all replicas are upgraded. Replicas cannot be rolled back afterwards.
    Finalize(Connection),
}

pub(crate) async fn run(command: UpgradeCommand) -> Result<(), Error> {
    match command {
        UpgradeCommand::Status(connection) => show(&connection.open().await?).await,
        UpgradeCommand::Finalize(connection) => {
            let client = connection.open().await?.with_user(user());
            let level = client.finalize_upgrade().await?;
            // A replica of an earlier release reports success at its own newest level, even in a mixed cluster.
            if level < FeatureLevel::NEWEST {
                let status = client.upgrade_status().await?;
                let blockers = status.blockers(highest_level(&status)).join("; ");
                if !blockers.is_empty() {
                    return Err(Error::Refused(format!("cannot finalize the upgrade; first {blockers}")));
                }
            }
            print(&format!("upgrade finalized: the cluster is at feature level {level}"))
        }
    }
}

/// The highest level that any member supports.
fn highest_level(status: &UpgradeStatus) -> FeatureLevel {
    let supported = status.members.iter().filter_map(|member| Some(member.build.as_ref().ok()?.feature_level_max));
    supported.fold(status.feature_level, Ord::max)
}

async fn show(client: &Client) -> Result<(), Error> {
    let status = client.upgrade_status().await?;
    print(&format!("cluster feature level: {}", status.feature_level))?;
    for MemberVersion { id, role, build, .. } in &status.members {
        let state = match build {
            Ok(build) => format!("version {}, supports feature level {}", build.version, build.feature_level_max),
            Err(why) => format!("unreachable ({why})"),
        };
        print(&format!("replica {id} ({role}): {state}"))?;
    }
    let target = highest_level(&status);
    let blockers = status.blockers(target);
    if !blockers.is_empty() {
        return print(&format!("next: {}", blockers.join("; ")));
    }

    // Only upgraded replicas can tell.
    if target >= FeatureLevel::V6 {
        match definitions_to_review(client).await {
            Ok(lines) => lines.iter().try_for_each(|line| print(&format!("review {line}")))?,
            Err(error) => warn(&format!("cannot check the views and rules: {error}")),
        }
    }

    if target > status.feature_level {
        print(&format!(
            "next: run `unum upgrade finalize` to enable feature level {target}; rollback is possible until then"
        ))
    } else {
        print("no upgrade is in progress")
    }
}

/// A line for each view or rule that fails, or whose text has another meaning in new definitions.
async fn definitions_to_review(client: &Client) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    for name in texts(client, VIEWS).await? {
        match client.query(&format!("SELECT * FROM unum.`{}` LIMIT 0", name.replace('`', "``"))).await {
            Ok(_) => {}
            Err(error @ Error::Statement(_)) => lines.push(format!("view {name}: it fails: {error}")),
            Err(error) => return Err(error),
        }
    }
    lines.extend(texts(client, FAILING_RULES).await?);
    lines.extend(texts(client, OUTDATED).await?);
    Ok(lines)
}

async fn texts(client: &Client, sql: &str) -> Result<Vec<String>, Error> {
    client.query(sql).await?.rows().map(|row| row.get("text")).collect()
}
