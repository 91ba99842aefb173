//! Tips for unknown commands and flags, including those of other databases' clients.

use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use clap::{Arg, Command};
use unum_host::usage::{self, lists};

/// Commands, and other words for them.
const COMMANDS: &[(&str, &str)] = &[
    ("unum sql -e 'SQL'", "query exec execute shell repl cli connect select show get watch kill"),
    ("unumd serve --single --data-dir DIR", "serve server start run up"),
    ("unumd demo", "demo"),
    ("unumd restore", "restore"),
    ("unumd recover", "recover"),
    ("unumd test-alert", "test-alert"),
    ("unum --version", "version"),
    ("unum database add URL", "add monitor register source"),
    ("unum node list", "list ls inventory"),
    ("unum doctor", "check health ping"),
    ("unum report", "diagnose analyze awr top"),
    ("unum push --table TABLE --file FILE", "import load put insert"),
    ("unum history export", "export"),
    ("unum backup save FILE", "dump snapshot"),
    ("unum sql --user NAME", "login"),
    ("unum sql -e '\\h USER'", "user users role grant"),
    ("unum sql -e '\\h CONFIG'", "config set settings"),
    ("unum sql -e 'SELECT * FROM inspection.findings'", "alert alerts findings rules"),
];

/// Adds a tip to an error about a command, a flag or its value.
pub(crate) fn explain(mut error: Error, root: &Command) -> Error {
    let mut command = root;
    for word in std::env::args_os().skip(1) {
        let Some(subcommand) = command.find_subcommand(word) else { break };
        command = subcommand;
    }
    let flags: Vec<_> = command.get_arguments().filter(|flag| !flag.is_hide_set()).filter_map(Arg::get_long).collect();
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let tip = match error.kind() {
        ErrorKind::InvalidSubcommand => command_tip(command, &context(ContextKind::InvalidSubcommand).to_lowercase()),
        ErrorKind::DisplayHelp if flags.contains(&"endpoints") && has_host_flag() => {
            let tip = usage::equivalent("--host", &flags).unwrap_or_default();
            return Error::raw(ErrorKind::UnknownArgument, format!("-h prints the help and takes no host; {tip}\n"));
        }
        ErrorKind::UnknownArgument => {
            let typed = context(ContextKind::InvalidArg);
            match usage::equivalent(&typed, &flags) {
                Some(tip) => {
                    error.remove(ContextKind::SuggestedArg);
                    tip.to_owned()
                }
                None if command.has_subcommands() => format!("flags follow the command: {}", subcommands(command)),
                None if error.get(ContextKind::SuggestedArg).is_some() => return error,
                None => usage::unexpected(&typed, &usage::arguments(), &flags),
            }
        }
        _ => match usage::remedy(&error.to_string()) {
            Some(remedy) => remedy.to_owned(),
            None => return error,
        },
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

fn command_tip(command: &Command, typed: &str) -> String {
    let word = typed.split(' ').next().unwrap_or_default();
    let is_root = command.get_name() == "unum";
    match COMMANDS.iter().find(|(_, others)| lists(others, word)) {
        Some((own, _)) if is_root || own.ends_with(&format!("unumd {word}")) => format!("use `{own}`"),
        _ if lists("stop restart reload shutdown logs", word) => {
            "manage the process with its service manager, such as systemctl and journalctl".to_owned()
        }
        _ if lists("console ui web dashboard", word) => {
            "open a replica's --http-listen address in a browser (default: http://127.0.0.1:7401)".to_owned()
        }
        _ => format!("use one of {}", subcommands(command)),
    }
}

fn subcommands(command: &Command) -> String {
    command.get_subcommands().map(Command::get_name).collect::<Vec<_>>().join(", ")
}

/// Whether `-h` has a value, as it does in psql, mysql and redis-cli.
fn has_host_flag() -> bool {
    usage::arguments().windows(2).any(|pair| pair[0] == "-h" && !pair[1].starts_with('-'))
}
