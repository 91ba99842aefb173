//! Creates the monitoring account, and finds the privileges that it lacks.

use async_trait::async_trait;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error};

use super::connection::connect;
use super::flavor::Flavor;
use super::gaps::{Parts, grant, hidden_databases};
use super::option_file;
use super::provider::Provider;
use super::sequences::sequences;
use super::session::{Server, Session, identifier, is_forbidden, is_refusal, literal, one, rows};
use crate::source::grants::{Accounts, Configured, Script, Statement};
use crate::source::{Capability, SourceError, SourceSpec};

/// Starts a MariaDB statement that contains semicolons.
pub(super) const COMPOUND: &str = "BEGIN NOT ATOMIC";

/// MySQL needs this to remove the persisted value of a TLS variable.
const RESET_ALL: &str = "PERSIST_RO_VARIABLES_ADMIN";

/// MariaDB rejects a hashed password with this code if it has to validate passwords.
const ER_OPTION_PREVENTS_STATEMENT: u16 = 1290;

/// The privilege for reading table metadata. It reveals sizes and indexes but no rows, and covers databases that are
/// created later.
const METADATA: &str = "REFERENCES ON *.*";

/// The host from which the server sees this client connect.
const CLIENT_HOST: &str = "SELECT SUBSTRING_INDEX(USER(), '@', -1)";

/// The host from which the server sees a client of 127.0.0.1 connect.
const LOOPBACK_HOST: &str = "SELECT IF(@@skip_name_resolve, '127.0.0.1', 'localhost')";

const APPLICATION_DATABASES: &str = "SELECT SCHEMA_NAME FROM information_schema.SCHEMATA \
    WHERE SCHEMA_NAME NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1";

pub(super) struct MysqlAccounts {
    pub spec: SourceSpec,
}

fn replica_status(server: &Server) -> &'static str {
    match server.flavor {
        Flavor::Mariadb => "SHOW ALL SLAVES STATUS",
        _ if (server.number, server.patch) < (800, 22) => "SHOW SLAVE STATUS",
        _ => "SHOW REPLICA STATUS",
    }
}

/// Each privilege, with a statement that is denied without it.
fn probes(server: &Server) -> Vec<(String, String)> {
    let global = |privilege: &str, probe: &str| (format!("{privilege} ON *.*"), probe.to_owned());
    let select = |scope: &str, table: &str| (format!("SELECT ON {scope}"), format!("SELECT 1 FROM {table} LIMIT 0"));
    let mut probes = match server.flavor {
        Flavor::Tidb => {
            let tables = ["mysql.tidb_mdl_view", "mysql.tidb_mdl_info", "mysql.tidb_ddl_job"];
            return tables.map(|table| select(table, table)).into();
        }
        Flavor::Mysql => vec![global("REPLICATION CLIENT", replica_status(server))],
        Flavor::Mariadb => {
            vec![global("SLAVE MONITOR", replica_status(server)), global("BINLOG MONITOR", "SHOW BINLOG STATUS")]
        }
    };
    probes.push(select("performance_schema.*", "performance_schema.setup_consumers"));
    probes.push(select("mysql.slow_log", "mysql.slow_log"));
    probes
}

/// The grant for all sequences, used when the account cannot list MariaDB's sequences yet.
fn grant_all_sequences(server: &Server) -> String {
    format!(
        "{COMPOUND} FOR s IN (SELECT REPLACE(TABLE_SCHEMA, '`', '``') AS db, REPLACE(TABLE_NAME, '`', '``') AS name \
         FROM information_schema.TABLES WHERE TABLE_TYPE = 'SEQUENCE') \
         DO EXECUTE IMMEDIATE CONCAT('GRANT SELECT ON `', s.db, '`.`', s.name, '` TO ', {}); END FOR; END",
        literal(&server.user)
    )
}

/// The privileges that the lines of `SHOW GRANTS` list for `scope`, such as `*.*`.
pub(super) fn granted<'a>(grants: &'a [String], scope: &str) -> Vec<&'a str> {
    let separator = format!(" ON {scope} TO ");
    let lists = grants.iter().filter_map(|grant| grant.strip_prefix("GRANT ")?.split_once(separator.as_str()));
    lists.flat_map(|(list, _)| list.split(',')).map(str::trim).collect()
}

pub(super) fn has_any(granted: &[&str], names: &[&str]) -> bool {
    granted.iter().any(|name| *name == "ALL PRIVILEGES" || names.contains(name))
}

/// The privileges for `KILL` and `SET CONFIG` that are not among the `global` ones.
fn administrative(server: &Server, global: &[&str], capabilities: &[Capability]) -> Vec<String> {
    let (kill, config) = match server.flavor {
        Flavor::Mariadb => ("CONNECTION ADMIN", "SUPER"),
        _ => ("CONNECTION_ADMIN", "SYSTEM_VARIABLES_ADMIN"),
    };
    // From MariaDB 11.0, SUPER includes no other privilege.
    let superior = if server.flavor == Flavor::Mariadb && server.number >= 1100 { kill } else { "SUPER" };
    let lacks_kill = capabilities.contains(&Capability::Kill) && !has_any(global, &[kill, superior]);
    let lacks_config =
        capabilities.contains(&Capability::Config) && server.provider.is_none() && !has_any(global, &[config, "SUPER"]);
    let lacks_reset = capabilities.contains(&Capability::Config)
        && server.flavor == Flavor::Mysql
        && server.provider.is_none()
        && !has_any(global, &[RESET_ALL]);
    let all = [(kill, lacks_kill), (config, lacks_config), (RESET_ALL, lacks_reset)];
    all.into_iter().filter(|(_, is_missing)| *is_missing).map(|(privilege, _)| format!("{privilege} ON *.*")).collect()
}

/// Whether the account may remove every kind of entry from `mysqld-auto.cnf`.
pub(super) async fn may_reset_all(conn: &mut Conn) -> Result<bool, Error> {
    let grants: Vec<String> = conn.query("SHOW GRANTS").await?;
    Ok(has_any(&granted(&grants, "*.*"), &[RESET_ALL]))
}

/// The privileges that `EXPLAIN` lacks in the application's databases. A global grant would expose password hashes.
async fn for_plans(conn: &mut Conn, grants: &[String], spec: &SourceSpec) -> Result<Vec<String>, Error> {
    let databases: Vec<String> = conn.query(APPLICATION_DATABASES).await?;
    // With this MySQL setting, a grant's database name is not a pattern.
    let literal_names = "SHOW GLOBAL VARIABLES WHERE Variable_name = 'partial_revokes' AND Value = 'ON'";
    let has_patterns = rows(conn, literal_names).await?.is_empty();
    let mut privileges = Vec::new();
    for name in databases.iter().filter(|name| !spec.excludes(name)) {
        let pattern = name.replace('\\', "\\\\").replace('_', "\\_").replace('%', "\\%");
        let [plain, escaped] = [name, &pattern].map(|name| format!("{}.*", identifier(name)));
        let held = ["*.*", plain.as_str(), escaped.as_str()].map(|scope| granted(grants, scope)).concat();
        if !has_any(&held, &["SELECT"]) || !has_any(&held, &["SHOW VIEW"]) {
            privileges.push(format!("SELECT, SHOW VIEW ON {}", if has_patterns { escaped } else { plain }));
        }
    }
    Ok(privileges)
}

async fn is_denied(conn: &mut Conn, sql: &str) -> Result<bool, Error> {
    match conn.query_drop(sql).await {
        Err(error) if is_refusal(&error) => Ok(is_forbidden(&error)),
        result => result.map(|()| false),
    }
}

impl MysqlAccounts {
    async fn open(&self) -> Result<Session, SourceError> {
        Session::open(connect(&self.spec).await?, self.spec.timeout / 2).await
    }

    /// An account that is changed on a replica can stop replication, or leave an errant transaction.
    async fn open_primary(&self) -> Result<Session, SourceError> {
        let mut session = self.open().await?;
        if session.server.flavor != Flavor::Tidb
            && !rows(&mut session.conn, replica_status(&session.server)).await?.is_empty()
        {
            return Err("this server is a replica; create the account on its primary, and omit --admin".into());
        }
        Ok(session)
    }

    /// Creates an account for the host that `host_query` selects.
    async fn create_at(&self, host_query: &str, user: &str, password: &str) -> Result<(), SourceError> {
        let mut session = self.open_primary().await?;
        let host = one(&mut session.conn, host_query).await?.ok_or("the server reports no client host")?;
        let created = create_user(&mut session, &format!("{}@{}", identifier(user), identifier(&host)), password).await;
        finish(session, created).await
    }

    /// What `SET CONFIG` needs besides privileges.
    fn config_note(&self, server: &Server) -> Option<String> {
        let managed =
            |provider: &Provider| format!("SET CONFIG is unsupported here; {}", provider.how_to_set("values"));
        let is_temporary = server.flavor == Flavor::Mariadb && self.spec.config_file.is_none();
        server.provider.as_ref().map(managed).or_else(|| {
            is_temporary
                .then(|| "to keep the changes of SET CONFIG across a restart, set the source's config_file".into())
        })
    }

    async fn missing_grants(&self, session: &mut Session, capabilities: &[Capability]) -> Result<Vec<String>, Error> {
        let Session { conn, server, .. } = session;
        let grants: Vec<String> = conn.query("SHOW GRANTS").await?;
        let global = granted(&grants, "*.*");
        let mut privileges = Vec::from_iter((!server.sees_all).then(|| "PROCESS ON *.*".to_owned()));
        for (privilege, probe) in probes(server) {
            privileges.extend(is_denied(conn, &probe).await?.then_some(privilege));
        }
        if server.flavor != Flavor::Tidb && !has_any(&global, &["SELECT", "REFERENCES"]) {
            let mut hidden = Vec::new();
            let is_excluded = |name: &str| self.spec.excludes(name);
            hidden_databases(&mut Parts { conn, server, table: "table_sizes", missing: &mut hidden }, is_excluded)
                .await?;
            privileges.extend((!server.sees_all || !hidden.is_empty()).then(|| METADATA.to_owned()));
        }
        privileges.extend(administrative(server, &global, capabilities));
        // TiDB records the plans of the statements that it runs.
        if capabilities.contains(&Capability::Plans) && server.flavor != Flavor::Tidb {
            privileges.extend(for_plans(conn, &grants, &self.spec).await?);
        }
        let mut statements: Vec<_> = privileges.iter().map(|privilege| grant(privilege, server)).collect();
        if server.flavor == Flavor::Mariadb {
            let mut denied = Vec::new();
            sequences(&mut Parts { conn, server, table: "sequence_usage", missing: &mut denied }, self.spec.rows_max())
                .await?;
            match privileges.iter().any(|privilege| privilege == METADATA) {
                true => statements.push(grant_all_sequences(server)),
                false => statements.extend(denied.into_iter().filter(|gap| gap.needs_grant()).map(|gap| gap.remedy)),
            }
        }
        Ok(statements)
    }
}

/// Disconnects gracefully, so that the server logs no aborted connection.
async fn finish<T>(session: Session, result: Result<T, Error>) -> Result<T, SourceError> {
    let closed = session.conn.disconnect().await;
    result.and_then(|value| closed.map(|()| value)).map_err(SourceError::from)
}

async fn create_user(session: &mut Session, account: &str, password: &str) -> Result<(), Error> {
    let (conn, password) = (&mut session.conn, literal(password));
    // Unlike MySQL, MariaDB copies a plain password to its general and binary logs.
    if session.server.flavor == Flavor::Mariadb {
        if is_denied(conn, "SET SESSION sql_log_off = ON").await? {
            tracing::warn!("the new password appears in the server's general log, if that is enabled");
        }
        let hash: Option<String> = conn.query_first(format!("SELECT PASSWORD({password})")).await?;
        if let Some(hash) = hash {
            match conn.query_drop(format!("CREATE USER {account} IDENTIFIED BY PASSWORD {}", literal(&hash))).await {
                Err(Error::Server(error)) if error.code == ER_OPTION_PREVENTS_STATEMENT => {
                    tracing::warn!("the server requires a plain password, which appears in its binary log");
                }
                result => return result,
            }
        }
    }
    conn.query_drop(format!("CREATE USER {account} IDENTIFIED BY {password}")).await
}

#[async_trait]
impl Accounts for MysqlAccounts {
    async fn log_in(&self) -> Result<(), SourceError> {
        finish(self.open().await?, Ok(())).await
    }

    async fn missing(&self, capabilities: &[Capability]) -> Result<Script, SourceError> {
        let mut session = self.open().await?;
        let notes = Vec::from_iter(
            capabilities.contains(&Capability::Config).then(|| self.config_note(&session.server)).flatten(),
        );
        let grants = self.missing_grants(&mut session, capabilities).await;
        let statements = grants.map(|all| all.into_iter().map(Statement::from).collect());
        Ok(Script { statements: finish(session, statements).await?, notes })
    }

    /// Whether an account named `user` exists for any host. The host is ignored because a new account could shadow the
    /// existing one.
    async fn exists(&self, user: &str) -> Result<bool, SourceError> {
        let mut session = self.open().await?;
        let found = rows(&mut session.conn, &format!("SELECT 1 FROM mysql.user WHERE User = {}", literal(user))).await;
        Ok(!finish(session, found).await?.is_empty())
    }

    async fn create(&self, user: &str, password: &str) -> Result<(), SourceError> {
        self.create_at(CLIENT_HOST, user, password).await
    }

    async fn create_for_loopback(&self, user: &str, password: &str) -> Result<(), SourceError> {
        self.create_at(LOOPBACK_HOST, user, password).await
    }

    async fn listens_on_loopback(&self, port: u16) -> Result<bool, SourceError> {
        let sql = format!(
            "SELECT 1 FROM DUAL WHERE @@port = {port} AND NOT @@skip_networking \
             AND COALESCE(@@bind_address, '*') REGEXP '(^|,)([*]|::|0.0.0.0|localhost|127.0.0.1)?(,|$)'"
        );
        let mut session = self.open().await?;
        let found = rows(&mut session.conn, &sql).await;
        Ok(!finish(session, found).await?.is_empty())
    }

    /// MySQL and TiDB collect statement statistics by default.
    async fn configure(&self, _user: &str) -> Result<Configured, SourceError> {
        let mut session = self.open().await?;
        if session.server.flavor != Flavor::Mariadb {
            return finish(session, Ok(Configured::default())).await;
        }
        let facts = rows(&mut session.conn, option_file::FACTS).await;
        let facts = finish(session, facts).await?.concat();
        Ok(option_file::configure(&facts, self.spec.has_local_url())?)
    }

    async fn execute(&self, statement: &Statement) -> Result<(), SourceError> {
        let mut session = self.open_primary().await?;
        let result = session.conn.query_drop(statement.text.as_str()).await;
        finish(session, result).await
    }
}
