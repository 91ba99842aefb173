//! The `agent.toml` file, which declares nodes and their sources.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use unum_host::collect::PUBLISHED_TABLES;
use unum_host::{Program, SharedFile, Stamp};
use unum_proto::model::secrets::{is_secret, is_secret_value};
use unum_proto::schemas;
use unum_proto::schemas::current::MEMORY_CONSUMERS;
use unum_proto::schemas::evidence::{EVENTS, LOG, PLANS};
use unum_proto::text::decode;
use unum_sdk::{Error, NodeKey};

use super::checks;
use super::drop_ins::{DropIns, Merged};
use super::poll::Numbered;
use crate::engines::{Engine, remedies};
use crate::readers::budget::Budget;
use crate::readers::context::Context;
use crate::source::Scope;
use crate::source::SourceSpec;
use crate::source::{self, Tls};

/// Size limit for the agent's configuration file.
pub(crate) const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The first line of a file that Unum created or removed the last node from.
pub(crate) const HEADER: &str =
    "# The nodes of `unum agent`. Edit this file, or use `unum database`. See docs/databases/SOURCES.md.\n";

/// The parsed agent configuration file.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    /// Replicas to push to; `--endpoints` if there are none.
    #[serde(default)]
    pub endpoints: Vec<String>,
    /// Where the ids of the nodes' publishers are kept.
    pub state_dir: Option<PathBuf>,
    /// The allowlist for `SET CONFIG`, with `*` wildcards.
    pub config_keys: Option<Vec<String>>,
    #[serde(default, rename = "node")]
    pub nodes: Vec<NodeSpec>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeSpec {
    #[serde(rename = "type")]
    pub node_type: String,
    pub id: String,
    /// The advertised address. Detected if omitted.
    pub ip: Option<String>,
    /// The monitored software's version. Taken from the sources if omitted.
    pub version: Option<String>,
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "ttl")]
    pub ttl: Option<Duration>,
    /// The push interval of `node_info`.
    #[serde(default = "interval", deserialize_with = "source::duration")]
    pub interval: Duration,
    /// Whether the node represents the host, and publishes `load`, `processes`, `hardware` and `systeminfo`.
    #[serde(default)]
    pub host: bool,
    /// Whether `processes` includes command lines, with recognizable secrets masked.
    #[serde(default)]
    pub command_lines: bool,
    /// Whether the node represents a TiDB cluster, whose members become nodes too.
    #[serde(default)]
    pub discover: bool,
    /// TLS for the HTTP ports of the discovered members.
    #[serde(default)]
    pub status_tls: Tls,
    #[serde(default, rename = "source")]
    pub sources: Vec<SourceSpec>,
}

pub(super) fn interval() -> Duration {
    Duration::from_secs(5)
}

fn ttl<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    source::duration(deserializer).map(Some)
}

/// A configuration file as the agent read it at startup.
#[derive(Debug)]
pub struct Manifest {
    pub(super) shared: SharedFile,
    pub(super) stamp: Stamp,
    pub(super) file: File,
    pub(super) drop_ins: DropIns,
}

impl Manifest {
    /// Reads and validates a file.
    pub async fn load(path: &Path, program: &Program) -> Result<Self, Error> {
        let invalid = |why: &str| Error::Refused(format!("{}: {why}", path.display()));
        let mut shared = SharedFile::new(program, path, FILE_BYTES_MAX);
        let contents = shared.read(None).await.map_err(|why| {
            Error::Refused(format!("{why}; to create a configuration file, run `unum database add URL --config PATH`"))
        })?;
        let contents = contents.ok_or_else(|| invalid("internal error: the first read returned no contents"))?;
        warn_of_readers(path, &contents.bytes);
        let file = File::parse(&contents.bytes).map_err(|why| invalid(&why))?;

        let mut drop_ins = DropIns::default();
        drop_ins.refresh(&mut shared, program).await;
        Ok(Self { shared, stamp: contents.stamp, file, drop_ins })
    }

    /// Fails if no file defines a node.
    pub fn require_nodes(self) -> Result<Self, Error> {
        let why = "no nodes are defined; add a [[node]] section with type and id, or run `unum database add`";
        let Merged { nodes, problems } = self.drop_ins.merge(&self.file.nodes);
        if !nodes.is_empty() {
            return Ok(self);
        }
        Err(problems.into_iter().next().map_or_else(|| self.error(why), Error::Refused))
    }

    /// The replica addresses in the file.
    pub fn endpoints(&self) -> &[String] {
        &self.file.endpoints
    }

    /// The state directory in the file.
    pub fn state_dir(&self) -> Option<&Path> {
        self.file.state_dir.as_deref()
    }

    /// The declared nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeKey> {
        // Parsing has validated the names.
        self.drop_ins.merge(&self.file.nodes).nodes.into_iter().flat_map(|node| node.key())
    }

    pub(super) fn error(&self, why: &str) -> Error {
        Error::Refused(format!("{}: {why}", self.shared.path().display()))
    }
}

/// Warns if the file contains a URL with a password and is readable by other users.
#[cfg(unix)]
pub(super) fn warn_of_readers(path: &Path, text: &[u8]) {
    use std::os::unix::fs::PermissionsExt;
    let has_password = decode(text).unwrap_or_default().lines().any(|line| {
        let parts = line.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
        parts.is_some_and(|(login, _)| login.contains(':'))
    });
    let mode = std::fs::metadata(path).map(|metadata| metadata.permissions().mode()).unwrap_or(0);
    if has_password && mode & 0o077 != 0 {
        tracing::warn!(
            file = %path.display(),
            "the configuration file contains a password and is accessible to other users; run chmod 600 on it, or \
             use password = {{ file = … }}"
        );
    }
}

#[cfg(not(unix))]
pub(super) fn warn_of_readers(_path: &Path, _text: &[u8]) {}

impl File {
    /// Parses a running agent's file. Without [`HEADER`], it must have a node, so that a truncated file or a failed
    /// template does not stop all monitoring.
    pub(crate) fn parse_reloaded(text: &[u8]) -> Result<Self, String> {
        let file = Self::parse(text)?;
        if file.nodes.is_empty() && !decode(text).unwrap_or_default().contains(HEADER.trim_end()) {
            return Err("no nodes are defined; restore the file, or stop the agent".into());
        }
        Ok(file)
    }

    pub(crate) fn parse(text: &[u8]) -> Result<Self, String> {
        let text = &decode(text).map_err(|invalid| invalid.to_string())?;
        let file: Self = toml::from_str(text).map_err(|e| describe_parse_error(text, &e))?;
        let mut keys = Vec::new();
        for node in &file.nodes {
            let key = node.key()?;
            if keys.contains(&key) {
                return Err(format!("duplicate node {key}; give each node a unique id"));
            }
            validate_discovery(node).map_err(|why| format!("node {key}: {why}"))?;
            node.numbered(None)?;
            keys.push(key);
        }
        Ok(file)
    }
}

/// Describes a parse error with its line number. Omits the line itself, which may contain a password.
fn describe_parse_error(text: &str, error: &toml::de::Error) -> String {
    const SEE_MANUAL: &str = "see docs/databases/SOURCES.md for the valid keys";
    let at = error.span().map_or(0, |span| span.start.min(text.len()));
    let number = text.as_bytes()[..at].iter().filter(|byte| **byte == b'\n').count() + 1;
    let line = text.lines().nth(number - 1).unwrap_or_default();
    let section = line.trim_start().strip_prefix('[').and_then(|rest| rest.split_once(']'));
    if let Some((section, _)) = section.filter(|_| error.message().contains("map, expected a sequence")) {
        return format!("line {number}: [{section}] needs double brackets; write [[{section}]]");
    }
    let key = line.split('=').next().unwrap_or_default().trim();
    // On a line without `=`, `key` includes the value.
    let name = key.trim_start_matches(['"', '\'', '[']);
    let name = name.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default();
    // In an inline table, `password` need not be the first key of the line.
    let assigned = text.get(..at).and_then(|before| before.trim_end().strip_suffix('='));
    let name = if assigned.is_some_and(|before| before.trim_end().ends_with("password")) { "password" } else { name };
    // Neither a syntax error nor the error for an unknown key quotes a value.
    let omits_value =
        toml::de::DeTable::parse(text).is_err() || error.message().starts_with(&format!("unknown field `{name}`"));
    match is_secret(key) || is_secret(name) || is_secret_value(line) || line.contains("://") {
        true if name == "password" => format!(
            "line {number}: password must be {{ file = \"PATH\" }}, {{ env = \"NAME\" }} or \
             {{ credential = \"NAME\" }}, set once in a [[node.source]] section"
        ),
        true if !omits_value => format!(
            "line {number}: invalid entry for {name}; {SEE_MANUAL} (the value is hidden because it may contain a secret)"
        ),
        _ => format!("line {number}: {}; {SEE_MANUAL}", error.message().trim_end().replace('\n', ", ")),
    }
}

impl NodeSpec {
    pub(crate) fn key(&self) -> Result<NodeKey, String> {
        NodeKey::parse(&self.node_type, &self.id).map_err(|e| e.to_string())
    }

    /// Validates the node's sources, and opens them if `program` is given. Fails if two publish the same table.
    pub(crate) fn numbered(&self, program: Option<&Program>) -> Result<Vec<Numbered>, String> {
        self.numbered_with_state(program, None)
    }

    /// Like [`Self::numbered`], but the sources keep their progress in `state_dir`. Only the running agent may do so.
    pub(super) fn numbered_with_state(
        &self,
        program: Option<&Program>,
        state_dir: Option<&Path>,
    ) -> Result<Vec<Numbered>, String> {
        let key = self.key()?;
        // Tables that the agent itself publishes for the node.
        let own = ["sources", "node_info"].iter().copied();
        let hosts = PUBLISHED_TABLES.iter().map(|table| table.name).filter(|_| self.host);
        let mut filled: BTreeMap<String, String> =
            own.chain(hosts).map(|table| (table.to_owned(), "the agent".to_owned())).collect();
        if self.sources.iter().any(|spec| spec.engine().is_check()) {
            filled.insert(checks::TABLE.to_owned(), "a check".to_owned());
        }
        let mut numbered = Vec::new();
        for (number, spec) in self.sources.iter().enumerate() {
            let engine = spec.engine();
            let alike = self.sources.iter().filter(|other| other.kind == spec.kind).count();
            let before = self.sources[..number].iter().filter(|other| other.kind == spec.kind).count();
            let name = if alike > 1 { format!("{}_{}", engine.name(), before + 1) } else { engine.name().to_owned() };
            let to_error = |why: String| format!("source {name} of node {key}: {why}");
            // A default table that a later version added must not make an existing file invalid.
            let yields = |table: &str| {
                let is_released = table == "config" || schemas::ALL.iter().any(|known| known.name == table);
                let names_it = |other: &SourceSpec| {
                    other.table.iter().chain(other.tables.iter().flatten()).any(|name| name == table)
                };
                let is_shared =
                    [EVENTS.name, LOG.name, MEMORY_CONSUMERS.name].contains(&table) && filled.contains_key(table);
                let has_profile = |other: &SourceSpec| other.engine().profiles_memory_for(engine);
                let is_profiled = table == MEMORY_CONSUMERS.name && self.sources.iter().any(has_profile);
                let is_taken = is_shared || is_profiled || self.sources.iter().any(names_it);
                spec.tables.is_none() && is_taken && !is_released && !engine.needs_all_tables()
            };
            let wanted = spec.selected_tables().map_err(to_error)?.without(yields);
            let state_dir = state_dir.map(|dir| dir.join(format!("agent-{}-{}-{name}.source", key.node_type, key.id)));
            let context = Context::new(spec, state_dir, engine.logging());
            if context.is_requested(PLANS.name) && !(spec.plans && wanted.has(PLANS.name)) {
                return Err(to_error(
                    "plans require a mysql or postgres source with both plans = true and the table statement_plans; \
                     set both (omitting tables selects all), or remove both"
                        .into(),
                ));
            }
            validate_log(engine, spec).map_err(to_error)?;
            let wanted = wanted.without(|table| table == PLANS.name && !spec.plans);
            let wanted = wanted.without(|table| is_out_of_scope(spec.scope, table));
            if spec.allow_kill && !spec.has_sessions() {
                return Err(to_error(
                    "allow_kill requires a mysql, postgres or redis source that publishes the processlist table; \
                     remove allow_kill, or for such a source, add processlist to tables"
                        .into(),
                ));
            }
            let runs_collectors = |spec: &SourceSpec| spec.collector.is_some();
            if runs_collectors(spec)
                && (!engine.reads("collector") || self.sources[..number].iter().any(runs_collectors))
            {
                return Err(to_error(
                    "only one mysql or postgres source of a node can have collector; remove it".into(),
                ));
            }
            // Sources share the `config` table. Every other table belongs to one source.
            let own = wanted.names().iter().map(|table| (*table).to_owned()).chain(spec.table.clone());
            if spec.table.as_deref() == Some("config") {
                return Err(to_error(
                    "the table name config is reserved for database settings; choose a different table name".into(),
                ));
            }
            for table in own.filter(|table| table != "config") {
                if let Some(other) = filled.insert(table.clone(), name.clone()) {
                    let remedy = match spec.table {
                        Some(_) => "choose a different table name",
                        None => {
                            "give each database its own [[node]], or select the tables of each source with tables = [\"…\"]"
                        }
                    };
                    let why = format!("{other} already publishes the table {table}; {remedy}");
                    return Err(to_error(why));
                }
            }
            let Some(program) = program else { continue };
            let source = engine.open(spec, program, context.clone());
            let source = Arc::from(source.map_err(|why| to_error(remedies::for_source(engine, spec, why)))?);
            numbered.push(Numbered {
                number,
                node: key.clone(),
                name: name.clone(),
                engine,
                spec: spec.clone(),
                source,
                wanted,
                context,
                program: program.clone(),
                budget: Arc::new(Budget::new(spec.cost_budget, spec)),
            });
        }
        Ok(numbered)
    }
}

/// Checks the options that locate a source's log.
fn validate_log(engine: &dyn Engine, spec: &SourceSpec) -> Result<(), String> {
    let key = match (&spec.error_log, spec.journal_unit.as_deref()) {
        (None, None) => return Ok(()),
        (Some(_), Some(_)) => return Err("error_log and journal_unit both name the log; remove one".into()),
        (None, Some("")) => return Err("journal_unit is empty; specify the server's systemd unit, or remove it".into()),
        (None, Some(_)) => "journal_unit",
        (Some(_), None) => "error_log",
    };
    match engine.tables().contains(&LOG.name) {
        true => Ok(()),
        false => Err(format!("a {} source reads no log; remove {key}", engine.name())),
    }
}

/// The tables that all servers of a cluster share.
const CLUSTER_TABLES: [&str; 4] = ["table_sizes", "database_sizes", "sequence_usage", "maintenance_progress"];

/// Whether a source with this scope leaves a table to other nodes. Settings and events exist in both scopes.
fn is_out_of_scope(scope: Option<Scope>, table: &str) -> bool {
    let owner = if CLUSTER_TABLES.contains(&table) { Scope::Cluster } else { Scope::Server };
    scope.is_some_and(|scope| scope != owner) && !matches!(table, "config" | "database_events")
}

/// Checks the options for discovery and scopes.
fn validate_discovery(node: &NodeSpec) -> Result<(), &'static str> {
    if node.sources.iter().any(|source| source.scope.is_some() && !source.engine().reads("scope")) {
        return Err("scope applies only to a TiDB source of kind mysql; remove it");
    }
    match node.sources.as_slice() {
        _ if !node.discover && node.status_tls != Tls::default() => {
            Err("status_tls requires discover = true; remove it, and for a source's own connection, set its tls")
        }
        _ if !node.discover => Ok(()),
        [spec] if spec.engine().reads("scope") => {
            let has_file = [&spec.slow_log, &spec.config_file, &spec.error_log].iter().any(|path| path.is_some());
            let has_file = has_file || spec.journal_unit.is_some();
            if has_file || spec.scope.is_some() || spec.url.as_ref().is_some_and(|url| url.contains("socket=")) {
                return Err(
                    "with discover, the source is used for every server; remove its file paths, socket and scope",
                );
            }
            Ok(())
        }
        _ => Err("discover requires exactly one source, of kind mysql, with the address of a TiDB server; for other \
             databases, remove discover and give each server its own [[node]]; for TiDB, keep only that source"),
    }
}

#[cfg(test)]
mod tests {
    use super::{File, MEMORY_CONSUMERS, PathBuf, Program};

    #[test]
    fn command_source_may_use_the_name_of_a_newly_added_default_table() {
        let parse = |tables: &str, table: &str| {
            let sources = format!(
                "[[node.source]]\nkind = 'postgres'\n{tables}\n[[node.source]]\nkind = 'command'\ntable = '{table}'"
            );
            File::parse(format!("[[node]]\ntype = 'db'\nid = 'a'\n{sources}").as_bytes()).map(drop)
        };
        assert_eq!(parse("", "index_usage"), Ok(()));
        assert!(parse("tables = ['index_usage']", "index_usage").unwrap_err().contains("already publishes"));
        assert!(parse("", "status").unwrap_err().contains("already publishes"));
    }

    #[test]
    fn schema_of_a_source_is_checked_when_the_file_is_read() {
        let parse = |schema: &str| {
            let source = format!("[[node.source]]\nkind = 'command'\ntable = 't'\nschema = '{schema}'");
            File::parse(format!("[[node]]\ntype = 'db'\nid = 'a'\n{source}").as_bytes()).map(drop)
        };
        assert_eq!(parse("a BIGINT, b TEXT"), Ok(()));
        assert!(parse("a GEOMETRY").unwrap_err().contains("unsupported type"));
    }

    #[test]
    fn an_invalid_password_lists_the_valid_forms_without_the_secret() {
        let parse = |rest: &str| File::parse(format!("[[node]]\ntype = 'db'\nid = 'a'\n{rest}\n").as_bytes());
        let source = |line: &str| format!("[[node.source]]\nkind = 'mysql'\n{line}");
        for rest in [
            source("password=\"hush\""),
            source("password = hush"),
            source("password: hush"),
            source("password = { hush = 'hush' }"),
            source("collector = { user = 'c', password = 'hush' }"),
            "source = [{ kind = 'mysql', password = 'hush' }]".to_owned(),
        ] {
            let why = parse(&rest).unwrap_err();
            assert!(["{ file = ", "{ env = ", "{ credential = "].iter().all(|form| why.contains(form)), "{why}");
            assert!(!why.contains("hush"), "{why}");
        }
        for form in ["file", "env", "credential"] {
            parse(&source(&format!("password = {{ {form} = 'x' }}"))).unwrap();
        }
    }

    #[test]
    fn allow_kill_is_off_by_default_and_requires_a_source_with_sessions() {
        let parse = |keys: &str| {
            let file = File::parse(format!("[[node]]\ntype = 'db'\nid = 'a'\n[[node.source]]\n{keys}\n").as_bytes());
            file.map(|file| file.nodes[0].sources[0].allow_kill)
        };
        assert_eq!(parse("kind = 'mysql'"), Ok(false));
        assert_eq!(parse("allow_kill = true\nkind = 'redis'"), Ok(true));
        for (keys, expected) in [
            ("kind = 'mysql'\nallow_kill = 'yes'", "line 6: invalid type"),
            ("kind = 'mysql'\nallow_kill = true\nallow_kil = true", "line 7: unknown field `allow_kil`"),
            ("kind = 'prof'", "line 5: unknown variant `prof`"),
            ("kind = 'pprof'\ntables = ['metrics']", "pprof has no table metrics"),
            ("kind = 'redis'\ncollector = { user = 'c' }", "only one mysql or postgres source"),
            ("kind = 'redis'\nplans = true", "plans require"),
            ("kind = 'mysql'\ntables = ['statement_plans']", "plans require"),
            ("kind = 'prometheus'\nerror_log = 'a.log'", "reads no log"),
            ("kind = 'prometheus'\njournal_unit = 'a'", "reads no log; remove journal_unit"),
            ("kind = 'redis'\njournal_unit = ''", "journal_unit is empty"),
            ("kind = 'redis'\njournal_unit = 'a'\nerror_log = 'a.log'", "remove one"),
            ("kind = 'redis'\ncost_budget = 0", "cost_budget is 0"),
            ("kind = 'redis'\ncost_budget = nan", "cost_budget is NaN"),
            ("kind = 'redis'\ncost_budget = '2%'", "line 6: invalid type"),
            ("kind = 'tikv'\nallow_kill = true", "allow_kill requires"),
            ("kind = 'mysql'\nallow_kill = true\ntables = ['status']", "allow_kill requires"),
        ] {
            let why = parse(keys).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
    }

    #[test]
    fn only_one_source_of_a_node_publishes_memory_consumers() {
        for (kinds, expected) in [
            (["mysql", "tidb"], "tidb"),
            (["mysql", "pd"], "mysql"),
            (["pd", "pprof"], "pprof"),
            (["prometheus", "pprof"], "pprof"),
        ] {
            let sources = kinds.map(|kind| {
                let scheme = if kind == "mysql" { kind } else { "http" };
                format!("[[node.source]]\nkind = '{kind}'\nurl = '{scheme}://unum@127.0.0.1:18000'\n")
            });
            let file =
                File::parse(format!("[[node]]\ntype = 'db'\nid = 'a'\n{}", sources.concat()).as_bytes()).unwrap();
            let mut opened = file.nodes[0].numbered(Some(&Program::at(PathBuf::from("unum")))).unwrap();
            opened.retain(|source| source.wanted.has(MEMORY_CONSUMERS.name));
            assert_eq!(opened.iter().map(|source| source.name.as_str()).collect::<Vec<_>>(), [expected]);
        }
    }

    #[test]
    fn example_agent_toml_parses_as_shipped_and_with_all_options_uncommented() {
        let sample = include_str!("../../../../deploy/agent.toml");
        let enabled =
            sample.lines().map(|line| line.strip_prefix('#').filter(|rest| !rest.starts_with(' ')).unwrap_or(line));
        for text in [sample, &enabled.collect::<Vec<_>>().join("\n")] {
            assert_eq!(File::parse(text.as_bytes()).unwrap().nodes.len(), 4);
        }
    }

    #[test]
    fn parse_errors_omit_secrets() {
        let file = |line: &str| {
            format!("[[node]]\ntype = \"mariadb\"\nid = \"a\"\n[[node.source]]\nkind = \"mysql\"\n{line}\n")
        };
        for (line, to_error) in [
            ("url = \"mysql://root:hush@127.0.0.1", "line 6: invalid basic string"),
            ("url = mysql://root:hush@127.0.0.1", "line 6: "),
            ("tables = \"mysql://root:hush@127.0.0.1\"", "line 6: invalid entry for tables"),
            ("requirepass hush", "line 6: key with no value"),
            ("password = \"hush\"", "line 6: password must be { file = \"PATH\" }, { env = "),
            ("password: \"hush\"", "line 6: password must be"),
            ("url \"mysql://root:hush@127.0.0.1\"", "line 6: key with no value"),
            ("urll = \"mysql://root:hush@127.0.0.1\"", "line 6: unknown field `urll`, expected one of"),
            ("intervall = \"5s\"", "line 6: unknown field `intervall`"),
        ] {
            let why = File::parse(file(line).as_bytes()).unwrap_err();
            assert!(why.contains(to_error) && !why.contains("hush"), "{why}");
        }
    }
}
