//! The check of a log filter.

use tracing::level_filters::LevelFilter;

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
