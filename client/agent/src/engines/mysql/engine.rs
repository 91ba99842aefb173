//! MySQL, MariaDB and TiDB in the table of engines.

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;
use unum_host::Program;
use unum_proto::wire::Collector;
use url::Url;

use super::grants::{COMPOUND, MysqlAccounts};
use super::{Mysql, collector, error_log, message_files, remedies};
use crate::config::file::Format;
use crate::engines::address::parameter;
use crate::engines::{Conventions, Database, Engine, unified_log};
use crate::readers::collector::{Answer, Failure};
use crate::readers::context::Context;
use crate::readers::kill::Sessions;
use crate::readers::logs::Logging;
use crate::readers::redact::Dialect;
use crate::source::Account;
use crate::source::grants::{Accounts, Script};
use crate::source::{Kind, Source, SourceError, SourceSpec};

const SYSTEM_SOCKETS: [&str; 2] = ["/run/mysqld/mysqld.sock", "/var/lib/mysql/mysql.sock"];

static LOGGING: Logging = Logging {
    dialect: Dialect::MySql,
    formats: &[&unified_log::FORMAT, &error_log::FORMAT],
    packaged_messages: || message_files::find(None),
};

static CONVENTIONS: Conventions = Conventions {
    title: "MySQL",
    schemes: &[("mysql", "mysql"), ("mariadb", "mysql"), ("tidb", "mysql")],
    port: 3306,
    database: None,
    password_parameter: "password",
    client: "mysql",
    system_client: Some("sudo mysql"),
    administrator: "root",
    anonymous_user: None,
    accounts_have_hosts: true,
    // A grant on a replica can stop replication.
    replicates_grants: true,
    needs_grants_to_read: false,
    logs_plans: false,
    config_format: Format::MySql,
    persists_settings: false,
    restart_note: None,
    collector_caution: Some("PROCESS and performance_schema would reveal other sessions' literals"),
};

#[derive(Debug)]
pub(in crate::engines) struct MysqlEngine;

#[async_trait]
impl Engine for MysqlEngine {
    fn kind(&self) -> Kind {
        Kind::Mysql
    }

    fn keys(&self) -> &'static [&'static str] {
        &[
            "url",
            "password",
            "tls",
            "config_file",
            "slow_log",
            "exclude_databases",
            "compatibility",
            "cost_budget",
            "redact_logs",
            "collector",
            "scope",
        ]
    }

    fn open(&self, spec: &SourceSpec, program: &Program, context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Mysql::new(spec, program, context)?))
    }

    fn logging(&self) -> &'static Logging {
        &LOGGING
    }

    fn database(&self) -> Option<&'static dyn Database> {
        Some(&Self)
    }

    fn accounts(&self, spec: &SourceSpec, _program: &Program) -> Result<Box<dyn Accounts>, String> {
        Ok(Box::new(MysqlAccounts { spec: spec.clone() }))
    }

    fn sessions(&self, spec: &SourceSpec, program: &Program) -> Result<Option<Box<dyn Sessions>>, String> {
        Ok(Some(Box::new(Mysql::new(spec, program, Context::new(spec, None, &LOGGING))?)))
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

impl Database for MysqlEngine {
    fn conventions(&self) -> &'static Conventions {
        &CONVENTIONS
    }

    fn node_type(&self, version: &str) -> &'static str {
        match version {
            _ if version.contains("MariaDB") => "mariadb",
            _ if version.starts_with('v') => "tidb",
            _ => self.name(),
        }
    }

    fn socket_file(&self, url: &Url) -> Option<String> {
        parameter(url, &["socket"])
    }

    fn system_sockets(&self, _url: &Url) -> Vec<String> {
        SYSTEM_SOCKETS.map(|path| format!("mysql://localhost?socket={path}")).to_vec()
    }

    fn uses_system_user(&self, why: &SourceError) -> bool {
        remedies::uses_system_user(why)
    }

    fn create_statement(&self, user: &str, rejection: &str) -> String {
        let host = remedies::client_host(rejection).unwrap_or("AGENT_HOST");
        format!("CREATE USER '{user}'@'{host}' IDENTIFIED BY '…'")
    }

    fn script_lines(&self, script: &Script) -> Vec<String> {
        let lines = script.statements.iter().flat_map(|statement| match &statement.text {
            text if text.starts_with(COMPOUND) => {
                vec!["DELIMITER //".into(), format!("{text} //"), "DELIMITER ;".into()]
            }
            text => vec![text.clone()],
        });
        lines.collect()
    }

    fn remedy(&self, why: &SourceError, _url: &str) -> Option<String> {
        remedies::remedy(why).map(str::to_owned)
    }

    fn without_alt_names(&self) -> &'static str {
        ", or verify only its issuer with ?ssl-mode=VERIFY_CA"
    }
}
