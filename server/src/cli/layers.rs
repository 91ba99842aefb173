//! The sources of the flags of `unumd serve`. In order of precedence: the command line, `UNUMD_*` environment variables,
//! and the `[replica]` section of the configuration file.
//!
//! A source also overrides the flags that it conflicts with in the later ones. clap's own environment support would
//! report a conflict instead, so variables are appended to the command line.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;

use crate::config::File;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory, FromArgMatches};
use unum_host::usage;

use super::{AUTO, Cli};

const SERVE: &str = "serve";

/// Parses the arguments of this process. Prints the help or the error if there is nothing to run.
pub(in super::super) fn parse() -> Result<Cli, clap::Error> {
    let mut sources = Vec::new();
    parse_layers(&mut sources).map_err(usage::keep_corrections).inspect_err(|error| {
        // The output streams may be closed.
        let _ = error.print();
        if error.use_stderr() && !sources.is_empty() {
            let _ = writeln!(std::io::stderr(), "Flags were also read from {}.", sources.join(", "));
        }
    })
}

/// Parses the command line. Flags of `serve` fall back to the environment and then to the configuration file. Records
/// the environment variables and the file that it used in `sources`.
fn parse_layers(sources: &mut Vec<String>) -> Result<Cli, clap::Error> {
    let (mut command, mut words) = (Cli::command(), std::env::args_os().collect::<Vec<_>>());
    // Required flags may still come from the environment. The strict pass reports every other error again.
    let lenient = command.clone().ignore_errors(true).try_get_matches_from(&words).ok();
    let Some(named) = lenient.as_ref().and_then(|matches| matches.subcommand_matches(SERVE)) else {
        return Cli::from_arg_matches(&command.try_get_matches_from(words)?);
    };
    let value = |id: &str| named.get_raw(id).and_then(|mut raw| raw.next()).map(OsString::from).or_else(|| env(id));
    let config = value("config");
    // `serve` reads the file again and reports its errors.
    let file = config.as_ref().and_then(|path| File::read(Path::new(path)).ok()).unwrap_or_default().replica;
    let id = value("id").or_else(|| file.get("id")?.as_str().map(OsString::from));
    if id.is_none_or(|id| id != AUTO) {
        command = command.mut_subcommand(SERVE, |serve| serve.mut_args(exclude_join));
    }

    // Building adds the global flags to the subcommand.
    let mut built = command.clone();
    built.build();
    let serve = built.find_subcommand(SERVE).ok_or_else(|| clap::Error::new(ErrorKind::InvalidSubcommand))?;
    for flag in serve.get_arguments().filter(|flag| flag.get_id() != "help" && !is_overridden(serve, flag, named)) {
        let id = flag.get_id().as_str();
        let (Some(long), Some(value)) = (flag.get_long(), env(id)) else { continue };
        sources.push(variable(id));
        let mut word = OsString::from(format!("--{long}"));
        match (flag.get_action(), value.to_str()) {
            (ArgAction::SetTrue, Some("true")) => {}
            (ArgAction::SetTrue, Some("false")) => continue,
            (ArgAction::SetTrue, _) => {
                let why = format!("invalid value {value:?} for {}: use true or false", variable(id));
                return Err(command.error(ErrorKind::InvalidValue, why));
            }
            _ => word.extend([OsString::from("="), value]),
        }
        words.push(word);
    }

    if let Some(name) = unknown_variable(serve) {
        let remedy = "remove it, or name it after a flag of `unumd serve --help`, as in UNUMD_KEY_FILE";
        return Err(command.error(ErrorKind::UnknownArgument, format!("unknown variable {name}; {remedy}")));
    }
    let matches = command.clone().try_get_matches_from(&words)?;
    let named = matches.subcommand_matches(SERVE).unwrap_or(named);
    let enrolls = named.contains_id("token") || file.contains_key("token");
    let section = config.as_ref().filter(|_| !file.is_empty()).map(|path| format!("[replica] in {}", path.display()));
    for (key, value) in file {
        let is_it = |flag: &&Arg| flag.get_id() == key.as_str() && !flag.is_global_set();
        let Some(flag) = serve.get_arguments().find(is_it).filter(|_| key != "config" && key != "help") else {
            let remedy = "use a flag from `unumd serve --help` with _ for -, such as listen or data_dir";
            let why = format!("unknown key {key:?} in [replica] of the config file; {remedy}");
            return Err(command.error(ErrorKind::UnknownArgument, why));
        };
        // Check the environment too, because a boolean flag that its environment variable turned off does not appear on
        // the command line.
        if is_overridden(serve, flag, named) || env(&key).is_some() {
            if (key == "initial_cluster" || key == "join") && named.get_flag("single") {
                // Standard error may be closed.
                let _ = writeln!(
                    std::io::stderr(),
                    "warning: --single overrides {key} in the config file, so a new replica forms a cluster of its own; \
                     to use the file's cluster, omit --single and use a new data directory"
                );
            }
            continue;
        }
        let mut text = text_of(value);
        // Enrollment creates a missing --certs directory.
        if key == "key_file" || key == "authority" || (key == "certs" && !enrolls) {
            text = config.as_ref().and_then(|config| beside_config(Path::new(config), &text)).unwrap_or(text);
        }
        let text: &'static str = text.leak();
        command = command.mut_subcommand(SERVE, |serve| serve.mut_arg(&key, |flag| flag.default_value(text)));
    }
    sources.extend(section);
    Cli::from_arg_matches(&command.try_get_matches_from(words)?)
}

/// Resolves `path` against the directory of the `config` file, if it exists there and not in the working directory.
fn beside_config(config: &Path, path: &str) -> Option<String> {
    let beside = config.parent()?.join(path);
    let is_only_there = matches!(Path::new(path).try_exists(), Ok(false)) && beside.exists();
    beside.to_str().filter(|_| is_only_there).map(str::to_owned)
}

/// A misspelled variable could turn off encryption or authentication.
fn unknown_variable(serve: &Command) -> Option<String> {
    // Kubernetes sets many `UNUMD_*` variables if it has a Service named `unumd`.
    if env("service_host").is_some() {
        return None;
    }
    let is_known = |name: &str| serve.get_arguments().any(|flag| variable(flag.get_id().as_str()) == name);
    let mut names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    names.find(|name| name.starts_with(&variable("")) && !is_known(name))
}

/// A replica with a fixed ID either bootstraps or joins.
fn exclude_join(flag: Arg) -> Arg {
    if flag.get_id() == "initial_cluster" { flag.conflicts_with("join") } else { flag }
}

/// Returns the name of the environment variable for flag `id`. The prefix is `UNUMD_`, because `UNUM_` is used by the
/// client for a user's credentials, and by Kubernetes for a Service named `unum`.
fn variable(id: &str) -> String {
    format!("UNUMD_{}", id.to_uppercase())
}

fn env(id: &str) -> Option<OsString> {
    std::env::var_os(variable(id)).filter(|value| !value.is_empty())
}

/// Whether the command line has `flag`, or a flag that conflicts with it.
fn is_overridden(serve: &Command, flag: &Arg, named: &ArgMatches) -> bool {
    let excludes = |one: &Arg, other: &Arg| serve.get_arg_conflicts_with(one).contains(&other);
    let is_named = |other: &&Arg| {
        let id = other.get_id();
        named.ids().any(|present| present == id) && named.value_source(id.as_str()) == Some(ValueSource::CommandLine)
    };
    serve.get_arguments().filter(is_named).any(|other| other == flag || excludes(flag, other) || excludes(other, flag))
}

fn text_of(value: toml::Value) -> String {
    match value {
        toml::Value::String(text) => text,
        toml::Value::Array(values) => values.into_iter().map(text_of).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}
