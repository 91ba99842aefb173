//! `unum upgrade`: the status of a rolling upgrade, and its final step.

use clap::Subcommand;
use unum_sdk::{Error, MemberVersion, UpgradeStatus};

use crate::admin::user;
use crate::{Connection, print};

#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Show the cluster's feature level, the version of each replica and the next step.
    Status(Connection),
    /// Raise the feature level after all replicas are upgraded. Replicas cannot be rolled back afterwards.
    Finalize(Connection),
}

pub async fn run(command: UpgradeCommand) -> Result<(), Error> {
    match command {
        UpgradeCommand::Status(connection) => show(&connection.open().await?.upgrade_status().await?),
        UpgradeCommand::Finalize(connection) => {
            let level = connection.open().await?.with_user(user()).finalize_upgrade().await?;
            print(&format!("upgrade finalized: the cluster is at feature level {level}"))
        }
    }
}

fn show(status: &UpgradeStatus) -> Result<(), Error> {
    print(&format!("cluster feature level: {}", status.feature_level))?;
    let mut target = status.feature_level;
    for MemberVersion { id, role, build, .. } in &status.members {
        let state = match build {
            Ok(build) => {
                target = target.max(build.feature_level_max);
                format!("version {}, supports feature level {}", build.version, build.feature_level_max)
            }
            Err(why) => format!("unreachable ({why})"),
        };
        print(&format!("replica {id} ({role}): {state}"))?;
    }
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
