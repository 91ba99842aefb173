//! Redis and Valkey in the table of engines.

use std::path::{Path, PathBuf};

use unum_host::Program;
use url::Url;

use super::{Redis, log};
use crate::config::file::Format;
use crate::engines::address::has_inline_password;
use crate::engines::remedies::{CA_AS_SERVER, PASSWORD_AS_USER, is_rejected_login, mentions};
use crate::engines::{Conventions, Database, Engine};
use crate::readers::context::Context;
use crate::readers::kill::Sessions;
use crate::readers::logs::Logging;
use crate::readers::redact::Dialect;
use crate::readers::redact::installation::program_in;
use crate::source::grants::Accounts;
use crate::source::{Kind, Source, SourceError, SourceSpec};

static LOGGING: Logging =
    Logging { dialect: Dialect::MySql, formats: &[&log::FORMAT], packaged_messages: || message_files(None) };

static CONVENTIONS: Conventions = Conventions {
    title: "Redis",
    schemes: &[
        ("redis", "redis"),
        ("valkey", "redis"),
        ("rediss", "rediss"),
        ("valkeys", "rediss"),
        ("redis+unix", "redis+unix"),
    ],
    port: 6379,
    database: None,
    password_parameter: "pass",
    client: "redis-cli",
    system_client: None,
    administrator: "default",
    anonymous_user: Some("default"),
    accounts_have_hosts: false,
    replicates_grants: false,
    needs_grants_to_read: true,
    logs_plans: false,
    config_format: Format::Redis,
    persists_settings: false,
    restart_note: None,
    collector_caution: None,
};

/// The server's program, or else that of a distribution's package.
pub(super) fn message_files(reported: Option<PathBuf>) -> Vec<PathBuf> {
    let packaged = || program_in(Path::new("/usr"), &["redis-server", "valkey-server"]);
    Vec::from_iter(reported.filter(|path| path.is_file()).or_else(packaged))
}

#[derive(Debug)]
pub(in crate::engines) struct RedisEngine;

impl Engine for RedisEngine {
    fn kind(&self) -> Kind {
        Kind::Redis
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "config_file", "cost_budget", "redact_logs"]
    }

    fn open(&self, spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Redis::new(spec, program, context)?))
    }

    fn logging(&self) -> &'static Logging {
        &LOGGING
    }

    fn database(&self) -> Option<&'static dyn Database> {
        Some(&Self)
    }

    fn accounts(&self, spec: &SourceSpec, program: &Program) -> Result<Box<dyn Accounts>, String> {
        Ok(Box::new(Redis::new(spec, program, Context::new(spec, None, &LOGGING))?))
    }

    fn sessions(&self, spec: &SourceSpec, program: &Program) -> Result<Option<Box<dyn Sessions>>, String> {
        Ok(Some(Box::new(Redis::new(spec, program, Context::new(spec, None, &LOGGING))?)))
    }
}

impl Database for RedisEngine {
    fn conventions(&self) -> &'static Conventions {
        &CONVENTIONS
    }

    fn socket_file(&self, url: &Url) -> Option<String> {
        (!url.has_host()).then(|| url.path().into())
    }

    fn create_statement(&self, user: &str, _rejection: &str) -> String {
        format!("ACL SETUSER {user} on >PASSWORD")
    }

    fn remedy(&self, why: &SourceError, url: &str) -> Option<String> {
        let has = |phrases: &[&str]| mentions(why, phrases);
        let remedy = match why {
            _ if has(&["constructing a tls client"]) => "start the URL with rediss://, and use the server's tls-port",
            _ if has(&["protected mode"]) => {
                "keep protected mode on, and run the agent on the server's host with the address 127.0.0.1"
            }
            _ if is_rejected_login(why) && Url::parse(url).is_ok_and(|url| url.username().is_empty()) => {
                "check the password; for an ACL user, put its name in the URL, as in redis://unum@HOST:6379"
            }
            _ if is_rejected_login(why) && !has_inline_password(url) => {
                let remedy = "check the user name and the password (in agent.toml: password = { file = \"PATH\" })";
                return Some(format!("{remedy}. {PASSWORD_AS_USER}"));
            }
            _ if has(&["causedasendentity"]) => CA_AS_SERVER,
            _ if has(&["reset by peer", "broken pipe", "unexpected end of file"]) => {
                "check the port: a TLS port needs rediss://, and a cluster bus port (usually the client port + 10000) \
                 serves no clients. Protected mode and maxclients also close connections"
            }
            _ => return None,
        };
        Some(remedy.to_owned())
    }
}
