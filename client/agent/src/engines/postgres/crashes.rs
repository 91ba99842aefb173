//! Detects crash recovery between two polls, without the server's log.

use tokio_postgres::Error;

use super::activity::{self, WITHOUT_DATABASE};
use super::session::{Server, Session};
use crate::readers::evidence::{Event, EventKind};
use crate::readers::rows::number;

fn times(server: &Server) -> String {
    let processes = activity::sessions(server, WITHOUT_DATABASE);
    format!(
        "SELECT extract(epoch FROM now()) AS observed, extract(epoch FROM pg_postmaster_start_time()) AS postmaster, \
         (SELECT extract(epoch FROM min(backend_start)) FROM {processes} WHERE backend_type = 'checkpointer') AS checkpointer, \
         extract(epoch FROM pg_stat_get_bgwriter_stat_reset_time()) AS stats_reset"
    )
}

/// Times of the previous poll, in seconds by the server's clock.
#[derive(Debug, Default)]
pub(super) struct Crashes {
    observed: Option<f64>,
    postmaster: Option<f64>,
    checkpointer: Option<f64>,
}

impl Crashes {
    pub(super) async fn observe(&mut self, session: &Session) -> Result<Option<Event>, Error> {
        let row = session.rows(&times(&session.server)).await?.concat();
        let [observed, postmaster, checkpointer, stats_reset] =
            ["observed", "postmaster", "checkpointer", "stats_reset"].map(|column| number(&row, column));
        let before = std::mem::replace(self, Self { observed, postmaster, checkpointer });
        let crash = if postmaster == before.postmaster {
            // When one server process crashes, the postmaster restarts all its children, so a new checkpointer
            // indicates a crash.
            let is_replaced = before.checkpointer.is_some() && checkpointer != before.checkpointer;
            checkpointer.filter(|_| is_replaced).zip(Some("a server process crashed, and recovery ended all sessions"))
        } else {
            // Crash recovery discards the statistics. Before PostgreSQL 15, so does every start of a standby.
            let keeps_stats = session.server.number >= 150_000 || !session.server.is_standby;
            let has_restarted = before.observed.is_some() && postmaster > before.observed;
            let was_unclean = has_restarted && keeps_stats && stats_reset >= postmaster;
            postmaster.filter(|_| was_unclean).zip(Some("the server recovered from an unclean shutdown"))
        };
        Ok(crash.map(|(time_s, message)| Event {
            time_us: (time_s * 1e6) as i64,
            kind: EventKind::Crash,
            message: message.to_owned(),
            ..Event::default()
        }))
    }
}
