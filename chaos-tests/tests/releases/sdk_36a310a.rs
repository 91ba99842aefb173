//! Programs written against the SDK of release 36a310a. If one stops compiling or fails, fix the SDK and leave this file unchanged.
//!
//! Signatures that release 99fde63 contradicts are omitted. The upgrade guide lists them.
#![allow(deprecated)]

use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::util::display::array_value_to_string;
use unum_chaos_tests::cluster::{Cluster, binary, free_address, until};
use unum_client::collect::HostCollector;
use unum_client::config::file::{ConfigFile, Former};
use unum_client::config::{self, Announcement, ConfigEntry, ConfigOutcome, ConfigType};
use unum_client::{Change, Client, DataType, FromValue, NodeDescription, NodeKey, Table, repl, rows};

fn node() -> NodeDescription {
    NodeDescription::new(NodeKey::parse("app", "app_1").unwrap())
}

/// A user-defined type that reads any value through Arrow.
struct Formatted(String);

impl FromValue for Formatted {
    fn from_array(array: &dyn Array, index: usize) -> Option<Self> {
        array_value_to_string(array, index).ok().map(Self)
    }
}

/// A user-defined type that accepts only BIGINT.
struct Depth(i64);

impl FromValue for Depth {
    fn from_array(array: &dyn Array, index: usize) -> Option<Self> {
        array.as_primitive_opt::<Int64Type>().and_then(|array| i64::from_array(array, index)).map(Self)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lazy_client_publishes_and_queries() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(1, "")?;
    let client = Client::connect_lazy(cluster.endpoints())?.with_timeout(Duration::from_secs(20));
    cluster.start_all().await?;

    let mut host = HostCollector::default();
    let node = NodeDescription { ip: host.ip().to_string(), ..node() };
    let backlog = Table::new("backlog", &[("depth", DataType::Int64, "")])?.row([7_i64.into()]);
    let queues = rows::parse("queues", "name,size\nmail,3\n", rows::Format::Csv, None)?;
    let tables = vec![host.collect(&node)?, backlog.snapshot(), queues.snapshot()];
    let ack = client.publisher(node.clone()).push(tables).await?;

    let result = client.query("SELECT ip, cores FROM cluster_node_info WHERE node_id = 'app_1'").await?;
    assert!(result.revision >= ack.revision);
    let row = result.rows().next().unwrap();
    assert_eq!(row.get::<String>("ip")?, node.ip);
    assert!(row.get::<u64>("cores")? > 0);

    let result =
        client.query("SELECT node_id, depth, 1.5 AS exact, NULLIF(depth, 7) AS unset FROM cluster_backlog").await?;
    let row = result.rows().next().unwrap();
    assert_eq!(row.get::<Depth>("depth")?.0, 7);
    assert!(row.get::<Depth>("node_id").is_err());
    assert!(row.get::<Option<Depth>>("unset")?.is_none());
    assert_eq!(row.get::<Option<Formatted>>("node_id")?.unwrap().0, "app_1");
    assert_eq!(row.get::<Formatted>("exact")?.0, "1.5");

    let mut output = Vec::new();
    let script = repl::Script { format: repl::Format::Csv, ..Default::default() };
    repl::run_script(&client, "SELECT name, size FROM cluster_queues;", script, &mut output).await?;
    assert_eq!(String::from_utf8(output)?.lines().collect::<Vec<_>>(), ["name,size", "mail,3"]);

    client.change(Change::RemoveNode { node: node.key }).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_publisher_announces_changed_settings() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Client::connect(cluster.endpoints()).await?;
    let table = |level: &Mutex<String>| {
        config::config_table([ConfigEntry::new("level", level.lock().unwrap().clone(), ConfigType::Text)])
    };
    let level = Arc::new(Mutex::new("info".to_owned()));
    let mut publisher = client.publisher(node());
    publisher.push(vec![table(&level)?]).await?;

    let (announcer, mut announcements) = config::announcements();
    let shared = Arc::clone(&level);
    let _subscription = publisher.on_config(move |request| {
        *shared.lock().unwrap() = request.value;
        let announcer = announcer.clone();
        async move {
            announcer.announce().await;
            ConfigOutcome::Applied
        }
    });
    let publish = async {
        let announcement: Announcement = tokio::time::timeout(Duration::from_secs(20), announcements.next()).await?;
        publisher.push(vec![table(&level)?]).await?;
        announcement.done();
        anyhow::Ok(())
    };
    tokio::try_join!(publish, async { Ok(client.query("SET CONFIG app level = 'debug'").await?) })?;
    until("the new value is published", async || {
        let result =
            client.query("SELECT 1 FROM cluster_config WHERE node_id = 'app_1' AND value = 'debug'").await.ok()?;
        (result.row_count() == 1).then_some(())
    })
    .await
}

#[tokio::test]
async fn a_stand_in_serves_its_rows() -> anyhow::Result<()> {
    let address = free_address()?;
    let rows = RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from(vec![1, 2])) as ArrayRef)])?;
    tokio::spawn(unum_client::serve_stand_in(tokio::net::TcpListener::bind(&address).await?, Some(rows)));
    assert_eq!(Client::connect_lazy([address])?.query("SELECT n").await?.row_count(), 2);
    Ok(())
}

#[test]
fn secret_keys_are_recognized() {
    assert!(unum_proto::model::config::is_secret("db.password"));
    assert!(!unum_proto::model::config::is_secret("log.level"));
}

/// The constructors and `set` have the signatures of 99fde63; the other calls are those of 36a310a.
#[tokio::test]
async fn old_methods_work_with_migrated_constructors() -> anyhow::Result<()> {
    let program = unum_client::Program::at(binary("unum")?);
    assert_eq!(unum_client::collect::HostTables::new(&program, 0).ip(), HostCollector::new().ip());

    let dir = tempfile::tempdir()?;
    let path = dir.path().join("app.conf");
    std::fs::write(&path, "[log]\nlevel = info\n")?;
    let mut file = ConfigFile::new(&program, path, Some("conf".parse().unwrap())).unwrap();
    let former: Former = file.set("log.level", "debug").await.unwrap();
    assert_eq!(std::fs::read_to_string(file.path())?, "[log]\nlevel = debug\n");
    file.restore(&former)?;
    assert_eq!(file.read().await.unwrap(), [ConfigEntry::new("log.level", "info", ConfigType::Text)]);
    Ok(())
}

/// Every public path of the release's SDK and data model.
#[allow(unused_imports)]
mod paths {
    use unum_client::collect::{
        HostCollector as _, HostTables as _, PROCESSES_DEFAULT as _, PROCESSES_MAX as _, PUBLISHED_TABLES as _,
        PublishedTable as _,
    };
    use unum_client::config::file::{ConfigFile as _, Format as _, Former as _};
    use unum_client::config::hook::{TIMEOUT_DEFAULT as _, run as _};
    use unum_client::config::{
        Announcement as _, Announcements as _, Announcer as _, CONFIG_COLUMNS as _, CONFIG_TABLE as _,
        ConfigEntry as _, ConfigOutcome as _, ConfigRequest as _, ConfigType as _, MASK as _, Subscription as _,
        announcements as _, config_table as _,
    };
    use unum_client::repl::{Format as _, Script as _, Verdict as _, run_interactive as _, run_script as _, show as _};
    use unum_client::rows::{Columns as _, Format as _, TEXT_BYTES_MAX as _, parse as _};
    use unum_client::signal::{stop as _, stop_but_interrupt as _};
    use unum_client::{
        Ack as _, Change as _, Client as _, Column as _, ColumnName as _, Consistency as _, DataType as _, Error as _,
        FromValue as _, Invalid as _, MemberStatus as _, NodeDescription as _, NodeKey as _, NodeName as _,
        Publisher as _, QueryResult as _, ReplicaStatus as _, Row as _, Table as _, TableName as _, TableSchema as _,
        TableSnapshot as _, Value as _, serve_stand_in as _,
    };
    use unum_proto::model::config::{
        CONFIG_COLUMNS as _, CONFIG_TABLE as _, ConfigOutcome as _, ConfigReport as _, ConfigReports as _,
        ConfigType as _, DesiredValue as _, MASK as _, check_key as _, check_value as _, is_secret as _,
        parse_boolean as _,
    };
    use unum_proto::model::limits::{
        CHANGE_KEY_CHARS_MAX as _, COLUMNS_MAX as _, CONFIG_ERROR_BYTES_MAX as _, CONFIG_KEY_BYTES_MAX as _,
        CONFIG_REPORTS_MAX as _, CONFIG_VALUE_BYTES_MAX as _, DESCRIPTION_CHARS_MAX as _, IDENTIFIER_CHARS_MAX as _,
        LABELS_MAX as _, MESSAGE_BYTES_MAX as _, NODE_NAME_CHARS_MAX as _, PUSH_BYTES_MAX as _, PUSH_TABLES_MAX as _,
        QUERY_TIMEOUT_MS_DEFAULT as _, QUERY_TIMEOUT_MS_MAX as _, ROW_BYTES_MAX as _, SESSION_VARIABLES_MAX as _,
        SESSION_WARNINGS_MAX as _, SNAPSHOT_ROWS_MAX as _, SQL_BYTES_MAX as _, TTL_MS_DEFAULT as _, TTL_MS_MAX as _,
        TTL_MS_MIN as _, WARNING_BYTES_MAX as _,
    };
    use unum_proto::model::{
        Change as _, ChangeRequest as _, Column as _, ColumnName as _, Consistency as _, DataType as _, Invalid as _,
        MemberStatus as _, NodeDescription as _, NodeKey as _, NodeName as _, Push as _, PushOutcome as _,
        PushRetry as _, Query as _, ReplicaStatus as _, ResultFooter as _, ResultHeader as _, RetryReason as _,
        Row as _, SchemasSeen as _, SchemasSent as _, SqlSession as _, TableName as _, TableSchema as _,
        TableSnapshot as _, Value as _,
    };
}

/// The release's signatures, fields and variants. This code is type-checked but never run.
///
/// The struct literals and or-patterns are exhaustive, so an added field or variant fails to compile, as it would for a user.
#[allow(dead_code, clippy::type_complexity)]
mod signatures {
    use std::collections::BTreeMap;
    use std::io::Write;
    use std::net::IpAddr;
    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    use unum_client::*;

    fn any<T>() -> T {
        unreachable!()
    }

    async fn type_check() {
        let _: u64 = any::<Ack>().revision;
        let _: bool = any::<Ack>().duplicate;
        let _: Result<Client, Error> = Client::connect(any::<Vec<&str>>()).await;
        let _: Result<Client, Error> = Client::connect_lazy(any::<Vec<&str>>());
        let _: Client = Client::with_timeout(any::<Client>(), any::<Duration>());
        let _: Client = Client::with_consistency(any::<Client>(), any::<Consistency>());
        let _: Client = Client::with_user(any::<Client>(), any::<&str>());
        Client::rotate(any::<&Client>());
        let _: Duration = Client::timeout(any::<&Client>());
        let _: Result<QueryResult, Error> = Client::query(any::<&Client>(), any::<&str>()).await;
        let _: Result<ReplicaStatus, Error> = Client::status(any::<&Client>()).await;
        let _: Vec<(String, Result<ReplicaStatus, String>)> = Client::statuses(any::<&Client>()).await;
        let _: Result<String, Error> = Client::change(any::<&Client>(), any::<Change>()).await;
        let _: Publisher = Client::publisher(any::<&Client>(), any::<NodeDescription>());
        let _ = Column {
            name: any::<ColumnName>(),
            data_type: any::<DataType>(),
            nullable: any::<bool>(),
            comment: any::<String>(),
        };
        let _: &str = ColumnName::as_str(any::<&ColumnName>());
        let _ = Invalid { what: any::<String>(), remedy: any::<String>() };
        let _: Invalid = Invalid::new(any::<&str>(), any::<&str>());
        let _: String = any::<MemberStatus>().addr;
        let _: String = any::<MemberStatus>().role;
        let _ = NodeDescription {
            key: any::<NodeKey>(),
            ip: any::<String>(),
            version: any::<String>(),
            labels: any::<BTreeMap<String, String>>(),
            ttl_ms: any::<u32>(),
        };
        let _: NodeDescription = NodeDescription::new(any::<NodeKey>());
        let _ = NodeKey { node_type: any::<NodeName>(), id: any::<NodeName>() };
        let _: Result<NodeKey, Invalid> = NodeKey::parse(any::<&str>(), any::<&str>());
        let _: &str = NodeName::as_str(any::<&NodeName>());
        let _: &NodeDescription = Publisher::node(any::<&Publisher>());
        let _: Result<Ack, Error> = Publisher::push(any::<&mut Publisher>(), any::<Vec<TableSnapshot>>()).await;
        let _: usize = QueryResult::row_count(any::<&QueryResult>());
        let _: String = any::<ReplicaStatus>().version;
        let _: u64 = any::<ReplicaStatus>().term;
        let _: u64 = any::<ReplicaStatus>().revision;
        let _: u64 = any::<ReplicaStatus>().state_hash;
        let _: Vec<MemberStatus> = any::<ReplicaStatus>().members;
        let _: Result<Table, Invalid> = Table::new(any::<&str>(), any::<&[(&str, DataType, &str)]>());
        let _: Table = Table::row(any::<Table>(), any::<Vec<Value>>());
        let _: TableSnapshot = Table::snapshot(any::<Table>());
        let _: &str = TableName::as_str(any::<&TableName>());
        let _ = TableSchema { name: any::<TableName>(), columns: any::<Vec<Column>>() };
        let _: Result<TableSchema, Invalid> = TableSchema::new(any::<TableName>(), any::<Vec<Column>>());
        let _: Result<TableSchema, Invalid> = TableSchema::of(any::<&str>(), any::<&[(&str, DataType, &str)]>());
        let _: Option<usize> = TableSchema::position(any::<&TableSchema>(), any::<&str>());
        let _: Result<(), Invalid> = TableSchema::check_row(any::<&TableSchema>(), any::<&Vec<Value>>());
        let _: Arc<TableSchema> = any::<TableSnapshot>().schema;
        let _: Vec<Vec<Value>> = any::<TableSnapshot>().rows;
        let _: i64 = any::<TableSnapshot>().collected_at_us;
        let _: collect::HostCollector = collect::HostCollector::new();
        let _: IpAddr = collect::HostCollector::ip(any::<&collect::HostCollector>());
        let _: Result<TableSnapshot, Invalid> =
            collect::HostCollector::collect(any::<&mut collect::HostCollector>(), any::<&NodeDescription>());
        let _: IpAddr = collect::HostTables::ip(any::<&collect::HostTables>());
        collect::HostTables::acknowledged(any::<&mut collect::HostTables>());
        let _ = collect::PublishedTable {
            name: any::<&'static str>(),
            comment: any::<&'static str>(),
            columns: any::<&'static [(&'static str, DataType, &'static str)]>(),
        };
        config::Announcement::done(any::<config::Announcement>());
        let _: config::Announcement = config::Announcements::next(any::<&mut config::Announcements>()).await;
        config::Announcer::announce(any::<&config::Announcer>()).await;
        let _: String = any::<config::ConfigEntry>().key;
        let _: config::ConfigType = any::<config::ConfigEntry>().data_type;
        let _: Option<String> = any::<config::ConfigEntry>().default;
        let _: bool = any::<config::ConfigEntry>().dynamic;
        let _: bool = any::<config::ConfigEntry>().secret;
        let _: String = any::<config::ConfigEntry>().description;
        let _: config::ConfigEntry =
            config::ConfigEntry::new(any::<&str>(), any::<&str>(), any::<config::ConfigType>());
        let _: String = any::<config::ConfigRequest>().key;
        let _: String = any::<config::ConfigRequest>().value;
        let _: u32 = any::<config::ConfigRequest>().attempt;
        let _: &Path = config::file::ConfigFile::path(any::<&config::file::ConfigFile>());
        let _: std::io::Result<()> =
            config::file::ConfigFile::restore(any::<&config::file::ConfigFile>(), any::<&config::file::Former>());
        let _: repl::Format = any::<repl::Script<'_>>().format;
        let _: bool = any::<repl::Script<'_>>().bail;
        let _: Option<&Path> = any::<repl::Script<'_>>().output;
        let _ = rows::Columns(any::<Vec<Column>>());
        let _ = Change::RemoveNode { node: any::<NodeKey>() };
        let _ = Consistency::Bounded(any::<Duration>());
        let (Consistency::Linearizable | Consistency::Bounded(..) | Consistency::Stale) = any();
        let (DataType::Bool
        | DataType::Int64
        | DataType::UInt64
        | DataType::Float64
        | DataType::Text
        | DataType::Bytes
        | DataType::Timestamp) = any();
        let _ = Error::Refused(any::<String>());
        let _ = Error::NotPermitted(any::<String>());
        let _ = Error::Unreachable { endpoints: any::<Vec<String>>(), last: any::<String>() };
        let _ = Error::Deadline { timeout: any::<Duration>(), last: any::<String>() };
        let _ = Error::OutcomeUnknown { timeout: any::<Duration>(), last: any::<String>() };
        let _ = Error::Protocol(any::<String>());
        let _: u8 = Error::exit_code(any::<&Error>());
        let _ = Value::Bool(any::<bool>());
        let _ = Value::Int64(any::<i64>());
        let _ = Value::UInt64(any::<u64>());
        let _ = Value::Float64(any::<f64>());
        let _ = Value::Text(any::<String>());
        let _ = Value::Bytes(any::<Vec<u8>>());
        let _ = Value::Timestamp(any::<i64>());
        let (Value::Null
        | Value::Bool(..)
        | Value::Int64(..)
        | Value::UInt64(..)
        | Value::Float64(..)
        | Value::Text(..)
        | Value::Bytes(..)
        | Value::Timestamp(..)) = any();
        let _: Option<DataType> = Value::data_type(any::<&Value>());
        let _: usize = Value::bytes(any::<&Value>());
        let _ = config::ConfigOutcome::Failed(any::<String>());
        let _ = config::ConfigOutcome::Rejected(any::<String>());
        let (config::ConfigOutcome::Applied
        | config::ConfigOutcome::NeedsRestart
        | config::ConfigOutcome::Failed(..)
        | config::ConfigOutcome::Rejected(..)) = any();
        let _ = config::ConfigType::Enum(any::<Vec<String>>());
        let (config::ConfigType::Text
        | config::ConfigType::Integer
        | config::ConfigType::Number
        | config::ConfigType::Boolean
        | config::ConfigType::Duration
        | config::ConfigType::Size
        | config::ConfigType::Enum(..)) = any();
        let _: Result<(), String> = config::ConfigType::check(any::<&config::ConfigType>(), any::<&str>());
        let _: bool = config::ConfigType::same(any::<&config::ConfigType>(), any::<&str>(), any::<&str>());
        let _ = [config::file::Format::Toml, config::file::Format::Yaml, config::file::Format::Ini];
        let _ = [
            repl::Format::Table,
            repl::Format::Vertical,
            repl::Format::Csv,
            repl::Format::Tsv,
            repl::Format::Json,
            repl::Format::Ndjson,
            repl::Format::Markdown,
        ];
        let _ = repl::Verdict::Failed { exit_code: any::<u8>() };
        let (repl::Verdict::Done | repl::Verdict::Failed { .. }) = any();
        let _ = [rows::Format::Csv, rows::Format::Ndjson];
        let _: Option<rows::Format> = rows::Format::of_file(any::<&Path>());
        let _: Option<rows::Format> = rows::Format::of_text(any::<&str>());
        let _: (config::Announcer, config::Announcements) = config::announcements();
        let _: Result<TableSnapshot, Invalid> = config::config_table(any::<Vec<config::ConfigEntry>>());
        let _: Result<(), Error> = repl::run_interactive(any::<&Client>(), any::<repl::Format>(), any::<bool>()).await;
        let _: Result<repl::Verdict, Error> = repl::run_script(
            any::<&Client>(),
            any::<&str>(),
            any::<repl::Script<'_>>(),
            any::<&mut (dyn Write + Send)>(),
        )
        .await;
        let _: Result<(), Error> = repl::show(any::<&Client>(), any::<&str>(), any::<&mut dyn Write>()).await;
        let _: Result<Table, Invalid> =
            rows::parse(any::<&str>(), any::<&str>(), any::<rows::Format>(), any::<Option<&rows::Columns>>());
        let _: &str = signal::stop().await;
        let _: &str = signal::stop_but_interrupt().await;
        let _: usize = collect::PROCESSES_DEFAULT;
        let _: usize = collect::PROCESSES_MAX;
        let _: [collect::PublishedTable; 5] = collect::PUBLISHED_TABLES;
        let _: &'static [(&'static str, DataType, &'static str)] = config::CONFIG_COLUMNS;
        let _: &'static str = config::CONFIG_TABLE;
        let _: &'static str = config::MASK;
        let _: Duration = config::hook::TIMEOUT_DEFAULT;
        let _: usize = rows::TEXT_BYTES_MAX;
    }
}
