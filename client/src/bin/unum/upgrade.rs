//! `unum upgrade`: the status of a rolling upgrade, and its final step.

use clap::Subcommand;
use unum_sdk::{Error, FeatureLevel, MemberVersion, UpgradeStatus};

use crate::admin::user;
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
        UpgradeCommand::Status(connection) => show(&connection.open().await?.upgrade_status().await?),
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
