//! Adds `pg_stat_statements` to the libraries that the server loads at its next start.

use super::files::{Access, Files};
use super::values::{elements, shown_list};
use crate::engines::postgres::PROGRAMS;
use crate::engines::postgres::quoting::literal;
use crate::engines::postgres::session::Session;
use crate::readers::rows::text_ref;
use crate::readers::units;
use crate::source::SourceError;
use crate::source::grants::Configured;

const LIBRARY: &str = "pg_stat_statements";

const FACTS: &str = "SELECT EXISTS (SELECT FROM pg_settings WHERE name = 'pg_stat_statements.max') AS is_loaded, \
    EXISTS (SELECT FROM pg_available_extensions WHERE name = 'pg_stat_statements') AS is_available, \
    source = 'command line' AS is_fixed FROM pg_settings WHERE name = 'shared_preload_libraries'";

pub(in crate::engines::postgres) async fn preload_statistics(
    session: &Session,
    is_local: bool,
) -> Result<Configured, SourceError> {
    let facts = session.rows(FACTS).await?.concat();
    let is = |fact: &str| text_ref(&facts, fact) == Some("t");
    if is("is_loaded") {
        return Ok(Configured::default());
    }
    let obstacles = [
        (session.server.is_managed, "add it to shared_preload_libraries in the provider's settings"),
        // A missing library would prevent the server from starting.
        (!is("is_available"), "install PostgreSQL's contrib package, and repeat the command"),
        (is("is_fixed"), "add it to shared_preload_libraries on the server's command line"),
    ];
    if let Some((_, remedy)) = obstacles.into_iter().find(|(applies, _)| *applies) {
        return Err(format!("cannot preload {LIBRARY}; {remedy}").into());
    }
    // The files may list libraries that wait for a restart.
    let Some(files) = Files::read(session, &Access::read(session).await?).await? else {
        return Err(format!(
            "cannot preload {LIBRARY}, because the server cannot read all of its configuration files; correct the \
             errors in pg_file_settings, and repeat the command"
        )
        .into());
    };
    let mut libraries = elements(files.get("shared_preload_libraries").map_or("", |entry| &entry.value));
    let mut changes = Vec::new();
    if !libraries.iter().any(|path| path.trim_end_matches(".so").rsplit('/').next() == Some(LIBRARY)) {
        let before = shown_list(&libraries);
        libraries.push(LIBRARY.to_owned());
        let values: Vec<String> = libraries.iter().map(|name| literal(name)).collect();
        session.alter_system(&format!("SET shared_preload_libraries = {}", values.join(", "))).await?;
        let after = shown_list(&libraries);
        changes.push(format!("Changed shared_preload_libraries from '{before}' to '{after}' with ALTER SYSTEM."));
    }
    // A cluster manager's service, such as Patroni's, is not the way to restart its server.
    let unit = units::of_process(session.server.pid, &PROGRAMS).filter(|unit| is_local && unit.starts_with("postgres"));
    Ok(Configured { changes, restart: Some(units::restart_advice(unit.as_deref())) })
}
