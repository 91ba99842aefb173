//! The memory that the server has allocated, by instrument.

use mysql_async::Error;
use unum_proto::schemas::current::MEMORY_CONSUMERS;

use super::gaps;
use super::session::{Session, integer, rows};
use crate::readers::context::Context;
use crate::readers::memory;
use crate::readers::rows::text_ref;
use crate::source::{Missing, Reading};

const IN_USE: &str = "SELECT EVENT_NAME AS consumer, CURRENT_NUMBER_OF_BYTES_USED AS bytes \
    FROM performance_schema.memory_summary_global_by_event_name WHERE CURRENT_NUMBER_OF_BYTES_USED > 0";

const DISABLED: &str = "SELECT COUNT(*) AS count FROM performance_schema.setup_instruments \
    WHERE NAME LIKE 'memory/%' AND ENABLED = 'NO'";

pub(super) async fn read(session: &mut Session, context: &Context, reading: &mut Reading) -> Result<(), Error> {
    if !session.server.has_performance_schema {
        context.lacks(gaps::no_performance_schema(MEMORY_CONSUMERS.name, &session.server), reading);
        return Ok(());
    }
    let disabled = integer(&rows(&mut session.conn, DISABLED).await?.concat(), "count");
    if disabled > 0 {
        context.unavailable(Missing::new(
            MEMORY_CONSUMERS.name,
            format!("the server does not count the memory of {disabled} disabled instruments"),
            "start the server with performance_schema_instrument='memory/%=ON'",
        ));
    }
    let found = rows(&mut session.conn, IN_USE).await?;
    let sizes =
        found.iter().filter_map(|row| text_ref(row, "consumer").zip(text_ref(row, "bytes")?.parse::<i64>().ok()));
    reading.tables.push(memory::table(sizes.collect(), |_| None));
    Ok(())
}
