//! Turns on MariaDB's statement statistics and slow query log in an option file of its own.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::readers::rows::{Named, text_ref};
use crate::readers::units;
use crate::source::grants::Configured;

/// `log_output` also redirects the general log, and nothing rotates a log table. So the slow query log is turned on only
/// if both logs are off, and few statements would enter it.
pub(super) const FACTS: &str = "SELECT @@hostname AS host, @@performance_schema AS has_schema, \
    (SELECT COUNT(*) FROM performance_schema.setup_consumers WHERE ENABLED = 'YES' \
        AND NAME IN ('events_statements_current', 'events_statements_history')) = 2 AS has_consumers, \
    NOT (@@GLOBAL.slow_query_log OR @@GLOBAL.general_log OR @@GLOBAL.log_queries_not_using_indexes) \
        AND @@GLOBAL.long_query_time >= 1 AS may_log_slow";

/// The directories that the server's packages include, on Debian and on Red Hat.
const DIRECTORIES: [&str; 2] = ["/etc/mysql/mariadb.conf.d", "/etc/my.cnf.d"];

const HEADER: &str = "# Written by `unum database add --configure`.\n[mysqld]\n";

/// Adds the options that the server lacks according to [`FACTS`].
pub(super) fn configure(facts: &Named, is_local: bool) -> Result<Configured, String> {
    let is = |fact: &str| text_ref(facts, fact) == Some("1");
    let options = [
        (!is("has_schema"), "performance_schema = ON"),
        (!is("has_consumers"), "performance_schema_consumer_events_statements_current = ON"),
        (!is("has_consumers"), "performance_schema_consumer_events_statements_history = ON"),
        (is("may_log_slow"), "slow_query_log = ON"),
        (is("may_log_slow"), "log_output = TABLE"),
    ];
    let options: Vec<&str> = options.into_iter().filter(|(is_needed, _)| *is_needed).map(|(_, line)| line).collect();
    if options.is_empty() {
        return Ok(Configured::default());
    }
    let failed = |why: &str| format!("{why}; add these lines under [mysqld], and restart it:\n{}", options.join("\n"));
    let is_here = is_local && sysinfo::System::host_name().is_ok_and(|own| text_ref(facts, "host") == Some(&own));
    let unit = units::of_mysql().filter(|unit| is_here && unit == "mariadb.service");
    let directory = DIRECTORIES.into_iter().map(Path::new).find(|directory| directory.is_dir());
    let (Some(unit), Some(directory)) = (unit, directory) else {
        return Err(failed("the server is not this host's only one, run by mariadb.service"));
    };
    let path = directory.join("90-unum.cnf");
    let added = add_lines(&path, &options);
    let added =
        added.map_err(|error| failed(&format!("cannot configure the server in {}: {error}", path.display())))?;
    let changes = added.iter().map(|line| format!("Changed {}: added {line}", path.display())).collect();
    Ok(Configured { changes, restart: Some(units::restart_advice(Some(&unit))) })
}

/// Appends the lines that the file lacks, and returns them.
fn add_lines<'a>(path: &Path, lines: &[&'a str]) -> io::Result<Vec<&'a str>> {
    let before = match unum_proto::text::read_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => HEADER.to_owned(),
        read => read?,
    };
    let added: Vec<&str> = lines.iter().copied().filter(|line| !before.lines().any(|old| old == *line)).collect();
    if !added.is_empty() {
        let new = path.with_extension("new");
        let mut file = fs::File::create(&new)?;
        writeln!(file, "{}\n{}", before.trim_end(), added.join("\n"))?;
        // The server's user must be able to read it, whatever the umask.
        file.set_permissions(fs::Permissions::from_mode(0o644))?;
        file.sync_all()?;
        fs::rename(&new, path)?;
    }
    Ok(added)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_option_is_added_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("90-unum.cnf");
        assert_eq!(add_lines(&path, &["a = ON"]).unwrap(), ["a = ON"]);
        assert_eq!(add_lines(&path, &["a = ON", "b = ON"]).unwrap(), ["b = ON"]);
        assert!(add_lines(&path, &["b = ON"]).unwrap().is_empty());
        assert_eq!(fs::read_to_string(&path).unwrap(), format!("{HEADER}a = ON\nb = ON\n"));
    }
}
