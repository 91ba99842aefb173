//! Tables parsed from command output: `unum agent --table NAME='command'`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use unum_host::Program;
use unum_sdk::{Error, TableName};

use super::push_loop::Node;
use super::update::FeedUpdate;
use crate::engines;
use crate::source::{Kind, SourceSpec, TableSelection};

const EVERY_DEFAULT: &str = "10s";

/// The flags that define command tables.
#[derive(Debug, Args)]
pub struct TablesArgs {
    /// Publish the output of COMMAND as table NAME, in any format that `unum push` detects. Each run replaces the
    /// previous rows. Can be repeated.
    #[arg(long = "table", value_name = "NAME=COMMAND", value_parser = parse_table)]
    tables: Vec<(TableName, String)>,
    /// Time between runs of each --table command.
    #[arg(long, value_name = "TIME", default_value = EVERY_DEFAULT, value_parser = humantime::parse_duration)]
    every: Duration,
    /// Timeout for each run of a --table command.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = humantime::parse_duration)]
    table_timeout: Duration,
}

fn parse_table(text: &str) -> Result<(TableName, String), String> {
    let (name, command) = text.split_once('=').ok_or_else(|| {
        format!("invalid table definition {text:?}; use NAME='command', for example disks='lsblk -J'")
    })?;
    let name = name.trim().parse::<TableName>().map_err(|e| e.to_string())?;
    if command.trim().is_empty() {
        Err(format!("the table {name} has no command; use {name}='command'"))
    } else {
        Ok((name, command.to_owned()))
    }
}

/// Starts a separate feed for each table command, so that a hung command does not block the others.
pub fn start(args: TablesArgs, program: &Program, node: &mut Node) -> Result<(), Error> {
    if args.tables.is_empty() && humantime::parse_duration(EVERY_DEFAULT) != Ok(args.every) {
        tracing::warn!("--every is ignored without --table; set the time between pushes with --interval");
    }
    let mut names = BTreeSet::new();
    for (name, command) in args.tables {
        if !names.insert(name.to_string()) {
            tracing::warn!("several commands overwrite the table {name}; give each --table its own name");
        }
        let spec = SourceSpec {
            table: Some(name.to_string()),
            command: Some(command),
            interval: args.every,
            timeout: args.table_timeout,
            ..SourceSpec::new(Kind::Command)
        };
        let source = engines::open(&spec, program).map_err(Error::Refused)?;
        source.use_column_types(node.column_types());
        let feeder = node.feeder();
        node.feed(async move {
            let mut rounds = feeder.rounds(spec.interval);
            loop {
                rounds.next().await;
                let news = match source.read(&TableSelection::default()).await {
                    Ok(reading) => FeedUpdate { tables: reading.tables, ..FeedUpdate::default() },
                    Err(why) => FeedUpdate {
                        failed: vec![(name.to_string(), format!("--table command: {why}"))],
                        ..FeedUpdate::default()
                    },
                };
                rounds.push(news).await;
            }
        });
    }
    Ok(())
}
