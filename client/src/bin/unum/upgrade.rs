//! `unum upgrade`: the status of a rolling upgrade, and its final step.

use clap::Subcommand;
use unum_proto::schemas::collectors::RUNS;
use unum_proto::schemas::current::{MEMORY_CONSUMERS, SOURCE_COSTS, SOURCE_PROBLEMS, TABLE_DEFINITIONS};
use unum_proto::schemas::evidence::{RESTRICTED, TOPOLOGY};
use unum_sdk::{Client, Error, FeatureLevel, MemberVersion, UpgradeStatus};

use crate::admin::user;
use crate::output::warn;
use crate::{Connection, print};

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show the cluster's feature level, the version of each replica and the next step.
    Status(Connection),
    /// Raise the feature level after all replicas are upgraded. Replicas cannot be rolled back afterwards.
    Finalize(Connection),
}

pub(crate) async fn run(command: UpgradeCommand) -> Result<(), Error> {
    match command {
        UpgradeCommand::Status(connection) => {
            let client = connection.open().await?;
            let status = client.upgrade_status().await?;
            show(&status)?;
            warn_of_claimed_names(&client, status.feature_level).await;
            Ok(())
        }
        UpgradeCommand::Finalize(connection) => {
            let client = connection.open().await?.with_user(user());
            // Finalizing needs the same status, and reports and audits a failure to get it.
            if let Ok(status) = client.upgrade_status().await {
                warn_of_claimed_names(&client, status.feature_level).await;
            }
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

/// Warns about the user's tables and nodes whose names have a built-in meaning at a later feature level.
async fn warn_of_claimed_names(client: &Client, current: FeatureLevel) {
    let restricted = RESTRICTED.iter().map(|table| table.name).collect::<Vec<_>>().join("', '");
    // Agents withhold the restricted tables below level 3, but not this one, so only its columns tell whose it is.
    let topology = TOPOLOGY.name;
    let built_in = TOPOLOGY.columns.iter().map(|(name, ..)| *name).collect::<Vec<_>>().join("', '");
    let tables = "SELECT DISTINCT CONCAT('table ', table_name) AS name FROM unum.`columns`";
    let of_level_3 = format!(
        "{tables} WHERE table_name IN ('{restricted}') \
         OR (table_name = '{topology}' AND column_name NOT IN ('{built_in}')) \
         UNION SELECT CONCAT('node type ', node_type) FROM unum.nodes WHERE node_type = 'unum-host' ORDER BY 1"
    );
    let added = [RUNS.name, SOURCE_COSTS.name, SOURCE_PROBLEMS.name, MEMORY_CONSUMERS.name, TABLE_DEFINITIONS.name]
        .join("', '");
    let of_level_4 = format!("{tables} WHERE table_name IN ('{added}') ORDER BY 1");
    let queries = [(FeatureLevel::V3, of_level_3), (FeatureLevel::V4, of_level_4)];
    for (level, sql) in queries.into_iter().filter(|(level, _)| current < *level) {
        match claimed_names(client, &sql).await {
            Ok(names) if names.is_empty() => {}
            Ok(names) => warn(&format!(
                "these names have a built-in meaning from feature level {level} on: {}; rename them (docs/UPGRADES.md)",
                names.join(", ")
            )),
            Err(error) => {
                return warn(&format!("cannot check for names that become built-in (docs/UPGRADES.md): {error}"));
            }
        }
    }
}

async fn claimed_names(client: &Client, sql: &str) -> Result<Vec<String>, Error> {
    let result = client.query(sql).await?;
    result.rows().map(|row| row.get("name")).collect()
}

/// The highest level that any member supports.
fn highest_level(status: &UpgradeStatus) -> FeatureLevel {
    let supported = status.members.iter().filter_map(|member| Some(member.build.as_ref().ok()?.feature_level_max));
    supported.fold(status.feature_level, Ord::max)
}

fn show(status: &UpgradeStatus) -> Result<(), Error> {
    print(&format!("cluster feature level: {}", status.feature_level))?;
    for MemberVersion { id, role, build, .. } in &status.members {
        let state = match build {
            Ok(build) => format!("version {}, supports feature level {}", build.version, build.feature_level_max),
            Err(why) => format!("unreachable ({why})"),
        };
        print(&format!("replica {id} ({role}): {state}"))?;
    }
    let target = highest_level(status);
    let blockers = status.blockers(target);
    if !blockers.is_empty() {
        print(&format!("next: {}", blockers.join("; ")))
    } else if target > status.feature_level {
        print(&format!(
            "next: run `unum upgrade finalize` to enable feature level {target}; rollback is possible until then"
        ))
    } else {
        print("no upgrade is in progress")
    }
}
