//! Starts `postgres` on an empty data directory without sockets. It exits once it has checked all settings, loaded the
//! libraries, allocated its shared memory and opened its log.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tokio_postgres::Error;

use super::files::{Access, Files};
use super::parameter::{Parameter, Parameters};
use super::values::number;
use crate::engines::postgres::Postgres;
use crate::engines::postgres::session::{Server, Session, error_text};
use crate::engines::rehearsal::{self, Installation, Plan, Sandbox, StartOption, inconclusive};
use crate::readers::units;
use crate::source::adapter::{Changed, NextStart};

const OUTWARD: [&str; 1] = ["_bonjour"];

/// `pg_resetwal` writes a control file much faster than `initdb`.
const PREPARE: &str = r#"mkdir -m 700 data && cd data && read -r major segment_mb && echo "$major" > PG_VERSION &&
mkdir -p base global pg_dynshmem pg_notify pg_stat_tmp pg_tblspc pg_wal/archive_status pg_wal/summaries &&
touch global/pg_control postgresql.auto.conf && exec "${PROGRAM%/*}/pg_resetwal" -f --wal-segsize="$segment_mb" ."#;

/// The server validates a file's entry even if the command line overrides it.
const START: &str = r#"ulimit -v $MEMORY_KIB; cat > data/postgresql.conf && exec "$PROGRAM" -D data \
-c listen_addresses= -c unix_socket_directories= -c lc_messages=C -c log_destination=stderr -c log_line_prefix= \
-c log_min_messages=warning -c log_error_verbosity=terse"#;

/// The last message of a server that has passed, without and with the logging collector.
const PASSED: [&str; 2] = ["no socket created for listening", "redirecting log output"];

/// Replace the live server's values unless they have changed, because that server holds the memory.
const SMALL: [(&str, &str); 2] = [("shared_buffers", "16MB"), ("huge_pages", "off")];

/// Finds what a restart-only setting must leave room for, and an empty data directory lacks.
const STORED_STATE: &str = "SELECT 1 FROM pg_replication_slots UNION ALL SELECT 1 FROM pg_prepared_xacts";

/// The values that the files give the next start, by lowercase name. `None` if they are unknown.
type Values = Option<BTreeMap<String, String>>;

/// What a write has done to the files.
#[derive(Default)]
pub(super) struct Write {
    earlier: Values,
    /// The entries that it has written or removed, by lowercase name.
    pub entries: BTreeMap<String, Option<String>>,
}

impl Write {
    pub(super) async fn begin(session: &Session, access: &Access, running: &Parameters) -> Result<Self, Error> {
        Ok(Self { earlier: Self::default().values(session, access, running).await?, entries: BTreeMap::new() })
    }

    /// If the role cannot read the files, their values follow from the running ones.
    async fn values(&self, session: &Session, access: &Access, running: &Parameters) -> Result<Values, Error> {
        if let Some(files) = Files::read(session, access).await? {
            return Ok(Some(files.into_values()));
        }
        if running.iter().any(|(name, one)| one.get("pending_restart") == "t" && !self.entries.contains_key(name)) {
            return Ok(None);
        }
        let mut values: BTreeMap<_, _> = with_source(running, "configuration file").collect();
        values.extend(self.entries.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))));
        Ok(Some(values))
    }

    pub(super) async fn test(
        &self,
        source: &Postgres,
        session: &Session,
        access: &Access,
        running: &Parameters,
        changes: &[Changed],
    ) -> NextStart {
        if changes.iter().all(|changed| running.get(&changed.key.to_lowercase()).is_some_and(is_independent)) {
            return NextStart::Passes;
        }
        let (before, next) = match (self.earlier.clone(), self.values(session, access, running).await) {
            (Some(before), Ok(Some(next))) => (before, next),
            (_, Err(error)) => return NextStart::Untested(error_text(&error)),
            _ => {
                return NextStart::Untested(
                    "other values wait for a restart, and the role cannot read pg_file_settings".into(),
                );
            }
        };
        let options = [before, next].map(|mut values| {
            values.extend(with_source(running, "command line"));
            values.into_iter().map(|(name, value)| (name, Some(value))).collect()
        });
        rehearsal::run(rehearse(source, session, running, changes, options)).await
    }
}

fn with_source(running: &Parameters, source: &str) -> impl Iterator<Item = (String, String)> {
    let found = running.iter().filter(move |(_, parameter)| parameter.get("source") == source);
    found.map(|(name, parameter)| (name.clone(), parameter.get("reset_val")))
}

/// Whether a start checks a setting just as a reload does. That holds for the numbers and words that a session can set.
fn is_independent(parameter: &Parameter) -> bool {
    matches!(parameter.get("context").as_str(), "user" | "superuser") && parameter.get("vartype") != "string"
}

fn has_grown(changed: &Changed, running: &Parameters) -> bool {
    running.get(&changed.key.to_lowercase()).is_some_and(|parameter| {
        let unit = Some(parameter.get("unit")).filter(|unit| !unit.is_empty());
        let old = parameter.get("reset_val").parse::<f64>().ok();
        number(&changed.value, unit.as_deref(), true).zip(old).is_some_and(|(new, old)| new >= old)
    })
}

async fn rehearse(
    source: &Postgres,
    session: &Session,
    running: &Parameters,
    changes: &[Changed],
    options: [Vec<StartOption>; 2],
) -> Result<NextStart, String> {
    let server = &session.server;
    if !source.is_local(server) {
        return Err("the server is on another host".into());
    }
    let plan = Plan::new(changes, options, &OUTWARD);
    if plan.changes.is_empty() {
        return Ok(plan.passed());
    }
    let segment_bytes = running.get("wal_segment_size").and_then(|size| size.get("reset_val").parse::<u64>().ok());
    let segment_bytes = segment_bytes.ok_or("the server does not show its wal_segment_size")?;
    let pid = server.pid;
    let directory = source.context.read_files(move || directory_of_postmaster(pid)).await.flatten();
    let sandbox = Sandbox::new(&source.context, installation(server, directory)).await?;
    let prepared = sandbox.run(PREPARE, &format!("{} {}\n", server.number / 10_000, segment_bytes >> 20)).await?;
    if !prepared.is_success {
        return Err(inconclusive(prepared.text.lines().last().unwrap_or_default()));
    }
    if let Some(why) = refusal(&sandbox, &plan, &plan.next).await? {
        return match refusal(&sandbox, &plan, &plan.before).await? {
            Some(why) => Err(inconclusive(&why)),
            None => Ok(plan.blame(&why)),
        };
    }
    let may_conflict = changes.iter().any(|changed| changed.is_static && !has_grown(changed, running));
    if may_conflict && !session.rows(STORED_STATE).await.map_err(|error| error_text(&error))?.is_empty() {
        return Err("a test lacks the server's replication slots and prepared transactions".into());
    }
    Ok(plan.passed())
}

/// Where the program of a backend's parent is. Any user can read its command line. Blocks.
fn directory_of_postmaster(backend: u32) -> Option<PathBuf> {
    let parent = crate::readers::system_user::process_status(backend, "PPid").ok()?.parse().ok()?;
    Some(PathBuf::from(units::read(parent, "cmdline").split('\0').next()?).parent()?.to_owned())
}

fn installation(server: &Server, running: Option<PathBuf>) -> Installation {
    let major = server.number / 10_000;
    let packaged = [format!("/usr/lib/postgresql/{major}/bin"), format!("/usr/pgsql-{major}/bin")].map(PathBuf::from);
    let directories = running.into_iter().chain(packaged).collect();
    Installation { names: &["postgres"], directories, series: format!("(PostgreSQL) {major}.") }
}

/// Why the server does not start with these options, if so.
async fn refusal(sandbox: &Sandbox, plan: &Plan, options: &[StartOption]) -> Result<Option<String>, String> {
    let is_changed = |name: &str| plan.changes.iter().any(|changed| changed.key.eq_ignore_ascii_case(name));
    let given = options.iter().map(|(name, value)| (name.as_str(), value.as_deref().unwrap_or_default()));
    let line = |(name, value): (&str, &str)| {
        format!("{name} = '{}'\n", value.replace('\\', "\\\\").replace('\'', "''").replace('\n', "\\n"))
    };
    let file: String = given.chain(SMALL.into_iter().filter(|(name, _)| !is_changed(name))).map(line).collect();
    let output = sandbox.run(START, &file).await?.text;
    if PASSED.iter().any(|words| output.contains(words)) {
        return Ok(None);
    }
    // An invalid entry is only logged. The fatal error then says that the file has errors.
    let is_cause = |line: &&str| ["FATAL:", "postgres:", "invalid", "outside"].iter().any(|word| line.contains(word));
    let line = output.lines().find(is_cause).or(output.lines().last()).unwrap_or_default();
    Ok(Some(line.split_once(": ").map_or(line, |(_, message)| message).trim().to_owned()))
}
