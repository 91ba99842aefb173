//! The latest deadlock, from `SHOW ENGINE INNODB STATUS`. That is read only when the deadlock counter changes.

use std::net::IpAddr;

use chrono::NaiveDateTime;
use mysql_async::Error;

use super::gaps::Parts;
use super::session::{rows, system_utc_offset_s};
use super::status::Status;
use crate::readers::context::Context;
use crate::readers::evidence::{Event, EventKind};
use crate::readers::rows::text_ref;

const HEADING: &str = "LATEST DETECTED DEADLOCK\n------------------------\n";
const ENDING: &str = "*** WE ROLL BACK TRANSACTION (";

#[derive(Debug, Default)]
pub(super) struct Deadlocks {
    count: Option<u64>,
}

impl Deadlocks {
    pub(super) async fn read(
        &mut self,
        parts: &mut Parts<'_>,
        status: &mut Status,
        context: &Context,
    ) -> Result<(), Error> {
        let count =
            status.current(parts).await?.get("Innodb_deadlocks").and_then(|count| count.parse().ok()).unwrap_or(0);
        if count > 0 && Some(count) != self.count {
            // An Aurora reader returns no row.
            let report = rows(parts.conn, "SHOW ENGINE INNODB STATUS").await?.concat();
            let offset_s = system_utc_offset_s(parts.conn).await?;
            let event = text_ref(&report, "status").and_then(|report| parse(report, offset_s));
            // Without a readable report, the deadlock's time is known only if the counter grew between two polls, so
            // emit no event on the first poll.
            let unreadable = deadlock("a deadlock occurred; InnoDB's report of it is not readable".into());
            event.or(self.count.map(|_| unreadable)).into_iter().for_each(|event| context.event(event));
        }
        self.count = Some(count);
        Ok(())
    }
}

fn deadlock(message: String) -> Event {
    Event { kind: EventKind::Deadlock, message, ..Event::default() }
}

struct Transaction<'a> {
    session_id: u64,
    user: Option<&'a str>,
    statement: &'a str,
    /// The table on which the transaction is waiting for a lock.
    table: Option<String>,
}

/// Parses the latest deadlock from InnoDB's status report. InnoDB prints statements without escaping, so a literal can
/// contain the report's own headings and be mistaken for a statement. A report with a repeated or misplaced heading is
/// therefore rejected.
pub(in crate::engines) fn parse(report: &str, utc_offset_s: i32) -> Option<Event> {
    let (section, victim) = split_unique(split_unique(report, HEADING)?.1, ENDING)?;
    let (time, _) = NaiveDateTime::parse_and_remainder(section, "%Y-%m-%d %H:%M:%S").ok()?;
    let transactions: Vec<_> = section.split(") TRANSACTION:\n").skip(1).map(transaction).collect::<Option<_>>()?;
    let is_numbered =
        (1..=transactions.len()).all(|number| section.contains(&format!("*** ({number}) TRANSACTION:\n")));
    let at = victim.split(')').next()?.parse::<usize>().ok()?.checked_sub(1).filter(|_| is_numbered)?;
    let (victim, other) = (transactions.get(at)?, &transactions[(at + 1) % transactions.len()]);
    let statement = |of: &Transaction<'_>| Some(of.statement.to_owned()).filter(|sql| !sql.is_empty());
    Some(Event {
        time_us: (time.and_utc().timestamp() - i64::from(utc_offset_s)) * 1_000_000,
        object: victim.table.clone(),
        user: victim.user.map(str::to_owned),
        session_id: Some(victim.session_id),
        statement: statement(victim),
        other_session_id: Some(other.session_id),
        other_statement: statement(other),
        ..deadlock(format!("{} transactions deadlocked, and InnoDB rolled one back", transactions.len()))
    })
}

fn split_unique<'a>(text: &'a str, separator: &str) -> Option<(&'a str, &'a str)> {
    text.split_once(separator).filter(|(_, after)| !after.contains(separator))
}

fn transaction(text: &str) -> Option<Transaction<'_>> {
    let (text, lock) = split_unique(text, "WAITING FOR THIS LOCK TO BE GRANTED:\n")?;
    let session = text.split_once("\n*** ")?.0.split_once(" thread id ")?.1;
    let (session, statement) = session.split_once('\n').unwrap_or((session, ""));
    // The query ID is followed by the host name, the address or both, and then by the user and the state.
    let words: Vec<&str> = session.split_once("query id ")?.1.split(' ').skip(1).collect();
    let host = words.iter().take(2).rposition(|word| *word == "localhost" || word.parse::<IpAddr>().is_ok());
    let table = lock.lines().next()?.split_once("table `").and_then(|(_, name)| name.split_once("` "));
    Some(Transaction {
        session_id: session.split(',').next()?.parse().ok()?,
        user: host.and_then(|at| words.get(at + 1)).copied(),
        statement: statement.trim(),
        table: table.map(|(name, _)| name.replace('`', "")),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;
    use crate::readers::redact::{Dialect, without_literals};

    /// Recorded from real servers. In both, the client that ran the DELETE got the error.
    const REPORTS: [&str; 2] = [include_str!("mariadb-10.11.txt"), include_str!("mysql-8.4.txt")];

    #[test]
    fn recorded_reports_name_the_victim_and_the_other_statement() {
        for (report, session_id, time_s) in [(REPORTS[0], 8, 1_798_372_635), (REPORTS[1], 12, 1_798_372_639)] {
            let event = parse(report, 3600).unwrap();
            assert_eq!((event.session_id, event.time_us / 1_000_000), (Some(session_id), time_s));
            assert_eq!(
                [event.user, event.object, event.statement, event.other_statement].map(Option::unwrap),
                ["root", "app.t", "delete from app.t where id=1", "update app.t\nset v='sec2' where id=2"]
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(75), failure_persistence: None, ..Default::default() })]

        #[test]
        fn report_text_inside_a_literal_is_not_published(report in select(&REPORTS[..]), from: Index, length: Index) {
            let stored = report.replace("app", "marker").replace("root", "marker").replace('\'', "");
            let stored = &stored[from.index(stored.len())..];
            let report = report.replacen("sec2", &stored[..length.index(stored.len())], 1);
            if let Some(event) = parse(&report, 0) {
                let statements = [event.statement, event.other_statement];
                let statements = statements.map(|sql| without_literals(&sql.unwrap_or_default(), Dialect::MySql));
                let published = format!("{statements:?} {:?} {:?}", event.user, event.object);
                prop_assert!(!published.contains("marker") && !published.contains("sec"), "{}", published);
            }
        }
    }
}
