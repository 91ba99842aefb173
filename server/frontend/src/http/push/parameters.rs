//! The query string of `/v1/push`. Its parameters are the flags of `unum push`, with underscores for hyphens.

use std::time::Duration;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use unum_parsers::args::{AppendArgs, InputArgs};
use unum_proto::model::limits::{LABELS_MAX, TTL_MS_MAX};
use unum_proto::model::{DescriptionEdit, Invalid, NodeDescription, NodeKey, TableName};
use unum_service::ingest::upload::KEYS_LABEL;

#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub(super) struct Parameters {
    #[arg(long)]
    node_type: String,
    #[arg(long)]
    id: String,
    #[arg(long)]
    pub table: TableName,
    #[arg(long)]
    ip: Option<String>,
    #[arg(long)]
    version: Option<String>,
    #[arg(long)]
    label: Vec<String>,
    #[arg(long, value_parser = humantime::parse_duration)]
    ttl: Option<Duration>,
    #[arg(long)]
    pub take_over: bool,
    #[arg(long)]
    pub since_revision: Option<u64>,
    #[command(flatten)]
    pub input: InputArgs,
    #[command(flatten)]
    pub append: AppendArgs,
}

impl Parameters {
    pub(super) fn of(query: &str) -> Result<Self, Invalid> {
        if percent_encoding::percent_decode_str(query).decode_utf8().is_err() {
            return Err(Invalid::new("the query string is not valid UTF-8", "percent-encode it as UTF-8"));
        }
        let (command, mut flags) = (Self::command(), Vec::new());
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
            let flag = name.replace('_', "-");
            let Some(known) = command.get_arguments().find(|known| known.get_long() == Some(&flag)) else {
                let remedy = format!("send the rows as the body, and as parameters use {}", names().join(", "));
                return Err(Invalid::new(format!("unknown parameter {name:?}"), remedy));
            };
            match (known.get_action().takes_values(), value.as_ref()) {
                (true, _) => flags.push(format!("--{flag}={value}")),
                (false, "" | "true" | "1") => flags.push(format!("--{flag}")),
                (false, "false" | "0") => {}
                (false, _) => return Err(Invalid::new(format!("invalid {name} {value:?}"), "use true or false")),
            }
        }
        Self::try_parse_from(flags).map_err(|error| {
            let message = error.to_string();
            let cause = message.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
            let cause = cause.split_whitespace().collect::<Vec<_>>().join(" ");
            if error.kind() != ErrorKind::MissingRequiredArgument {
                return Invalid::new(cause, "correct this parameter");
            }
            let remedy = "send only rows in the body, and pass flags as parameters, as in /v1/push?node_type=app&id=web_1&table=backlog";
            Invalid::new(cause, remedy)
        })
    }

    /// The node's default description, and what the parameters set. `address` is its default IP address.
    pub(super) fn node(&self, address: String) -> Result<(NodeDescription, DescriptionEdit), Invalid> {
        let mut node = NodeDescription::new(NodeKey::parse(&self.node_type, &self.id)?);
        node.ip = self.ip.clone().unwrap_or(address);
        node.ttl_ms = TTL_MS_MAX;
        let ttl_ms = self.ttl.map(|ttl| ttl.as_millis().try_into().unwrap_or(u32::MAX));
        let mut edit = DescriptionEdit { ttl_ms, version: self.version.clone(), ..DescriptionEdit::default() };
        // One label is reserved for the idempotency keys.
        if self.label.len() >= LABELS_MAX {
            return Err(Invalid::new("too many labels", format!("pass fewer than {LABELS_MAX}")));
        }
        for label in &self.label {
            let Some((name, value)) = label.split_once('=').filter(|(name, _)| !["", KEYS_LABEL].contains(name)) else {
                let remedy = format!("use label=NAME=VALUE, with a name other than {KEYS_LABEL}");
                return Err(Invalid::new(format!("invalid label {label:?}"), remedy));
            };
            edit.labels.insert(name.to_owned(), value.to_owned());
        }
        Ok((node, edit))
    }
}

fn names() -> Vec<String> {
    Parameters::command().get_arguments().map(|known| known.get_id().to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openapi_lists_every_parameter() {
        let api: serde_json::Value = serde_json::from_str(include_str!("../openapi.json")).unwrap();
        let listed = api["paths"]["/v1/push"]["post"]["parameters"].as_array().unwrap().iter();
        let listed: Vec<_> = listed.filter(|one| one["in"] == "query").filter_map(|one| one["name"].as_str()).collect();
        assert_eq!(listed, names());
    }

    #[test]
    fn parameter_values_are_never_parsed_as_flags() {
        let parameters = Parameters::of("node_type=a&id=b&table=t&version=--append&take_over=false").unwrap();
        assert_eq!((parameters.version.as_deref(), parameters.take_over), (Some("--append"), false));
        assert_eq!(parameters.append.retention(), None);
    }
}
