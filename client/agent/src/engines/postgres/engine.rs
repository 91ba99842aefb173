//! PostgreSQL in the table of engines.

use std::fs::Metadata;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;
use unum_host::Program;
use unum_proto::wire::Collector;
use url::Url;

use super::grants::PRELOAD_NOTE;
use super::quoting::connect_command;
use super::{Postgres, collector, log, message_files, remedies};
use crate::config::file::Format;
use crate::engines::address::{parameter, port};
use crate::engines::{Conventions, Database, Engine};
use crate::readers::collector::{Answer, Failure};
use crate::readers::context::Context;
use crate::readers::kill::Sessions;
use crate::readers::logs::Logging;
use crate::readers::redact::Dialect;
use crate::readers::system_user::SystemUser;
use crate::source::Account;
use crate::source::grants::{Accounts, Script};
use crate::source::{Kind, Reading, Source, SourceError, SourceSpec};

const SYSTEM_SOCKET_DIRECTORY: &str = "/run/postgresql";

static LOGGING: Logging = Logging {
    dialect: Dialect::Postgres,
    formats: &[&log::STDERR, &log::CSV, &log::JSON],
    packaged_messages: || message_files::find(None),
};

static CONVENTIONS: Conventions = Conventions {
    title: "PostgreSQL",
    schemes: &[("postgres", "postgres"), ("postgresql", "postgres")],
    port: 5432,
    database: Some("postgres"),
    password_parameter: "password",
    client: "psql",
    system_client: Some("sudo -u postgres psql"),
    administrator: "postgres",
    anonymous_user: None,
    accounts_have_hosts: false,
    replicates_grants: true,
    needs_grants_to_read: false,
    logs_plans: true,
    config_format: Format::PostgreSql,
    persists_settings: true,
    restart_note: Some(PRELOAD_NOTE),
    collector_caution: Some("pg_monitor would reveal other sessions' literals, and the password in primary_conninfo"),
};

#[derive(Debug)]
pub(in crate::engines) struct PostgresEngine;

#[async_trait]
impl Engine for PostgresEngine {
    fn kind(&self) -> Kind {
        Kind::Postgres
    }

    fn keys(&self) -> &'static [&'static str] {
        &[
            "url",
            "password",
            "tls",
            "config_file",
            "exclude_databases",
            "compatibility",
            "search_path",
            "cost_budget",
            "redact_logs",
            "collector",
        ]
    }

    fn open(&self, spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Postgres::new(spec, program, context)?))
    }

    fn logging(&self) -> &'static Logging {
        &LOGGING
    }

    fn database(&self) -> Option<&'static dyn Database> {
        Some(&Self)
    }

    fn accounts(&self, spec: &SourceSpec, program: &Program) -> Result<Box<dyn Accounts>, String> {
        Ok(Box::new(Postgres::new(spec, program, Context::new(spec, None, &LOGGING))?))
    }

    fn sessions(&self, spec: &SourceSpec, program: &Program) -> Result<Option<Box<dyn Sessions>>, String> {
        Ok(Some(Box::new(Postgres::new(spec, program, Context::new(spec, None, &LOGGING))?)))
    }

    async fn collect(
        &self,
        spec: &SourceSpec,
        account: &Account,
        definition: &Collector,
        stop: &CancellationToken,
    ) -> Result<Answer, Failure> {
        collector::run(spec, account, definition, stop).await
    }
}

impl Database for PostgresEngine {
    fn conventions(&self) -> &'static Conventions {
        &CONVENTIONS
    }

    fn socket(&self, url: &Url) -> Option<String> {
        let directory = parameter(url, &["host"]).filter(|host| host.starts_with('/') && !url.has_host())?;
        Some(format!("{directory}/.s.PGSQL.{}", port(self, url)))
    }

    fn system_sockets(&self, url: &Url) -> Vec<String> {
        vec![format!("postgres://{}?host={SYSTEM_SOCKET_DIRECTORY}&port={}", url.path(), port(self, url))]
    }

    fn system_administrator(&self, socket: &Metadata) -> SystemUser {
        SystemUser::owning(socket)
    }

    fn uses_system_user(&self, why: &SourceError) -> bool {
        remedies::uses_system_user(why)
    }

    fn allow_password(&self, why: &SourceError, user: &str) -> Option<String> {
        Some(remedies::allow_password(why, user))
    }

    fn socket_login_advice(&self) -> Option<&'static str> {
        Some("Or use TCP, or name the role after the agent's system user, as in &user=unum-agent.")
    }

    fn create_statement(&self, user: &str, _rejection: &str) -> String {
        format!("CREATE ROLE \"{user}\" LOGIN PASSWORD '…'")
    }

    fn script_lines(&self, script: &Script) -> Vec<String> {
        let (mut lines, mut current) = (Vec::new(), None);
        for statement in &script.statements {
            if let Some(database) = &statement.database
                && current.replace(database) != Some(database)
            {
                lines.push(connect_command(database));
            }
            lines.push(statement.text.clone());
        }
        lines
    }

    fn remedy(&self, why: &SourceError, _url: &str) -> Option<String> {
        remedies::remedy(why)
    }

    fn without_alt_names(&self) -> &'static str {
        ", or connect to its common name with ?sslmode=verify-full"
    }

    fn warning(&self, reading: &Reading) -> Option<String> {
        let config = reading.config.as_ref().filter(|_| reading.has_no_rows("statements_summary"))?;
        let (key, off, on) =
            [("pg_stat_statements.track", "none", "top"), ("compute_query_id", "off", "auto")].into_iter().find(
                |(key, off, _)| config.iter().any(|entry| entry.key == *key && entry.value.as_deref() == Some(*off)),
            )?;
        Some(format!("statements_summary is empty because {key} is {off}; set it to {on} on the server"))
    }
}
