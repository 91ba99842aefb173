//! Operator table workload: clients increment one counter, and race to raise one version by compare-and-set.

use rand::Rng;
use unum_client::{Client, Error};

use super::context::{Context, Endpoints, failed};
use crate::op_log::{Action, Operation, Outcome, Tally};

const SETUP: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS tally (id INT PRIMARY KEY, count BIGINT UNSIGNED, version BIGINT UNSIGNED, holder BIGINT UNSIGNED)",
    "INSERT IGNORE INTO tally VALUES (1, 0, 0, 0)",
];

pub(super) async fn run(endpoints: Endpoints, mut context: Context) {
    let mut client = endpoints.client();
    for sql in SETUP {
        // This also waits for the feature level.
        while client.query(sql).await.is_err() {
            if !context.next_iteration().await {
                return;
            }
        }
    }

    while context.next_iteration().await {
        if context.is_new_cluster() {
            client = endpoints.client();
        }
        if context.one_in(2) {
            let sql = "UPDATE tally SET count = count + 1 WHERE id = 1";
            write(&client, &mut context, sql, |is_changed| is_changed.then_some(Action::Increment)).await;
            continue;
        }
        let Some(Tally { version: from, .. }) = read(&client, &context).await else { continue };
        let holder = context.random.random_range(1..u64::MAX >> 1);
        let sql =
            format!("UPDATE tally SET version = {}, holder = {holder} WHERE id = 1 AND version = {from}", from + 1);
        write(&client, &mut context, &sql, |has_won| Some(Action::Swap { from, holder, has_won })).await;
    }
}

/// Records a write. `action` gets whether it changed the row, and returns `None` if that cannot be right.
async fn write(client: &Client, context: &mut Context, sql: &str, action: impl Fn(bool) -> Option<Action>) {
    let sql = format!("{sql} CHANGE KEY '{:x}'", context.random.random::<u128>());
    let begin_us = context.recorder.now_us();
    let mut result = client.query(&sql).await;
    // The SDK retries only after a fault. A program that lost the reply, as by a restart, repeats the statement itself.
    if result.is_ok() && context.one_in(4) {
        result = client.query(&sql).await.or(result);
    }

    let (reported, outcome) = match result {
        Ok(result) => {
            let reported = result.affected_rows().filter(|rows| *rows <= 1).and_then(|rows| action(rows == 1));
            let outcome = match reported {
                Some(_) => Outcome::Done { end_us: context.recorder.now_us(), revision: result.revision },
                None => Outcome::Nonsense { what: format!("{:?} rows were affected by {sql}", result.affected_rows()) },
            };
            (reported, outcome)
        }
        Err(error) => (None, failed(&context.recorder, &error)),
    };
    let action = reported.or_else(|| action(true)).expect("a write can succeed");
    context.recorder.add(Operation { client: context.client, begin_us, action, outcome });
}

async fn read(client: &Client, context: &Context) -> Option<Tally> {
    let begin_us = context.recorder.now_us();
    let result = client.query("SELECT count, version, holder FROM tally").await.and_then(|result| {
        let row = result.rows().next().ok_or_else(|| Error::Protocol("the tally has no row".to_owned()))?;
        Ok((
            Tally { count: row.get("count")?, version: row.get("version")?, holder: row.get("holder")? },
            result.revision,
        ))
    });
    let (tally, outcome) = match result {
        Ok((tally, revision)) => (Some(tally), Outcome::Done { end_us: context.recorder.now_us(), revision }),
        Err(error) => (None, failed(&context.recorder, &error)),
    };
    let action = Action::ReadTally(tally.unwrap_or_default());
    context.recorder.add(Operation { client: context.client, begin_us, action, outcome });
    tally
}
