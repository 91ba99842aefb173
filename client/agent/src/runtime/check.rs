//! The `unum agent --config agent.toml --check` dry run: reads every source once and reports what would be published,
//! what is missing and how to fix it.

use std::time::Duration;

use futures::future::join_all;
use unum_host::Program;
use unum_sdk::{Error, NodeKey};

use super::discovery::Membership;
use super::drop_ins::Merged;
use super::manifest::Manifest;
use super::poll::{self, Numbered};
use super::{settings, warnings};
use crate::engines::remedies;
use crate::source::{Capability, Missing, Reading, SourceError, within};

/// The time limit for generating a grant script. It is long because finding the missing privileges visits every
/// database of a PostgreSQL server.
pub(crate) const SCRIPT_TIMEOUT: Duration = Duration::from_secs(120);

const TIMEOUT_REMEDY: &str = "raise timeout, or omit the table from tables";

/// Writes one line of the report.
pub type Print = fn(&str) -> Result<(), Error>;

/// Reads every source once. Prints the tables that it would publish, the missing ones, and finally the grant scripts.
pub async fn run(manifest: &Manifest, program: &Program, print: Print) -> Result<(), Error> {
    let mut sources: Vec<Numbered> = Vec::new();
    let mut failing = 0;
    let Merged { nodes, problems } = manifest.drop_ins.merge(&manifest.file.nodes);
    for why in problems {
        failing += 1;
        print(&format!("FAILS: {why}"))?;
    }
    if nodes.is_empty() {
        let path = manifest.shared.path().display();
        tracing::warn!("{path} has no nodes; run `unum database add URL`, or pass --config PATH");
    }
    for declared in &nodes {
        warnings::of_node(declared).iter().for_each(|warning| tracing::warn!("{warning}"));
        let mut membership = Membership::default();
        if declared.discover
            && let Err(why) = membership.refresh(&declared.sources[0]).await
        {
            failing += 1;
            let why = remedies::for_source(declared.sources[0].engine(), &declared.sources[0], why);
            print(&format!("{}/{} discovery: FAILS: {why}", declared.node_type, declared.id))?;
        }
        for node in membership.nodes(declared) {
            sources.extend(node.numbered(Some(program)).map_err(|why| manifest.error(&why))?);
        }
    }
    // Read concurrently, so that the timeouts of hung sources overlap.
    let readings = join_all(sources.iter().map(read)).await;
    let mut incomplete: Vec<&Numbered> = Vec::new();
    for (source, reading) in sources.iter().zip(readings) {
        let title = format!("{} {} {}", source.node, source.name, source.spec.address());
        if let Err(why) = settings::check_file(source).await {
            tracing::warn!("{title}: cannot use config_file, which must be the database's own settings file: {why}");
        }
        match reading {
            Err(why) => {
                failing += 1;
                incomplete.extend(remedies::is_denied(&why).then_some(source));
                print(&format!("{title}: FAILS: {}", remedies::after_probing(source.engine, &source.spec, why).await))?;
            }
            Ok(reading) => {
                print(&format!("{title}: {}", reading.version.as_deref().unwrap_or("ok")))?;
                show(&source.node, &reading, print)?;
                if let Some(account) = &source.spec.collector {
                    let failure = source.engine.probe_collectors(&source.spec, account).await.err();
                    failing += i32::from(failure.is_some());
                    let outcome = failure.map_or("ok".into(), |why| format!("FAILS: {}", why.message));
                    print(&format!("  collectors as {}: {outcome}", account.user))?;
                }
                if let Some(warning) = source.engine.database().and_then(|database| database.warning(&reading)) {
                    tracing::warn!("{title}: {warning}");
                }
                incomplete.extend((source.spec.allow_kill || !reading.missing.is_empty()).then_some(source));
                for missing in source.context.unavailable_data() {
                    print(&format!("  unavailable {missing}"))?;
                }
                for warning in warnings::of_reading(source.engine, &source.spec, &reading) {
                    print(&format!("  warning: {warning}"))?;
                }
                for pattern in source.spec.mask_settings.unmatched(&reading) {
                    print(&format!("  warning: {pattern:?} in mask_settings matches no setting"))?;
                }
            }
        }
    }
    for source in incomplete {
        show_script(source, print).await?;
    }
    match failing {
        0 => Ok(()),
        failing => Err(Error::Refused(format!("{failing} of the configured sources failed the check"))),
    }
}

async fn show_script(source: &Numbered, print: Print) -> Result<(), Error> {
    let Some(database) = source.engine.database() else { return Ok(()) };
    let capabilities = Vec::from_iter(source.spec.allow_kill.then_some(Capability::Kill));
    let missing = async { database.accounts(&source.spec, &source.program)?.missing(&capabilities).await };
    let script = match within(SCRIPT_TIMEOUT, missing).await {
        Ok(script) => script,
        Err(why) => return print(&format!("{}: cannot list the missing privileges: {why}", source.node)),
    };
    script.notes.iter().try_for_each(|note| print(&format!("{}: {note}", source.node)))?;
    if !script.statements.is_empty() {
        let client = database.conventions().client;
        print(&format!("{}: to grant the missing privileges, run in {client} as an administrator:", source.node))?;
    }
    database.script_lines(&script).iter().try_for_each(|line| print(line))
}

async fn read(source: &Numbered) -> Result<Reading, SourceError> {
    match read_until_timeout(source).await? {
        (reading, None) => Ok(reading),
        (_, Some(table)) => Err(format!("no answer for {table} in time; {TIMEOUT_REMEDY}").into()),
    }
}

/// Like [`read`], but a table that is too slow only counts as missing.
pub(crate) async fn read_partly(source: &Numbered) -> Result<Reading, SourceError> {
    let (mut reading, slow) = read_until_timeout(source).await?;
    if let Some(table) = slow {
        tracing::warn!("{} did not answer for {table} in time, so later tables were not checked", source.node);
        reading.missing.push(Missing::new(table, "no answer in time", format!("if it persists, {TIMEOUT_REMEDY}")));
    }
    Ok(reading)
}

/// Also returns the table during which the time ran out.
async fn read_until_timeout(source: &Numbered) -> Result<(Reading, Option<&'static str>), SourceError> {
    let mut poll = poll::run(source, &source.wanted).await?;
    if let Some(only_table) = poll.reading.missing.first().filter(|_| source.engine.needs_all_tables()) {
        return Err(only_table.to_string().into());
    }
    source.context.add_evidence(&source.program, &source.wanted, true, &mut poll.reading).await;
    Ok((poll.reading, poll.interrupted_at))
}

/// Prints the available and missing tables of a reading.
fn show(node: &NodeKey, reading: &Reading, print: Print) -> Result<(), Error> {
    let own = reading.tables.iter().map(|table| (node, table));
    let cluster = reading.cluster.iter().flat_map(|cluster| cluster.tables.iter().map(|table| (&cluster.node, table)));
    for (owner, table) in own.chain(cluster) {
        print(&format!("  {} of {owner}: {} rows", table.schema.name, table.rows.len()))?;
    }
    if let Some(entries) = &reading.config {
        print(&format!("  config: {} settings", entries.len()))?;
    }
    reading.missing.iter().try_for_each(|missing| print(&format!("  missing {missing}")))
}
