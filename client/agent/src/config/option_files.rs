//! Finds the assignment of a variable that MySQL or MariaDB uses at startup. The last one that it reads wins: option
//! files in order, each included file at its directive, and then the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use unum_host::shared_file::look;

use super::file::{Format, mysql_name as plain, mysql_unescaped};

const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The maximum nesting depth of included option files. The server ignores deeper includes.
const DEPTH_MAX: usize = 10;
const FILES_MAX: usize = 1_000;

/// The files of a server that is started without `--defaults-file`.
const DEFAULT_FILES: [&str; 2] = ["/etc/my.cnf", "/etc/mysql/my.cnf"];

/// Pairs of names for one variable.
const ALIASES: [(&str, &str); 7] = [
    ("log_slow_query", "slow_query_log"),
    ("log_slow_query_file", "slow_query_log_file"),
    ("log_slow_query_time", "long_query_time"),
    ("log_slow_min_examined_row_limit", "min_examined_row_limit"),
    ("tmp_memory_table_size", "tmp_table_size"),
    ("table_cache", "table_open_cache"),
    ("expire_logs_days", "binlog_expire_logs_seconds"),
];

/// The properties of a running server that determine how it reads options.
#[derive(Debug, Clone, Default)]
pub(crate) struct Server {
    pub(crate) version: String,
    pub(crate) variables: BTreeSet<String>,
    /// The server's command-line arguments. Empty if the agent cannot see the process.
    pub(crate) arguments: Vec<String>,
}

/// The command-line arguments of the server whose PID is in `pid_file`, if the agent can see both the file and the
/// process. Blocks the calling thread.
fn arguments(pid_file: &Path) -> Option<Vec<String>> {
    let pid: u32 = text(pid_file).ok()?.trim().parse().ok()?;
    let line = text(format!("/proc/{pid}/cmdline").as_ref()).ok()?;
    let mut words = line.split_terminator('\0').map(str::to_owned);
    // A PID from a container can belong to another program on the host.
    words.next().filter(|program| program.contains("mysqld") || program.contains("mariadbd"))?;
    Some(words.collect())
}

fn text(path: &Path) -> Result<String, String> {
    look(path, FILE_BYTES_MAX).map(|contents| String::from_utf8_lossy(&contents.bytes).into_owned())
}

impl Server {
    /// The server that has these variables. Blocks.
    pub(crate) fn running_with(variables: &BTreeMap<String, String>) -> Self {
        let value = |name: &str| variables.get(name).cloned().unwrap_or_default();
        let arguments = arguments(&PathBuf::from(value("datadir")).join(value("pid_file"))).unwrap_or_default();
        Self { version: value("version"), variables: variables.keys().cloned().collect(), arguments }
    }

    fn argument(&self, prefix: &str) -> Option<&str> {
        self.arguments.iter().find_map(|argument| argument.strip_prefix(prefix))
    }

    fn files(&self) -> Vec<&str> {
        match (self.argument("--no-defaults"), self.argument("--defaults-file=")) {
            (Some(_), _) => Vec::new(),
            (None, Some(file)) => vec![file],
            (None, None) => DEFAULT_FILES.into_iter().chain(self.argument("--defaults-extra-file=")).collect(),
        }
    }

    fn reads_group(&self, group: &str) -> bool {
        let group = self.argument("--defaults-group-suffix=").and_then(|end| group.strip_suffix(end)).unwrap_or(group);
        let series = self.version.split('.').take(2).collect::<Vec<_>>().join(".");
        let group = group.to_ascii_lowercase();
        let is_mariadb = self.version.contains("MariaDB");
        match group.strip_suffix(&format!("-{series}")).unwrap_or(&group) {
            "mysqld" => true,
            "mariadb" | "mariadbd" => is_mariadb,
            _ => group == "server" || is_mariadb && matches!(group.as_str(), "client-server" | "galera"),
        }
    }

    /// Whether an option sets a variable under any of its spellings.
    fn sets(&self, option: &str, variable: &str) -> bool {
        let name = plain(option);
        let switches = ["skip_", "disable_", "enable_", "autoset_"];
        // MariaDB accepts an unambiguous prefix, such as `key_buffer`.
        let is_prefix = || {
            name.contains('_')
                && variable.starts_with(&name)
                && self.variables.iter().filter(|other| other.starts_with(&name)).count() == 1
        };
        name == variable
            || switches.iter().any(|switch| name.strip_prefix(switch) == Some(variable))
            || ALIASES.iter().any(|pair| *pair == (name.as_str(), variable) || *pair == (variable, name.as_str()))
            || is_prefix()
    }
}

/// Where an option is, relative to the source's `config_file`.
#[derive(Debug, Clone)]
enum Origin {
    /// In this group of `config_file`.
    Own(String),
    /// In another file that is read before `config_file` ends.
    Earlier,
    /// In the named location, which no line of `config_file` can override.
    Later(String),
}

/// How to persist a variable in `config_file`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Placement {
    /// Set this `group.option`.
    Key(String),
    /// Append the option to the file, to override an included file or another spelling of the option's name.
    End,
    /// Replace all of its lines, which add up.
    Lines,
    /// The variable cannot be persisted in `config_file`, for the given reason.
    Overridden(String),
}

/// One line of an option file, or one command-line argument.
#[derive(Debug)]
struct Assignment {
    /// `None` stands for an unreadable file, which may set anything.
    name: Option<String>,
    /// `None` for a bare flag.
    value: Option<String>,
    origin: Origin,
}

impl Assignment {
    fn new(line: &str, origin: Origin) -> Self {
        let name = line.split(['=', '#']).next().unwrap_or_default();
        let value = line[name.len()..].strip_prefix('=').map(str::trim).map(|value| match value.chars().next() {
            Some(quote @ ('"' | '\'')) => value[1..].rsplit_once(quote).map_or(value, |(quoted, _)| quoted),
            _ => value.split('#').next().unwrap_or_default().trim_end(),
        });
        Self { name: Some(name.trim().to_owned()), value: value.map(mysql_unescaped), origin }
    }

    fn of_argument(argument: &str) -> Option<Self> {
        let option = argument.strip_prefix("--")?;
        let (name, value) = option.split_once('=').map_or((option, None), |(name, value)| (name, Some(value)));
        let origin = Origin::Later("the server's command line".into());
        Some(Self { name: Some(name.to_owned()), value: value.map(str::to_owned), origin })
    }
}

/// A server's options in the order in which it reads them.
#[derive(Debug)]
pub(crate) struct OptionFiles {
    server: Server,
    config_file: PathBuf,
    options: Vec<Assignment>,
    files: usize,
    is_past_config_file: bool,
    /// Whether the server's command line excludes `config_file`.
    pub(crate) is_ignored: bool,
}

impl OptionFiles {
    /// Reads the files. Blocks.
    pub(crate) fn read(server: Server, config_file: &Path) -> Self {
        let mut found = Self::of_roots(server, config_file);
        if !found.is_past_config_file {
            // Default option files differ between server builds, so only `--no-defaults` or `--defaults-file` proves
            // that the server ignores `config_file`.
            found.is_ignored =
                ["--no-defaults", "--defaults-file=/"].iter().any(|flag| found.server.argument(flag).is_some());
            (found.options, found.files) = (Vec::new(), 0);
            found.read_file(config_file, 0);
        }
        if !found.is_ignored {
            found.add_arguments();
        }
        found
    }

    /// The name and value of each option of the next start, in order. `None` if a file cannot be read. Blocks.
    pub(crate) fn of_start(server: Server, config_file: Option<&Path>) -> Option<Vec<(String, Option<String>)>> {
        let mut files = config_file.map(|path| Self::read(server.clone(), path));
        // A server that ignores `config_file` may be restarted with it.
        let ignored = files.take_if(|files| files.is_ignored).map(|files| files.options);
        let files = files.unwrap_or_else(|| {
            let mut files = Self::of_roots(server, Path::new(""));
            files.options.extend(ignored.unwrap_or_default());
            files.add_arguments();
            files
        });
        files.options.into_iter().map(|option| Some((plain(&option.name?), option.value))).collect()
    }

    fn of_roots(server: Server, config_file: &Path) -> Self {
        let roots: Vec<PathBuf> = server.files().into_iter().map(Into::into).collect();
        let mut found = Self {
            server,
            config_file: config_file.canonicalize().unwrap_or_else(|_| config_file.into()),
            options: Vec::new(),
            files: 0,
            is_past_config_file: false,
            is_ignored: false,
        };
        roots.iter().for_each(|root| found.read_file(root, 0));
        found
    }

    fn add_arguments(&mut self) {
        self.options.extend(self.server.arguments.iter().filter_map(|argument| Assignment::of_argument(argument)));
    }

    pub(crate) fn reads_group(&self, group: &str) -> bool {
        self.server.reads_group(group)
    }

    /// The assignments of a variable under its own name.
    fn all(&self, variable: &str) -> impl Iterator<Item = &Assignment> {
        self.options.iter().filter(move |option| option.name.as_deref().is_some_and(|name| plain(name) == variable))
    }

    /// The assignment of a variable that wins.
    fn last(&self, variable: &str) -> Option<&Assignment> {
        self.options.iter().rfind(|Assignment { name, origin, .. }| match name {
            Some(name) => self.server.sets(name, variable),
            None => !matches!(origin, Origin::Later(_)),
        })
    }

    pub(crate) fn placement(&self, variable: &str) -> Placement {
        if Format::MySql.adds_up(variable) {
            return match self.all(variable).all(|option| matches!(option.origin, Origin::Own(_))) {
                true => Placement::Lines,
                false => Placement::Overridden(format!("{variable} is also set outside config_file; move it there")),
            };
        }
        match self.last(variable) {
            None => Placement::Key(format!("mysqld.{variable}")),
            // A bare flag is overridden instead of edited, so that a rollback can bring it back.
            Some(Assignment { name: Some(name), value: Some(_), origin: Origin::Own(group) })
                if plain(name) == variable =>
            {
                Placement::Key(format!("{group}.{name}"))
            }
            Some(Assignment { name: Some(name), origin: Origin::Later(place), .. }) => {
                Placement::Overridden(format!("{place} overrides config_file; remove {name} there"))
            }
            Some(_) => Placement::End,
        }
    }

    /// The values at the next start, for the variables whose last assignment has their own name and a value.
    pub(crate) fn values(&self) -> BTreeMap<String, String> {
        let names: BTreeSet<String> =
            self.options.iter().filter_map(|option| option.name.as_deref().map(plain)).collect();
        let values = names.into_iter().filter(|_| !self.is_ignored).filter_map(|variable| {
            if Format::MySql.adds_up(&variable) {
                let names: Vec<&str> = self.all(&variable).filter_map(|option| option.value.as_deref()).collect();
                return Some((variable.clone(), names.join(",")));
            }
            let last =
                self.last(&variable).filter(|last| last.name.as_deref().map(plain).as_ref() == Some(&variable))?;
            Some((variable, last.value.clone()?))
        });
        values.collect()
    }

    /// A warning if the agent cannot read a file that the server reads after `config_file`.
    pub(crate) fn possible_override(&self) -> Option<String> {
        self.options.iter().find_map(|option| match option {
            Assignment { name: None, origin: Origin::Later(place), .. } => Some(format!(
                "{place} may override config_file, but the agent cannot read it; check it for this setting"
            )),
            _ => None,
        })
    }

    fn origin_of_other(&self, path: &Path) -> Origin {
        if self.is_past_config_file { Origin::Later(path.display().to_string()) } else { Origin::Earlier }
    }

    fn add_unreadable(&mut self, path: &Path) {
        if path.try_exists().unwrap_or(true) {
            self.options.push(Assignment { name: None, value: None, origin: self.origin_of_other(path) });
        }
    }

    fn read_file(&mut self, path: &Path, depth: usize) {
        self.files += 1;
        let Some(Ok(text)) = (self.files <= FILES_MAX).then(|| text(path)) else { return self.add_unreadable(path) };
        let is_own = path.canonicalize().is_ok_and(|path| path == self.config_file);
        self.is_past_config_file &= !is_own;
        let mut group = None;
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', ';'])) {
            if let Some(directive) = line.strip_prefix('!') {
                match directive.trim_start().split_once(char::is_whitespace).filter(|_| depth < DEPTH_MAX) {
                    Some(("include", file)) => self.read_file(file.trim().as_ref(), depth + 1),
                    Some(("includedir", directory)) => self.read_directory(directory.trim().as_ref(), depth + 1),
                    _ => {}
                }
            } else if let Some(header) = line.strip_prefix('[') {
                group = header.split(']').next().map(str::trim_end).filter(|group| self.server.reads_group(group));
            } else if let Some(group) = group {
                let origin = if is_own { Origin::Own(group.to_owned()) } else { self.origin_of_other(path) };
                self.options.push(Assignment::new(line, origin));
            }
        }
        self.is_past_config_file |= is_own;
    }

    fn read_directory(&mut self, directory: &Path, depth: usize) {
        let listed: std::io::Result<BTreeSet<PathBuf>> =
            directory.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let Ok(files) = listed else { return self.add_unreadable(directory) };
        for file in files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "cnf")) {
            self.read_file(file, depth);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_later_file_is_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        let [root, own] = ["my.cnf", "50.cnf"].map(|name| dir.path().join(name));
        std::fs::write(&own, "[server]\nport = 1").unwrap();
        std::fs::write(&root, format!("!include {}\n!include {}", own.display(), dir.path().display())).unwrap();
        let arguments = vec![format!("--defaults-file={}", root.display())];
        let files = OptionFiles::read(Server { arguments, ..Server::default() }, &own);
        assert_eq!(files.placement("port"), Placement::Key("server.port".into()));
        assert!(files.possible_override().unwrap().contains("may override"));
    }

    #[test]
    fn last_plain_assignment_is_the_value_and_a_bare_flag_is_not_edited() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("my.cnf");
        let text = "[mysqld]\nmax-connections = 1\nmax_connections = 2 # a\ninit_connect = 'a # b'\nlocal_infile = 1\n\
                    skip-local-infile\nlog_bin\nport = 3\n";
        std::fs::write(&path, text).unwrap();
        let arguments = vec![format!("--defaults-file={}", path.display()), "--port=4".into()];
        let files = OptionFiles::read(Server { arguments, ..Server::default() }, &path);
        let values: Vec<_> = files.values().into_iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(values[1..], ["init_connect=a # b", "max_connections=2", "port=4"]);
        assert_eq!(files.placement("log_bin"), Placement::End);
    }

    /// The precedence itself is tested against a restarted server, in `source_values::mysql_restrictions`.
    #[test]
    fn include_cycle_terminates_and_a_setting_is_placed_after_an_unreadable_include() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("my.cnf");
        let placement = |text: String| {
            std::fs::write(&path, text).unwrap();
            let arguments = vec![format!("--defaults-file={}", path.display())];
            OptionFiles::read(Server { arguments, ..Server::default() }, &path).placement("port")
        };
        let cycle = format!("!include {}\n", path.display()).repeat(5);
        assert_eq!(placement(format!("{cycle}[server]\nport = 1")), Placement::Key("server.port".into()));
        assert_eq!(placement(format!("[server]\nport = 1\n!include {}", dir.path().display())), Placement::End);
    }
}
