//! Log filters, including those that name the crates and modules of earlier releases.

use tracing::level_filters::LevelFilter;

/// Former and current log targets.
const MOVED: [(&str, &str); 18] = [
    ("unum_server::base", "unum_common"),
    ("unum_server::storage", "unum_storage"),
    ("unum_server::catalog", "unum_catalog"),
    ("unum_server::consensus", "unum_raft"),
    ("unum_server::sql", "unum_sql"),
    ("unum_client", "unum_sdk"),
    ("unum_client", "unum_host"),
    ("unum_client", "unum_agent"),
    ("unum_client::rows", "unum_parsers"),
    ("unum_client::repl", "unum_repl"),
    ("unum_server::node", "unum_server::replica"),
    ("unum_server::service::rules::notifier", "unum_server::service::alerts"),
    ("unum_server::frontend::grpc::status", "unum_server::service::query::error_code"),
    ("unum::agent", "unum_agent::runtime"),
    ("unum_client::sources", "unum_agent::engines"),
    ("unum_client::sources", "unum_agent::readers"),
    ("unum_agent::sources", "unum_agent::engines"),
    ("unum_agent::sources", "unum_agent::readers"),
];

/// Extends a filter in `RUST_LOG` syntax, so that `unum_server=debug` also covers `unum_raft` and the other layers.
pub fn expand(filter: &str) -> String {
    let mut directives: Vec<_> =
        filter.split(',').map(|text| text.split_at(text.find(['=', '[']).unwrap_or(text.len()))).collect();
    // Of two directives for one target the last wins, so the more specific ones go last.
    directives.sort_by_key(|(target, _)| target.len());
    let mut expanded = String::new();
    for (target, level) in directives {
        for (old, new) in MOVED {
            if let Some(submodule) = target.strip_prefix(old) {
                expanded += &format!("{new}{submodule}{level},");
            } else if old.starts_with(target) && !new.starts_with(target) {
                expanded += &format!("{new}{level},");
            }
        }
    }
    expanded + filter
}

/// The warning for a valid filter that silences the log, because any unknown word is taken as a module's name.
pub fn warning(filter: &str) -> Option<String> {
    let is_module = filter.contains(['=', ',', ':']) || filter == "unum" || filter.starts_with("unum_");
    (!is_module && filter.parse::<LevelFilter>().is_err()).then(|| {
        format!(
            "the log filter {filter:?} is not a level, so only a module of that name is logged; use error, warn, \
             info or debug, and 2>FILE for a log file"
        )
    })
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    #[test]
    fn filters_with_old_module_paths_match_the_current_crates() {
        for (filter, target, enabled) in [
            ("info,unum_server=debug", "unum_raft::group", true),
            ("info,unum_server=debug", "unum_sdk::retry", false),
            ("unum_server::sql=warn,unum_server=debug", "unum_sql::engine", false),
            ("unum_raft=warn,unum_server=debug", "unum_raft::group", false),
            ("unum_client::sources", "unum_agent::engines::mysql", true),
            ("unum_agent::sources::logs=debug", "unum_agent::readers::logs::reader", true),
            ("unum_server::service::rules=debug", "unum_server::service::alerts::stream", true),
            ("unum_server::frontend::grpc=debug", "unum_server::service::query::error_code", true),
            ("unum=debug", "unum_storage::store", true),
        ] {
            let targets: Targets = super::expand(filter).parse().unwrap();
            assert_eq!(targets.would_enable(target, &Level::DEBUG), enabled, "{filter}: {target}");
        }
    }
}
