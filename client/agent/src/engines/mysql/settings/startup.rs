//! Validation of read-only MySQL variables before they are written to the option file.

use std::time::Duration;

use unum_proto::model::config::parse_boolean;
use unum_proto::model::secrets::is_secret;

use crate::config::command::Commands;
use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::Server;
use crate::readers::rows::{Named, text};
use crate::source::Updated;

/// A shell script that checks one option with `mysqld --validate-config`. It runs `mysqld` from the agent's `PATH`,
/// because a path that the server reports must not be executed.
const VALIDATE: &str = r#"mysqld --version | grep -qF "Ver $UNUM_VERSION" || exit 127
mysqld --no-defaults --validate-config --log-error-verbosity=2 "$UNUM_OPTION" 2>&1"#;
const VALIDATE_TIMEOUT: Duration = Duration::from_secs(10);
const OUTPUT_BYTES_MAX: usize = 16 * 1024;

/// A value that only an option without validation accepts.
const PROBE: &str = "unum_invalid_value";

/// Dynamic MariaDB variables that are startup options, although their `COMMAND_LINE_ARGUMENT` is NULL.
const MARIADB_OPTIONS: [&str; 11] = [
    "autocommit",
    "character_set_filesystem",
    "character_set_server",
    "collation_server",
    "default_storage_engine",
    "default_tmp_storage_engine",
    "enforce_storage_engine",
    "gtid_pos_auto_engines",
    "lc_messages",
    "lc_time_names",
    "slave_parallel_mode",
];

/// Whether the option file accepts a dynamic variable under its own name. `time_zone`, for example, is an error there.
pub(super) fn is_option(flavor: Flavor, key: &str, variable: &Named) -> bool {
    match flavor {
        Flavor::Mariadb => {
            text(variable, "argument").is_some() || MARIADB_OPTIONS.contains(&key) || key.starts_with("replicate_")
        }
        // The file gets only the few variables that `SET PERSIST` refuses.
        _ => !matches!(key, "gtid_purged" | "keyring_operations"),
    }
}

enum Verdict {
    /// A valid value, spelled as the server will display it, except for case.
    Valid(String),
    Invalid(String),
    Unknown(&'static str),
}

/// Checks a value for a read-only variable. `variable` is its current row, and `refusal` the error of `SET GLOBAL`.
pub(super) async fn prepare(server: &Server, key: &str, value: &str, variable: &Named, refusal: &str) -> Updated {
    let current = text(variable, "value").unwrap_or_default();
    let value = match parse_boolean(value) {
        Some(on) if matches!(current.as_str(), "ON" | "OFF") => {
            if on {
                "ON"
            } else {
                "OFF"
            }
        }
        _ => value,
    };
    let verdict = match server.flavor {
        _ if value == current => Verdict::Valid(current),
        _ if current.parse::<i128>().is_ok() && value.parse::<i128>().is_err() => {
            Verdict::Invalid(format!("the current value is {current}; use an integer"))
        }
        Flavor::Mariadb => by_metadata(value, variable),
        Flavor::Mysql => by_mysqld(&server.version, key, value, &current).await,
        Flavor::Tidb => Verdict::Unknown("TiDB checks it only at startup"),
    };
    match verdict {
        Verdict::Valid(canonical) => Updated::only_in_file(refusal, canonical),
        Verdict::Invalid(why) => Updated::rejected(format!("invalid value for {key}: {why}")),
        Verdict::Unknown(why) => Updated::only_in_file(refusal, value.to_owned()).not_validated(why),
    }
}

/// Uses MariaDB's `information_schema.SYSTEM_VARIABLES`.
fn by_metadata(value: &str, variable: &Named) -> Verdict {
    let integer = |column| text(variable, column)?.parse::<i128>().ok();
    let choices = text(variable, "choices").unwrap_or_default();
    let choices: Vec<&str> = choices.split(',').collect();
    let canonical = match (text(variable, "type").as_deref(), integer("least").zip(integer("most"))) {
        (Some("BOOLEAN" | "ENUM"), _) => {
            let by_index = value.parse::<usize>().ok().and_then(|index| choices.get(index));
            match choices.iter().find(|choice| choice.eq_ignore_ascii_case(value)).or(by_index) {
                Some(choice) => (*choice).to_owned(),
                None => return Verdict::Invalid(format!("use one of {}", choices.join(", "))),
            }
        }
        (_, Some((least, most))) => {
            let step = integer("step").unwrap_or(1).max(1);
            match value.parse::<i128>() {
                Ok(number) if (least..=most).contains(&number) && number % step == 0 => number.to_string(),
                _ if step > 1 => return Verdict::Invalid(format!("use a multiple of {step} from {least} to {most}")),
                _ => return Verdict::Invalid(format!("use an integer from {least} to {most}")),
            }
        }
        _ => return Verdict::Unknown("MariaDB checks it only at startup"),
    };
    match text(variable, "argument") {
        Some(_) => Verdict::Valid(canonical),
        None => Verdict::Unknown("MariaDB does not list the variable as a startup option"),
    }
}

/// Uses `mysqld --validate-config`.
async fn by_mysqld(version: &str, key: &str, value: &str, current: &str) -> Verdict {
    let unchecked = Verdict::Unknown("mysqld --validate-config cannot check this option");
    // Skip secrets, because other users can see command lines, and paths, which `mysqld` does not validate.
    if is_secret(key) || !value.chars().all(|c| c.is_ascii_alphanumeric() || "_-,".contains(c)) {
        return unchecked;
    }
    let version = version.split('-').next().unwrap_or_default();
    let check = |value| validate(version, key, value);
    match (check(current).await, check(value).await, check(PROBE).await) {
        (Some(Ok(())), Some(Err(why)), _) => Verdict::Invalid(why),
        (Some(Ok(())), Some(Ok(())), Some(Err(_))) => Verdict::Valid(value.to_owned()),
        // The option belongs to a plugin, is no option at all, or accepts any text.
        (Some(_), Some(_), Some(_)) => unchecked,
        _ => Verdict::Unknown("no working mysqld of the server's version is in the agent's PATH"),
    }
}

/// Checks an option with `mysqld --validate-config`, treating its warnings as errors. `None` if it cannot be run.
async fn validate(version: &str, key: &str, value: &str) -> Option<Result<(), String>> {
    let option = format!("--{key}={value}");
    let variables = [("UNUM_VERSION", version), ("UNUM_OPTION", option.as_str())];
    let ended = Commands::default().run(VALIDATE, &variables, Vec::new(), OUTPUT_BYTES_MAX, VALIDATE_TIMEOUT).await;
    let ended = ended.inspect_err(|error| tracing::warn!(error, "cannot run mysqld --validate-config")).ok()?;
    let output = String::from_utf8_lossy(&ended.output);
    // Out-of-range numbers and invalid booleans only cause warnings.
    let is_complaint =
        |line: &&str| ["[ERROR]", "adjusted to", "not recognized"].iter().any(|part| line.contains(part));
    match (ended.status.code()?, output.lines().find(is_complaint)) {
        (0 | 1, Some(line)) => Some(Err(line.rsplit("] ").next().unwrap_or(line).to_owned())),
        (0, None) => Some(Ok(())),
        _ => None,
    }
}
