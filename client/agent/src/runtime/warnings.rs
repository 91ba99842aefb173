//! Warnings about agent settings that are accepted, but are ignored or cannot work.

use unum_host::identity_warnings;
use unum_proto::model::limits::{TTL_MS_MAX, TTL_MS_MIN};

use super::manifest::NodeSpec;
use super::push_loop::ttl_of;
use crate::engines::address::malformed_query;
use crate::engines::{self, Engine};
use crate::source::{Reading, SourceSpec};

/// Warnings about a `[[node]]` section and its sources.
pub(crate) fn of_node(node: &NodeSpec) -> Vec<String> {
    let ttl = node.ttl.unwrap_or_else(|| ttl_of(node.interval));
    let own = applicable([
        (node.sources.is_empty() && !node.host, "it monitors nothing; add a [[node.source]], or set host = true"),
        (node.command_lines && !node.host, "command_lines is ignored; set host = true, or remove it"),
        (ttl < node.interval, "ttl is shorter than interval, so the node can turn stale; raise or omit ttl"),
        (
            !(u128::from(TTL_MS_MIN)..=u128::from(TTL_MS_MAX)).contains(&ttl.as_millis()),
            "the cluster will reject its TTL (ten intervals by default); set ttl between 500ms and 24h",
        ),
    ]);
    let own = own.chain(identity_warnings(&node.node_type, node.ip.as_deref()).map(str::to_owned));
    let all = own.chain(node.sources.iter().flat_map(of_source));
    all.map(|warning| format!("{}/{}: {warning}", node.node_type, node.id)).collect()
}

fn of_source(spec: &SourceSpec) -> Vec<String> {
    let engine = spec.engine();
    // The keys that only some engines read, and whether each is set.
    let keys = [
        ("url", spec.url.is_some()),
        ("password", spec.password.is_some()),
        ("tls", spec.tls != Default::default()),
        ("config_file", spec.config_file.is_some()),
        ("slow_log", spec.slow_log.is_some()),
        ("exclude_databases", !spec.exclude_databases.is_empty()),
        ("compatibility", spec.compatibility.is_some()),
        ("search_path", !spec.search_path.is_empty()),
        ("cost_budget", spec.cost_budget.is_some()),
        ("redact_logs", spec.redact_logs.is_some()),
        ("allow", spec.allow.is_some()),
        ("deny", !spec.deny.is_empty()),
        ("table", spec.table.is_some()),
        ("command", spec.command.is_some()),
        ("path", spec.path.is_some()),
        ("format", spec.format.is_some()),
        ("rows", spec.rows.is_some()),
        ("pattern", spec.pattern.is_some()),
        ("schema", spec.schema.is_some()),
        ("address", spec.checked_address.is_some()),
        ("failures", spec.failures.is_some()),
    ];
    let ignored = keys.into_iter().filter(|(key, is_set)| *is_set && !engine.reads(key));
    let ignored = ignored.map(|(key, _)| {
        let readers = engines::ALL.iter().filter(|other| other.reads(key));
        let kinds = readers.map(|other| format!("\"{}\"", other.name())).collect::<Vec<_>>().join(" or ");
        format!("a {} source ignores {key}; remove it, or move it to a source of kind {kinds}", engine.name())
    });
    let omits = |tables: &[&str]| {
        spec.tables.as_ref().is_some_and(|named| !named.iter().any(|name| tables.contains(&name.as_str())))
    };
    let omits_log = omits(&["database_log", "database_errors", "database_events", "statement_plans"]);
    let url = spec.url.as_deref().unwrap_or_default().to_lowercase();
    let others = applicable([
        (spec.error_log.is_some() && omits_log, "error_log is ignored; add database_log to tables"),
        (spec.journal_unit.is_some() && omits_log, "journal_unit is ignored; add database_log to tables"),
        (spec.slow_log.is_some() && omits(&["slow_query"]), "slow_log is ignored; add slow_query to tables"),
        (
            spec.tls != Default::default() && url.contains("ssl-mode=disabled"),
            "tls is ignored, so the connection is not encrypted; remove ssl-mode from the url",
        ),
        (
            spec.password.is_some() && url::Url::parse(&url).is_ok_and(|url| url.password().is_some()),
            "password overrides the one in the url; remove that one",
        ),
        (
            spec.tls.cert.is_some() != spec.tls.key.is_some(),
            "the client certificate is incomplete; set both tls.cert and tls.key, or only tls.ca for the server's CA",
        ),
    ]);
    let malformed = malformed_query(&url).filter(|_| engine.database().is_some());
    ignored.chain(others).chain(malformed.map(|invalid| invalid.to_string())).collect()
}

/// Warnings about settings that had no effect on a successful reading, if it does not say why.
pub(super) fn of_reading(engine: &dyn Engine, spec: &SourceSpec, reading: &Reading) -> Vec<String> {
    let url = spec.url.as_ref().and_then(|url| url::Url::parse(url).ok());
    let has_only_user = url.is_some_and(|url| !url.username().is_empty() && url.password().is_none());
    let needs_password = engine.database().is_some_and(|database| database.conventions().anonymous_user.is_some());
    applicable([
        (
            needs_password && has_only_user && spec.password.is_none(),
            "without a password, the url's user is ignored; set password = { file = \"PATH\" }, or remove the user",
        ),
        (
            (spec.allow.is_some() || !spec.deny.is_empty()) && reading.has_no_rows("metrics"),
            "allow and deny leave no metrics; a pattern must match a whole name, as in allow = [\"node_*\"]",
        ),
    ])
    .collect()
}

fn applicable<const N: usize>(warnings: [(bool, &'static str); N]) -> impl Iterator<Item = String> {
    warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, warning)| warning.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::runtime::manifest::File;

    fn warnings(text: &str) -> Vec<String> {
        File::parse(text.as_bytes()).unwrap().nodes.iter().flat_map(super::of_node).collect()
    }

    #[test]
    fn sample_file_has_no_warnings() {
        assert_eq!(warnings(include_str!("../../../../deploy/agent.toml")), [""; 0]);
    }

    #[test]
    fn each_ineffective_setting_gets_one_warning() {
        for (keys, expected) in [
            ("host = true\nip = '1.2.3'", "not an IP address"),
            ("", "monitors nothing"),
            ("source = [{ kind = 'redis', url = 'redis://db?a=1?b=2' }]", "second ?"),
            ("host = true\nttl = '1s'", "shorter than interval"),
            ("host = true\ninterval = '10h'", "reject its TTL"),
            ("source = [{ kind = 'redis', slow_log = 'a' }]", "ignores slow_log"),
            ("source = [{ kind = 'redis', error_log = 'a', tables = ['status'] }]", "add database_log"),
            ("source = [{ kind = 'redis', url = 'redis://:a@db', password = { env = 'A' } }]", "overrides"),
            ("source = [{ kind = 'file', cost_budget = 2 }]", "ignores cost_budget"),
            ("source = [{ kind = 'file', config_file = 'a' }]", "ignores config_file"),
        ] {
            let found = warnings(&format!("[[node]]\ntype = 'redis'\nid = 'a'\n{keys}"));
            assert!(found.len() == 1 && found[0].contains(expected), "{keys}: {found:?}");
        }
    }
}
