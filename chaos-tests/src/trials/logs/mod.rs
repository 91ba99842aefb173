//! Provokes errors with planted values, and checks that they are counted exactly and stay readable without the values.
//!
//! Each script has setup statements, an empty line, and the failing statements, one per line. The first 30 fail with a
//! message of the server. The others raise the application's own text. The nth statement runs n times.

use anyhow::{Context, bail, ensure};
use unum_client::Client;

use super::session::Session;
use super::sources::start_agent_with;
use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{Cluster, until};
use crate::harness::databases::{Database, Kind};
use crate::harness::host::print_line;
use crate::harness::markers;

pub(super) const TRIAL: Trial = Trial {
    name: "logs",
    about: "exact counts and readable redaction of database errors",
    cases: &[case!(Manual 240 postgres_errors), case!(Manual 240 mysql_errors), case!(Manual 240 mariadb_errors)],
};

const PLANTED: [&str; 2] = ["zqplanted", "735194682"];

const SERVER_ERRORS: usize = 30;
const READABLE_MIN: usize = 27;

/// MariaDB reveals an error's code only in a session's history. That has ten statements, and a `CALL` takes two.
const STATEMENTS_PER_SESSION: usize = 5;

#[derive(Debug)]
struct Failure {
    code: String,
    count: u64,
    message: String,
}

async fn postgres_errors(_: u64) -> anyhow::Result<()> {
    check(Kind::Postgres, include_str!("postgres.sql"), &["--logging_collector=on", "--log_destination=csvlog"]).await
}

async fn mysql_errors(_: u64) -> anyhow::Result<()> {
    check(Kind::Mysql, include_str!("mysql.sql"), &["--log-error=error.log"]).await
}

async fn mariadb_errors(_: u64) -> anyhow::Result<()> {
    let options = [
        "--log-error=error.log",
        "--performance-schema-consumer-events-statements-current",
        "--performance-schema-consumer-events-statements-history",
    ];
    check(Kind::Mariadb, include_str!("mysql.sql"), &options).await
}

async fn check(kind: Kind, script: &str, options: &[&str]) -> anyhow::Result<()> {
    let (setup, statements) = script.split_once("\n\n").context("the script has no empty line")?;
    let Some(server) = Database::start_current(kind, options).await? else {
        return cannot_run(Some("run .ci/databases".to_owned()));
    };
    let mut admin = Session::of_admin(kind, server.port).await?;
    let url = if kind == Kind::Postgres {
        admin.rows("CREATE EXTENSION pg_stat_statements").await?;
        format!("postgres://postgres@127.0.0.1:{}/postgres", server.port)
    } else {
        format!("mysql://root@127.0.0.1:{}", server.port)
    };
    let cluster = Cluster::start(1).await?;
    let _agent = start_agent_with(&cluster, kind, &url, "interval = '1s'").await?;
    for statement in setup.lines() {
        admin.rows(statement).await.with_context(|| statement.to_owned())?;
    }

    let (client, mut published) = (cluster.client(1)?, Ok(Vec::new()));
    until_readable(&client, &mut admin).await?;
    let (received, _sessions) = provoke(kind, server.port, statements).await?;
    let is_exact = |published: &[Failure]| counts(published) == counts(&received);
    let counted = until("every error is counted", async || {
        published = read_errors(&client, kind).await;
        published.as_deref().is_ok_and(is_exact).then_some(())
    })
    .await;
    let published = published?;
    counted.with_context(|| format!("expected {:?}, found {:?}", counts(&received), counts(&published)))?;

    let mut readable = 0;
    for (original, redacted) in received.iter().zip(&published).take(SERVER_ERRORS) {
        if keeps_own_words(&original.message, &redacted.message) {
            readable += 1;
        } else {
            print_line(&format!("{kind:?}: {:?} became {:?}", original.message, redacted.message));
        }
    }
    let leaks = markers::find(&cluster, &PLANTED).await?;
    print_line(&format!(
        "{kind:?}: {} errors of {} kinds counted exactly; {readable} of {SERVER_ERRORS} server messages keep all their \
         words and names; {} leaks",
        received.iter().map(|failure| failure.count).sum::<u64>(),
        received.len(),
        leaks.len()
    ));
    ensure!(leaks.is_empty(), "planted values were published: {leaks:?}");
    ensure!(readable >= READABLE_MIN, "fewer than {READABLE_MIN} messages are readable");
    Ok(())
}

/// Waits until the agent has loaded the server's messages, which takes a debug build several seconds.
async fn until_readable(client: &Client, admin: &mut Session) -> anyhow::Result<()> {
    let mut number = 0;
    until("a message keeps a table's name", async || {
        number += 1;
        admin.rows(&format!("SELECT 1 FROM shop.probe_{number}")).await.err()?;
        let named = client.query("SELECT 1 FROM cluster_database_errors WHERE message LIKE '%probe%'").await.ok()?;
        named.rows().next().map(drop)
    })
    .await
}

/// Returns what the client received, and its sessions. MySQL and MariaDB keep the history only of open sessions.
async fn provoke(kind: Kind, port: u16, statements: &str) -> anyhow::Result<(Vec<Failure>, Vec<Session>)> {
    let (mut received, mut sessions, mut executions) = (Vec::new(), Vec::new(), 0_usize);
    for (count, statement) in (1..).zip(statements.lines()) {
        for execution in 1..=count {
            if executions == 0 || (kind != Kind::Postgres && executions.is_multiple_of(STATEMENTS_PER_SESSION)) {
                let mut session = Session::of_application(kind, port).await?;
                if kind != Kind::Postgres {
                    session.rows("USE shop").await?;
                }
                sessions.push(session);
            }
            executions += 1;
            let session = sessions.last_mut().context("no session")?;
            let Err(error) = session.rows(statement).await else { bail!("{statement} succeeded") };
            let (code, message) = code_and_message(&error).with_context(|| format!("{statement}: {error}"))?;
            if execution == count {
                received.push(Failure { code, count, message });
            }
        }
    }
    Ok((received, sessions))
}

fn code_and_message(error: &anyhow::Error) -> Option<(String, String)> {
    if let Some(mysql_async::Error::Server(error)) = error.downcast_ref::<mysql_async::Error>() {
        return Some((error.code.to_string(), error.message.clone()));
    }
    let error = error.downcast_ref::<tokio_postgres::Error>()?.as_db_error()?;
    Some((error.code().code().to_owned(), error.message().to_owned()))
}

/// The application's errors, by ascending count.
async fn read_errors(client: &Client, kind: Kind) -> anyhow::Result<Vec<Failure>> {
    // Several of the errors share a SQLSTATE, but each has its own error number.
    let key = if kind == Kind::Postgres { "code, digest" } else { "code" };
    let sql = format!(
        "SELECT COALESCE(code, '') AS error_code, CAST(SUM(error_count) AS UNSIGNED) AS n, \
         COALESCE(MAX(message), '') AS error_message FROM cluster_database_errors WHERE `user` = 'app' \
         GROUP BY {key} ORDER BY n"
    );
    let (result, mut failures) = (client.query(&sql).await?, Vec::new());
    for row in result.rows() {
        failures.push(Failure {
            code: row.get("error_code")?,
            count: row.get("n")?,
            message: row.get("error_message")?,
        });
    }
    Ok(failures)
}

fn counts(failures: &[Failure]) -> Vec<(&str, u64)> {
    failures.iter().map(|failure| (failure.code.as_str(), failure.count)).collect()
}

/// Whether `redacted` has, in order, all words of `original` before its first planted value and after its last.
fn keeps_own_words(original: &str, redacted: &str) -> bool {
    let first = PLANTED.iter().filter_map(|value| original.find(value)).min();
    let last = PLANTED.iter().filter_map(|value| Some(original.rfind(value)? + value.len())).max();
    let own = [&original[..first.unwrap_or(0)], &original[last.unwrap_or(0)..]];
    let mut kept = words(redacted);
    own.into_iter().flat_map(words).all(|word| kept.any(|other| other == word))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty())
}
