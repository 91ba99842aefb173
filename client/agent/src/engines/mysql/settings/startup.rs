//! The checks of read-only MySQL variables that precede the write to the option file.

use unum_proto::model::config::parse_boolean;

use crate::engines::mysql::flavor::Flavor;
use crate::engines::mysql::session::Server;
use crate::readers::rows::{Named, text};
use crate::source::Updated;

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

/// Checks a value for a read-only variable. `variable` is its current row, and `refusal` the error of `SET GLOBAL`.
pub(super) fn prepare(server: &Server, key: &str, value: &str, variable: &Named, refusal: &str) -> Updated {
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
    let canonical = match server.flavor {
        _ if value == current => Ok(current),
        _ if current.parse::<i128>().is_ok() && value.parse::<i128>().is_err() => {
            Err(format!("the current value is {current}; use an integer"))
        }
        Flavor::Mariadb => by_metadata(value, variable),
        Flavor::Mysql => Ok(value.to_owned()),
        Flavor::Tidb => {
            let mut updated = Updated::only_in_file(refusal, value.to_owned());
            updated.warn_unvalidated("TiDB checks it only at startup");
            return updated;
        }
    };
    match canonical {
        Ok(canonical) => Updated::only_in_file(refusal, canonical),
        Err(why) => Updated::rejected(format!("invalid value for {key}: {why}")),
    }
}

/// Checks a value against MariaDB's `information_schema.SYSTEM_VARIABLES`, and spells it as the server will.
fn by_metadata(value: &str, variable: &Named) -> Result<String, String> {
    let integer = |column| text(variable, column)?.parse::<i128>().ok();
    let choices = text(variable, "choices").unwrap_or_default();
    let choices: Vec<&str> = choices.split(',').collect();
    match (text(variable, "type").as_deref(), integer("least").zip(integer("most"))) {
        (Some("BOOLEAN" | "ENUM"), _) => {
            let by_index = value.parse::<usize>().ok().and_then(|index| choices.get(index));
            let choice = choices.iter().find(|choice| choice.eq_ignore_ascii_case(value)).or(by_index);
            choice.map(|choice| (*choice).to_owned()).ok_or_else(|| format!("use one of {}", choices.join(", ")))
        }
        (_, Some((least, most))) => {
            let step = integer("step").unwrap_or(1).max(1);
            match value.parse::<i128>() {
                Ok(number) if (least..=most).contains(&number) && number % step == 0 => Ok(number.to_string()),
                _ if step > 1 => Err(format!("use a multiple of {step} from {least} to {most}")),
                _ => Err(format!("use an integer from {least} to {most}")),
            }
        }
        _ => Ok(value.to_owned()),
    }
}
