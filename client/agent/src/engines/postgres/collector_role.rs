//! What the collectors' role can do without any grant.

use super::Postgres;
use super::quoting::{literal, quoted};
use super::session::{OpenError, Session};
use crate::readers::rows::{text, text_ref};

/// The number of functions that a note names for one database.
const FUNCTIONS_MAX: usize = 20;

/// Only a superuser can set this limit, so a query cannot lift it.
pub(super) fn confinement(user: &str) -> String {
    format!("ALTER ROLE {} SET temp_file_limit = '100MB';", quoted(user))
}

pub(super) async fn reach_of(source: &Postgres, session: &Session, user: &str) -> Result<Vec<String>, OpenError> {
    let role = literal(user);
    let is_limited = format!(
        "SELECT 1 FROM pg_roles, unnest(rolconfig) setting WHERE rolname = {role} AND setting LIKE 'temp_file_limit=%' \
         UNION ALL SELECT 1 FROM pg_settings WHERE name = 'temp_file_limit' AND setting <> '-1'"
    );
    let mut notes = Vec::new();
    if session.rows(&is_limited).await?.is_empty() {
        notes.push(format!(
            "A collector's temporary files can fill the disk. Run as a superuser: {}",
            confinement(user)
        ));
    }
    // `PUBLIC` may call a new function, and only a trigger can call a trigger function.
    let callable = format!(
        "SELECT oid::regprocedure::text AS name FROM pg_proc WHERE prosecdef \
         AND prorettype NOT IN ('trigger'::regtype, 'event_trigger'::regtype) \
         AND has_function_privilege({role}, oid, 'EXECUTE') AND has_schema_privilege({role}, pronamespace, 'USAGE') \
         AND has_database_privilege({role}, current_database(), 'CONNECT') ORDER BY 1"
    );
    for row in source.list_databases(session).await? {
        let database = text(&row, "datname").unwrap_or_default();
        if text_ref(&row, "may_connect") != Some("t") {
            continue;
        }
        let own = source.open(Some(&database)).await?;
        let functions = own.rows(&callable).await;
        own.close().await;
        let names: Vec<String> = functions?.iter().filter_map(|row| text(row, "name")).collect();
        if !names.is_empty() {
            let more = names.len().checked_sub(FUNCTIONS_MAX + 1).map(|others| format!(" and {} more", others + 1));
            notes.push(format!(
                "In the database {database:?}, collectors can call these SECURITY DEFINER functions, which run with their \
                 owners' privileges: {}{}. To prevent that, revoke EXECUTE on them from PUBLIC.",
                names[..names.len().min(FUNCTIONS_MAX)].join(", ").escape_debug(),
                more.unwrap_or_default()
            ));
        }
    }
    Ok(notes)
}
