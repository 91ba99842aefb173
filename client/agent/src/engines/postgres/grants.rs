//! Creates the monitoring role, and finds the privileges that it lacks.

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

use super::quoting::{literal, quoted};
use super::session::{OpenError, Session};
use super::settings::preload_statistics;
use super::{Postgres, collector_role};
use crate::readers::rows::{text, text_ref};
use crate::source::grants::{Accounts, Configured, Script, Statement, random_bytes};
use crate::source::{Capability, SourceError};

/// The note of a script for a PostgreSQL server that has `pg_stat_statements`, but does not load it.
pub(super) const PRELOAD_NOTE: &str =
    "for statement statistics, add pg_stat_statements to shared_preload_libraries, and restart the server";

/// PostgreSQL's default.
const SCRAM_ITERATIONS: u32 = 4096;

/// Selects whether the role may kill sessions and inherits privileges, and the state of `pg_stat_statements`.
/// It avoids `shared_preload_libraries`, so that any role can run it.
const FACTS: &str = "SELECT pg_has_role('pg_signal_backend', 'USAGE') AS may_kill, \
    (SELECT rolinherit FROM pg_roles WHERE rolname = current_user) \
        AND pg_has_role('pg_monitor', 'MEMBER') = pg_has_role('pg_monitor', 'USAGE') AS inherits, \
    EXISTS (SELECT FROM pg_settings WHERE name = 'pg_stat_statements.max') AS is_loaded, \
    EXISTS (SELECT FROM pg_available_extensions WHERE name = 'pg_stat_statements') AS is_available, \
    e.oid IS NOT NULL AS is_installed, n.oid::regnamespace::text AS schema, has_schema_privilege(n.oid, 'USAGE') AS may_use \
    FROM (SELECT) one LEFT JOIN pg_extension e ON e.extname = 'pg_stat_statements' \
    LEFT JOIN pg_namespace n ON n.oid = coalesce(e.extnamespace, to_regnamespace('public')::oid)";

const UNREADABLE_SCHEMAS: &str = "SELECT string_agg(DISTINCT relnamespace::regnamespace::text, ', ') AS schemas \
    FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid \
    WHERE relpersistence <> 't' AND NOT has_sequence_privilege(seqrelid, 'SELECT,USAGE')";

/// Selects which privileges for `SET CONFIG` the role lacks. It covers only settings that tune performance: others can
/// run a program on the server, or turn off authentication or durability. The server translates `category`, so the
/// settings are chosen by name.
const CONFIG_FACTS: &str = "SELECT has_function_privilege('pg_reload_conf()', 'EXECUTE') AS may_reload, \
    has_function_privilege('pg_show_all_file_settings()', 'EXECUTE') AS may_list_files, \
    has_table_privilege('pg_file_settings', 'SELECT') AS may_read_files, \
    (SELECT string_agg(name, ', ' ORDER BY name) FROM pg_settings \
        WHERE vartype <> 'string' AND context <> 'internal' AND name ~ '^[a-z_]+$' \
        AND (name ~ '^(autovacuum|vacuum_|enable_|bgwriter_|checkpoint_|max_parallel_|track_|log_min_duration_)' \
            OR name ~ '_(mem|cost|timeout|buffers|wal_size|io_concurrency|collapse_limit)$' \
            OR name IN ('default_statistics_target', 'effective_cache_size', 'hash_mem_multiplier', 'jit', \
                'log_autovacuum_min_duration', 'log_checkpoints', 'log_lock_waits', 'log_temp_files', \
                'max_connections', 'plan_cache_mode', 'temp_file_limit')) \
        AND NOT has_parameter_privilege(name, 'ALTER SYSTEM')) AS parameters";

/// Selects whether `auto_explain` logs plans. Only a role with `pg_monitor` sees the libraries.
const PLAN_FACTS: &str = "SELECT (SELECT setting FROM pg_settings WHERE name = 'session_preload_libraries') AS libraries, \
    (SELECT reset_val <> '-1' FROM pg_settings WHERE name = 'auto_explain.log_min_duration') AS is_logging";

/// The grant for all sequences, used when the role cannot list a database's schemas yet.
fn grant_all_sequences(user: &str) -> String {
    format!(
        "DO $unum$ DECLARE s pg_catalog.text; BEGIN SET LOCAL search_path = pg_catalog, pg_temp; \
         FOR s IN SELECT DISTINCT relnamespace::regnamespace FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' \
         LOOP EXECUTE format('GRANT SELECT ON ALL SEQUENCES IN SCHEMA %s TO %s', s, {}); END LOOP; END $unum$;",
        literal(user)
    )
}

fn statement(database: Option<&str>, text: String) -> Statement {
    Statement { database: database.map(str::to_owned), text, needs_consent: false }
}

/// Whether access to a schema is known to let the role call no function that runs with its owner's privileges.
async fn is_harmless(session: &Session, schema: &str) -> bool {
    let sql = format!(
        "SELECT 1 FROM pg_proc WHERE pronamespace = {}::regnamespace::oid AND prosecdef \
         AND has_function_privilege(oid, 'EXECUTE') LIMIT 1",
        literal(schema)
    );
    session.rows(&sql).await.is_ok_and(|rows| rows.is_empty())
}

/// Adds what `SET CONFIG` needs to `script`.
async fn add_config(session: &Session, script: &mut Script) -> Result<(), OpenError> {
    let (server, user) = (&session.server, &session.server.user);
    if server.is_managed {
        script.notes.push("SET CONFIG is unsupported here; use the service's parameter group or database flags".into());
    } else if server.number < 150_000 {
        script.notes.push(format!("before PostgreSQL 15, SET CONFIG works only if {user} is a superuser"));
    } else {
        let facts = session.rows(CONFIG_FACTS).await?.concat();
        let parameters = text(&facts, "parameters").map(|names| format!("ALTER SYSTEM ON PARAMETER {names}"));
        let objects = [
            ("may_reload", "EXECUTE ON FUNCTION pg_catalog.pg_reload_conf()"),
            ("may_list_files", "EXECUTE ON FUNCTION pg_catalog.pg_show_all_file_settings()"),
            ("may_read_files", "SELECT ON pg_catalog.pg_file_settings"),
        ];
        let lacking = objects.into_iter().filter(|(fact, _)| text_ref(&facts, fact) != Some("t"));
        for privilege in parameters.into_iter().chain(lacking.map(|(_, privilege)| privilege.to_owned())) {
            // Each database has its own privileges on functions and views.
            script.statements.push(statement(Some(&server.database), format!("GRANT {privilege} TO {user};")));
        }
    }
    Ok(())
}

/// The server settings that plans still need, if any.
async fn plan_settings(session: &Session) -> Result<Option<String>, OpenError> {
    let facts = session.rows(PLAN_FACTS).await?.concat();
    let load = match (text_ref(&facts, "is_logging"), text_ref(&facts, "libraries")) {
        (Some("t"), _) => return Ok(None),
        (Some(_), _) => String::new(),
        (None, None) => "# Add auto_explain to session_preload_libraries.\n".to_owned(),
        (None, Some("")) => "session_preload_libraries = 'auto_explain'\n".to_owned(),
        (None, Some(others)) => format!("session_preload_libraries = '{}, auto_explain'\n", others.replace('\'', "''")),
    };
    Ok(Some(format!(
        "plans need auto_explain; add these lines to the server's configuration, and reload it. They apply to new \
         sessions:\n{load}auto_explain.log_min_duration = '250ms'\nauto_explain.log_verbose = on"
    )))
}

impl Postgres {
    async fn grant_script(&self, session: &Session, capabilities: &[Capability]) -> Result<Script, OpenError> {
        let (server, user) = (&session.server, &session.server.user);
        let facts = session.rows(FACTS).await?.concat();
        let is = |fact| text_ref(&facts, fact) == Some("t");
        let (mut statements, mut notes) = (Vec::new(), Vec::new());
        let allow_kill = capabilities.contains(&Capability::Kill);
        let lacks = [("pg_monitor", !server.sees_all), ("pg_signal_backend", allow_kill && !is("may_kill"))];
        for (role, _) in lacks.into_iter().filter(|(_, is_missing)| *is_missing) {
            let option = if !is("inherits") && server.number >= 160_000 { " WITH INHERIT TRUE" } else { "" };
            statements.push(statement(None, format!("GRANT {role} TO {user}{option};")));
            // This stays out of the script, because it affects all of the account's roles.
            if !is("inherits") && option.is_empty() {
                notes.push(format!(
                    "NOINHERIT keeps {user} from using {role}; if the grant is not enough, use another account, or \
                     activate all of its roles with ALTER ROLE {user} INHERIT"
                ));
            }
        }
        if let Some(schema) = text_ref(&facts, "schema").filter(|_| is("is_available")) {
            if !is("is_installed") {
                let create = format!("CREATE EXTENSION pg_stat_statements SCHEMA {schema};");
                statements.push(statement(Some(&server.database), create));
            }
            if !is("may_use") {
                let grant = statement(Some(&server.database), format!("GRANT USAGE ON SCHEMA {schema} TO {user};"));
                statements.push(Statement { needs_consent: !is_harmless(session, schema).await, ..grant });
            }
        }
        if !is("is_loaded") {
            let install = if is("is_available") { "" } else { "; first install PostgreSQL's contrib package" };
            notes.push(format!("{PRELOAD_NOTE}{install}"));
        }
        for row in self.list_databases(session).await? {
            let name = text(&row, "datname").unwrap_or_default();
            // A line break would end `\connect`, and psql would run the rest of the name.
            if name.contains(char::is_control) {
                notes.push(format!("database {name:?} was not checked, because its name has control characters"));
            } else if text_ref(&row, "may_connect") == Some("t") {
                match self.unreadable_schemas(&name).await {
                    Ok(Some(schemas)) => {
                        let grant = format!("GRANT SELECT ON ALL SEQUENCES IN SCHEMA {schemas} TO {user};");
                        statements.push(statement(Some(&name), grant));
                    }
                    Ok(None) => {}
                    Err(error) => notes.push(format!("database {name:?} was not checked: {error}")),
                }
            } else {
                // Someone revoked the default, and a connection brings all that PUBLIC may do in the database.
                let connect = statement(None, format!("GRANT CONNECT ON DATABASE {} TO {user};", quoted(&name)));
                let grants = [connect, statement(Some(&name), grant_all_sequences(user))];
                statements.extend(grants.map(|grant| Statement { needs_consent: true, ..grant }));
            }
        }
        let mut script = Script { statements, notes };
        if capabilities.contains(&Capability::Config) {
            add_config(session, &mut script).await?;
        }
        if capabilities.contains(&Capability::Plans) {
            script.notes.extend(plan_settings(session).await?);
        }
        if server.is_standby && !script.statements.is_empty() {
            script.notes.push("this server is a standby; run the script on its primary".into());
        }
        Ok(script)
    }

    async fn unreadable_schemas(&self, database: &str) -> Result<Option<String>, OpenError> {
        let session = self.open(Some(database)).await?;
        let rows = session.rows(UNREADABLE_SCHEMAS).await;
        session.close().await;
        Ok(text(&rows?.concat(), "schemas"))
    }
}

#[async_trait]
impl Accounts for Postgres {
    async fn log_in(&self) -> Result<(), SourceError> {
        self.open(None).await?.close().await;
        Ok(())
    }

    async fn missing(&self, capabilities: &[Capability]) -> Result<Script, SourceError> {
        let session = self.open(None).await?;
        let script = self.grant_script(&session, capabilities).await;
        session.close().await;
        script.map_err(SourceError::from)
    }

    async fn exists(&self, user: &str) -> Result<bool, SourceError> {
        let session = self.open(None).await?;
        let rows = session.rows(&format!("SELECT 1 FROM pg_roles WHERE rolname = {}", literal(user))).await;
        session.close().await;
        Ok(!rows?.is_empty())
    }

    async fn create(&self, user: &str, password: &str) -> Result<(), SourceError> {
        // Other passwords need Unicode normalization before they are hashed.
        if !password.is_ascii() {
            return Err("the password of a new role must be ASCII; choose another, or create the role yourself".into());
        }
        let verifier = scram_verifier(password, &random_bytes::<16>()?);
        self.execute(&format!("CREATE ROLE {} LOGIN PASSWORD '{verifier}'", quoted(user)).into()).await
    }

    async fn confine(&self, user: &str) -> Result<(), SourceError> {
        self.execute(&collector_role::confinement(user).into()).await
    }

    async fn reach_of(&self, user: &str) -> Result<Vec<String>, SourceError> {
        let session = self.open(None).await?;
        let notes = collector_role::reach_of(self, &session, user).await;
        session.close().await;
        Ok(notes?)
    }

    async fn listens_on_loopback(&self, port: u16) -> Result<bool, SourceError> {
        let sql = format!(
            "SELECT 1 WHERE current_setting('port') = '{port}' \
             AND current_setting('listen_addresses') ~ '(^|,) *([*]|0.0.0.0|localhost|127.0.0.1) *(,|$)'"
        );
        let session = self.open(None).await?;
        let rows = session.rows(&sql).await;
        session.close().await;
        Ok(!rows?.is_empty())
    }

    async fn configure(&self, _user: &str) -> Result<Configured, SourceError> {
        let session = self.open(None).await?;
        let configured = preload_statistics(&session, self.spec.has_local_url()).await;
        session.close().await;
        configured
    }

    async fn execute(&self, statement: &Statement) -> Result<(), SourceError> {
        let session = self.open(statement.database.as_deref()).await?;
        let result = match session.server.is_standby {
            true => Err("this server is a standby; add its primary with --admin, then the standby without it, \
                         using the same UNUM_DB_PASSWORD for both"
                .into()),
            false => session.execute(&statement.text).await.map_err(SourceError::from),
        };
        session.close().await;
        result
    }
}

/// The stored form of a password (RFC 5802). The server would log a plain one as part of the statement.
fn scram_verifier(password: &str, salt: &[u8]) -> String {
    let mut block = hmac(password.as_bytes(), &[salt, &1_u32.to_be_bytes()].concat());
    let mut salted = block;
    for _ in 1..SCRAM_ITERATIONS {
        block = hmac(password.as_bytes(), &block);
        salted.iter_mut().zip(block).for_each(|(sum, byte)| *sum ^= byte);
    }
    let stored_key = STANDARD.encode(Sha256::digest(hmac(&salted, b"Client Key")));
    let server_key = STANDARD.encode(hmac(&salted, b"Server Key"));
    format!("SCRAM-SHA-256${SCRAM_ITERATIONS}:{}${stored_key}:{server_key}", STANDARD.encode(salt))
}

fn hmac(key: &[u8], message: &[u8]) -> [u8; 32] {
    let mut padded = [0; 64];
    match padded.get_mut(..key.len()) {
        Some(start) => start.copy_from_slice(key),
        None => padded[..32].copy_from_slice(&Sha256::digest(key)),
    }
    let hash =
        |pad: u8, data: &[u8]| Sha256::new_with_prefix(padded.map(|byte| byte ^ pad)).chain_update(data).finalize();
    hash(0x5c, &hash(0x36, message)).into()
}

#[cfg(test)]
mod tests {
    /// The expected value is from Python's `hashlib.pbkdf2_hmac` and `hmac`.
    #[test]
    fn scram_verifier_is_correct_for_a_password_longer_than_a_hash_block() {
        let expected = "SCRAM-SHA-256$4096:c2FsdA==$RexSAIcFF78Y3YeXqcBvpiR/jpXb0ch7NXWT7NHygQg=:H4ZFwQzAhLYpmEavDrBal0akJCzKjp9fpuB+AYShF2A=";
        assert_eq!(super::scram_verifier(&"x".repeat(65), b"salt"), expected);
    }
}
