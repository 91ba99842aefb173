//! A test client that runs typical sqlx operations against a replica's MySQL port.
//!
//! Usage:
//!
//! - `unum-sqlx-client HOST PORT [PASSWORD CA]`
//! - `unum-sqlx-client HOST PORT,PORT,…` tests failover: prints `asks`, then queries until another replica responds.

use std::error::Error;
use std::time::{Duration, Instant};

use sqlx::mysql::{MySqlConnectOptions, MySqlRow, MySqlSslMode};
use sqlx::types::Decimal;
use sqlx::types::chrono::{DateTime, NaiveDate, NaiveDateTime, Utc};
use sqlx::{ConnectOptions, Connection, MySqlConnection, Row};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const VALUES: &str = "SELECT 18446744073709551615, -9223372036854775807 - 1, 1.50, 1e300, 'ä🦀', NULL, \
    CAST('2024-02-29 23:59:59.5' AS DATETIME(6)), x'00ff', REPEAT('x', 1000000), true";
const NODE: &str = "SELECT id, CAST(? AS SIGNED) FROM nodes WHERE node_type = ? AND sequence >= ? AND received_at > ?";
const MANY: &str = "SELECT a.column_name FROM information_schema.columns a, information_schema.columns b LIMIT 100000";
const WHO: &str = "SELECT @@hostname FROM nodes WHERE id = 'unum_1'";

fn check_values(row: &MySqlRow) -> Result<()> {
    assert_eq!((row.try_get::<u64, _>(0)?, row.try_get::<i64, _>(1)?), (u64::MAX, i64::MIN));
    assert_eq!((row.try_get::<Decimal, _>(2)?.to_string(), row.try_get::<f64, _>(3)?), ("1.50".to_owned(), 1e300));
    assert_eq!((row.try_get::<String, _>(4)?, row.try_get::<Option<String>, _>(5)?), ("ä🦀".to_owned(), None));
    let at = NaiveDate::from_ymd_opt(2024, 2, 29).and_then(|day| day.and_hms_milli_opt(23, 59, 59, 500));
    assert_eq!(Some(row.try_get::<NaiveDateTime, _>(6)?), at);
    assert_eq!((row.try_get::<Vec<u8>, _>(7)?, row.try_get::<String, _>(8)?.len()), (vec![0, 255], 1_000_000));
    assert!(row.try_get::<bool, _>(9)?);
    Ok(())
}

fn code(refused: sqlx::Error) -> Option<u16> {
    Some(refused.as_database_error()?.try_downcast_ref::<sqlx::mysql::MySqlDatabaseError>()?.number())
}

async fn ask(options: &MySqlConnectOptions) -> Result<()> {
    let mut connection = options.connect().await?;
    // Run the query over the text protocol, and then as a prepared statement.
    check_values(&sqlx::raw_sql(VALUES).fetch_one(&mut connection).await?)?;
    check_values(&sqlx::query(VALUES).fetch_one(&mut connection).await?)?;
    let node = sqlx::query(NODE).bind(7_i64).bind("unum").bind(0_u64).bind(DateTime::<Utc>::UNIX_EPOCH);
    let node = node.fetch_one(&mut connection).await?;
    assert_eq!((node.try_get::<String, _>(0)?, node.try_get::<i64, _>(1)?), ("unum_1".to_owned(), 7));
    assert_eq!(sqlx::query(MANY).fetch_all(&mut connection).await?.len(), 100_000);
    let refused = sqlx::query("SELECT * FROM nope").execute(&mut connection).await;
    assert_eq!(refused.err().and_then(code), Some(1146));
    connection.begin().await?.commit().await?;
    connection.close().await?;
    Ok(())
}

/// Fails over through a list of servers, abandoning each that disconnects.
async fn go_on(options: &[MySqlConnectOptions]) -> Result<()> {
    async fn who(connection: &mut MySqlConnection) -> sqlx::Result<String> {
        sqlx::query_scalar(WHO).fetch_one(connection).await
    }
    let first = who(&mut options[0].connect().await?).await?;
    println!("asks");
    let started = Instant::now();
    let mut connection = None;
    for turn in 0.. {
        assert!(started.elapsed() < Duration::from_secs(60), "no other replica responded");
        if connection.is_none() {
            connection = options[turn % options.len()].connect().await.ok();
        }
        match connection.as_mut() {
            Some(asked) => match who(asked).await {
                Ok(name) if name != first => break,
                Ok(_) => {}
                Err(_) => connection = None,
            },
            None => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
    println!("sqlx went on");
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [host, ports, more @ ..] = args.as_slice() else {
        return Err("usage: HOST PORT[,PORT…] [PASSWORD CA]".into());
    };
    let at = |port: &str| -> Result<_> {
        Ok(MySqlConnectOptions::new().host(host).port(port.parse()?).username("ann").database("unum"))
    };
    let mut all = ports.split(',').map(at).collect::<Result<Vec<_>>>()?;
    if all.len() > 1 {
        return go_on(&all).await;
    }
    let mut options = all.remove(0);
    if let [password, authority] = more {
        options = options.ssl_mode(MySqlSslMode::VerifyIdentity).ssl_ca(authority);
        let refused = options.clone().password("wrong").connect().await;
        assert_eq!(refused.err().and_then(code), Some(1045));
        options = options.password(password);
    }
    ask(&options).await?;
    println!("sqlx: ok");
    Ok(())
}
