//! Programs written against the SDK of release 99fde63. If one stops compiling or fails, fix the SDK and leave this file unchanged.
#![allow(deprecated)]

use std::collections::BTreeMap;
use std::time::Duration;

use unum_chaos_tests::cluster::{Cluster, binary, until};
use unum_client::collect::HostTables;
use unum_client::config::command::Commands;
use unum_client::config::{ConfigEntry, ConfigType, config_table, hook};
use unum_client::{
    Client, DataType, Error, Found, FromValue, Kept, NodeDescription, NodeKey, OwnInstance, Program, ReplicaId, Table,
    ValueRef, backup,
};

fn node() -> NodeDescription {
    NodeDescription::new(NodeKey::parse("app", "app_1").unwrap())
}

/// A user-defined result type.
struct Depth(i64);

impl FromValue for Depth {
    fn from_value(value: Found<'_>) -> Option<Self> {
        match value {
            Found::Plain(ValueRef::Int64(depth)) => Some(Self(depth)),
            Found::Plain(_) | Found::Other(..) => None,
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_publishes_queries_and_takes_a_backup() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Client::builder(cluster.endpoints()).timeout(Duration::from_secs(20)).connect().await?;
    let mut publisher = client.publisher(NodeDescription { ttl_ms: 600_000, ..node() });
    let mut host = HostTables::new(&Program::at(binary("unum")?), 1);
    assert!(publisher.push(host.collect(&node()).await?.tables).await?.refused.is_empty());
    host.acknowledged();
    for depth in [3_i64, 7] {
        let table = Table::new("backlog", &[("depth", DataType::Int64, "")])?.row([depth.into()]);
        publisher.push_whole(vec![table.snapshot().added(Kept::ALL)]).await?;
    }

    let result = client.query_with("SELECT depth FROM cluster_backlog WHERE depth < ?", [5_i64.into()]).await?;
    assert_eq!(result.rows().next().unwrap().get::<Depth>("depth")?.0, 3);
    assert_eq!(result.batches()[0].num_columns(), 1);
    assert_eq!(result.replica, ReplicaId::from(1));
    assert_eq!(client.status().await?.leader, Some(result.replica));
    assert!(matches!(client.query("SELECT * FROM missing").await, Err(Error::Refused(_))));

    let mut second = client.publisher(node()).with_instance(OwnInstance::of_id(&"a".repeat(32))?);
    assert!(matches!(second.register().await, Err(Error::NameHeld(_))));
    assert!(publisher.release().await?);

    let (header, bytes) = client.backup(false, Vec::new()).await?;
    assert!(header.revision >= result.revision);
    assert_eq!(backup::Reader::begin(bytes.as_slice())?.header().state_hash, header.state_hash);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hook_receives_changed_settings_in_its_environment() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Client::builder(cluster.endpoints()).build()?;
    let mut publisher = client.publisher(node());
    publisher.push(vec![config_table([ConfigEntry::new("level", "info", ConfigType::Text)])?]).await?;
    let output = cluster.dir().join("hook-output");
    let variables = "$UNUM_CONFIG_KEY $UNUM_CONFIG_VALUE ${UNUM_CONFIG_CHANGE:+set} ${UNUM_CONFIG_ATTEMPT:+set}";
    let command = format!("echo {variables} > '{}'", output.display());
    let _subscription =
        publisher.on_config_changes(move |requests| {
            let command = command.clone();
            async move {
                hook::run(&Commands::default(), &command, &requests, &BTreeMap::new(), hook::TIMEOUT_DEFAULT).await
            }
        });
    client.query("SET CONFIG app level = 'debug'").await?;
    until("the hook has run", async || {
        (std::fs::read_to_string(&output).ok()? == "level debug set set\n").then_some(())
    })
    .await
}

/// Every public path of the release's SDK and data model.
#[allow(unused_imports)]
mod paths {
    use unum_client::backup::{Header as _, Reader as _, Writer as _};
    use unum_client::collect::{
        Collected as _, HostTables as _, PROCESSES_DEFAULT as _, PROCESSES_MAX as _, PUBLISHED_TABLES as _,
        PublishedTable as _, host_ip as _, info_of_program as _, memory_limit as _,
    };
    use unum_client::config::command::{Commands as _, Ended as _};
    use unum_client::config::file::{Changed as _, ConfigFile as _, Format as _};
    use unum_client::config::hook::{TIMEOUT_DEFAULT as _, run as _};
    use unum_client::config::{
        CONFIG_COLUMNS as _, CONFIG_TABLE as _, ConfigEntry as _, ConfigOutcome as _, ConfigRequest as _,
        ConfigType as _, MASK as _, PushRequest as _, PushRequester as _, PushRequests as _, SettableKeys as _,
        Subscription as _, config_table as _, push_requests as _,
    };
    use unum_client::logs::LogLines as _;
    use unum_client::own_files::{make_dir as _, write as _};
    use unum_client::repl::{Format as _, Script as _, Verdict as _, run_interactive as _, run_script as _, show as _};
    use unum_client::rows::{
        Columns as _, Format as _, LinePattern as _, ROWS_MAX as _, Reading as _, Rows as _, RowsPath as _,
        TEXT_BYTES_MAX as _, parse as _,
    };
    use unum_client::signal::{
        Requests as _, end as _, hangups as _, questions as _, stop as _, stop_but_interrupt as _,
    };
    use unum_client::sources::tables::processlist::TABLE as _;
    use unum_client::sources::tables::slow_query::TABLE as _;
    use unum_client::sources::tables::statements_summary::TABLE as _;
    use unum_client::sources::tables::{
        ALL as _, DEADLOCKS as _, LOCK_WAITS as _, MEMORY_USAGE as _, METRICS as _, PD_HEALTH as _, PD_HOT_STORES as _,
        PD_MEMBERS as _, PD_REGION_STATS as _, PD_SCHEDULERS as _, PD_STORES as _, REPLICATION as _, SOURCES as _,
        STATUS as _, TABLE_SIZES as _, TIDB_TRX as _, TRANSACTIONS as _,
    };
    use unum_client::sources::{
        Cluster as _, Kind as _, Lasting as _, Missing as _, ProcessFacts as _, ProcessWatch as _, Reading as _,
        Secret as _, Settled as _, Source as _, SourceSpec as _, Tls as _, Wanted as _, duration as _, open as _,
    };
    use unum_client::terminal::{shown as _, told as _};
    use unum_client::{
        Ack as _, Address as _, CertificateRequest as _, Certificates as _, Change as _, ChangeId as _, Client as _,
        ClientBuilder as _, ClusterId as _, Column as _, ColumnName as _, Consistency as _, Contents as _,
        DataType as _, EnrolmentToken as _, Error as _, FlightClient as _, Found as _, FromValue as _, Invalid as _,
        Kept as _, MadeCertificate as _, MemberStatus as _, Newcomer as _, Newcomers as _, NodeDescription as _,
        NodeKey as _, NodeName as _, OwnInstance as _, Part as _, Program as _, Publisher as _, QueryResult as _,
        ReplicaId as _, ReplicaStatus as _, Row as _, SharedFile as _, Stamp as _, Table as _, TableName as _,
        TableRefusal as _, TableSchema as _, TableSnapshot as _, Value as _, ValueRef as _, keep_renewed as _,
        keep_up as _, serve_stub as _, state_directory as _, this_program as _, user_path as _,
    };
    use unum_proto::model::config::{
        CONFIG_COLUMNS as _, CONFIG_TABLE as _, ConfigOutcome as _, ConfigReport as _, ConfigReports as _,
        ConfigType as _, ConfigValue as _, DesiredValue as _, MASK as _, check_key as _, check_value as _,
        parse_boolean as _, parse_duration as _, parse_size as _,
    };
    use unum_proto::model::limits::{
        ADDRESS_BYTES_MAX as _, CHANGE_KEY_CHARS_MAX as _, COLUMNS_MAX as _, CONFIG_ERROR_BYTES_MAX as _,
        CONFIG_KEY_BYTES_MAX as _, CONFIG_REPORTS_MAX as _, CONFIG_VALUE_BYTES_MAX as _, DESCRIPTION_CHARS_MAX as _,
        EPOCH_MAX as _, IDENTIFIER_CHARS_MAX as _, INSTANCE_ID_CHARS_MAX as _, LABELS_MAX as _, LOOKUP_BYTES_MAX as _,
        MEMBERS_MAX as _, MESSAGE_BYTES_MAX as _, NODE_NAME_CHARS_MAX as _, PARAMETERS_MAX as _, PUSH_BYTES_MAX as _,
        PUSH_TABLES_MAX as _, QUERY_TIMEOUT_MS_DEFAULT as _, QUERY_TIMEOUT_MS_MAX as _, REFUSAL_BYTES_MAX as _,
        ROW_BYTES_MAX as _, SESSION_VARIABLES_MAX as _, SESSION_WARNINGS_MAX as _, SNAPSHOT_ROWS_MAX as _,
        SQL_BYTES_MAX as _, TABLE_BYTES_MAX as _, TABLE_ROWS_MAX as _, TIMES_US as _, TTL_MS_DEFAULT as _,
        TTL_MS_MAX as _, TTL_MS_MIN as _, USER_NAME_CHARS_MAX as _, WAIT_MS_MAX as _, WARNING_BYTES_MAX as _,
    };
    use unum_proto::model::secrets::{is_secret as _, is_secret_statement as _, is_secret_value as _, redacted as _};
    use unum_proto::model::typed::{
        Bool as _, Bytes as _, Cell as _, Float64 as _, Int64 as _, Kind as _, Null as _, Text as _, Timestamp as _,
        UInt64 as _, cell as _,
    };
    use unum_proto::model::{
        Address as _, AuthorityId as _, CLUSTER_PREFIX as _, Cells as _, CellsWriter as _, Change as _, ChangeId as _,
        ChangeRequest as _, ClusterId as _, Column as _, ColumnName as _, Consistency as _, DataType as _,
        Evidence as _, Identity as _, Instance as _, Invalid as _, Kept as _, MemberStatus as _, NodeDescription as _,
        NodeKey as _, NodeName as _, NotRegistered as _, PROVENANCE_COLUMNS as _, Part as _, Placement as _,
        Principal as _, Push as _, PushOutcome as _, PushRetry as _, Query as _, QueryId as _, REPLICA_TYPE as _,
        RESERVED_TABLES as _, ROOT as _, Registered as _, Registration as _, ReplicaId as _, ReplicaStatus as _,
        ResultFooter as _, ResultHeader as _, RetryReason as _, Row as _, SchemasSeen as _, SchemasSent as _,
        SqlSession as _, TableName as _, TableRefusal as _, TableSchema as _, TableSnapshot as _, UnchangedTable as _,
        UserName as _, Value as _, ValueRef as _, Who as _,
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
    use std::path::{Path, PathBuf};
    use std::process::ExitStatus;
    use std::sync::Arc;
    use std::time::{Duration, Instant};

    use arrow::array::{Array, RecordBatch};
    use arrow::datatypes::SchemaRef;
    use tokio::net::TcpStream;
    use unum_client::*;
    use unum_proto::model::Identity;
    use unum_proto::model::Placement;
    use unum_proto::model::Who;
    use unum_proto::sealing::OpeningKey;
    use unum_proto::tls::Callers;
    use unum_proto::tls::Naming;
    use unum_proto::tls::Shown;

    fn any<T>() -> T {
        unreachable!()
    }

    async fn type_check() {
        let _ = Ack {
            revision: any::<u64>(),
            duplicate: any::<bool>(),
            refused: any::<Vec<TableRefusal>>(),
            notes: any::<Vec<String>>(),
        };
        let _: Result<Address, Invalid> = Address::parse(any::<&str>());
        let _: String = Address::host(any::<&Address>());
        let _: Result<Address, Invalid> = Address::of_peer(any::<&str>());
        let _ = CertificateRequest { who: any::<Who>(), public_key: any::<Vec<u8>>(), hosts: any::<Vec<String>>() };
        let _: CertificateRequest = CertificateRequest::of_node(any::<NodeKey>(), any::<&[u8]>());
        let _: Result<Certificates, Invalid> = Certificates::read(any::<&Path>());
        let _: Result<Certificates, Invalid> = Certificates::believed(any::<&Path>());
        let _: Option<Identity> = Certificates::own(any::<&Certificates>());
        let _: Option<(Duration, Duration)> = Certificates::holds(any::<&Certificates>());
        let _: Result<OpeningKey, Invalid> = Certificates::opening_key(any::<&Certificates>()).await;
        let _: Result<Certificates, Invalid> = Certificates::of_newcomer(any::<[u8; 32]>());
        let _: Result<Option<MadeCertificate>, Invalid> =
            Certificates::issue(any::<&Certificates>(), any::<&CertificateRequest>(), any::<Option<i64>>());
        let _: Result<[u8; 32], Invalid> = Certificates::authority_fingerprint(any::<&Certificates>());
        let _: Result<(), Invalid> = Certificates::read_again(any::<&Certificates>());
        let _: Result<(), Invalid> = Certificates::changed(any::<&Certificates>()).await;
        let _: Arc<Naming> = Certificates::naming(any::<&Certificates>());
        let _: Result<Client, Error> = Client::connect(any::<Vec<&str>>()).await;
        let _: ClientBuilder = Client::builder(any::<Vec<&str>>());
        let _: Client = Client::with_timeout(any::<Client>(), any::<Duration>());
        let _: Client = Client::with_consistency(any::<Client>(), any::<Consistency>());
        let _: Client = Client::with_user(any::<Client>(), any::<&str>());
        Client::rotate(any::<&Client>());
        let _: Duration = Client::timeout(any::<&Client>());
        let _: Result<QueryResult, Error> = Client::query(any::<&Client>(), any::<&str>()).await;
        let _: Result<QueryResult, Error> =
            Client::query_with(any::<&Client>(), any::<&str>(), any::<Vec<Value>>()).await;
        let _: Result<ReplicaStatus, Error> = Client::status(any::<&Client>()).await;
        let _: Vec<(String, Result<ReplicaStatus, String>)> = Client::statuses(any::<&Client>()).await;
        let _: Result<String, Error> = Client::change(any::<&Client>(), any::<Change>()).await;
        let _: Result<String, Error> = Client::init(any::<&Client>()).await;
        let _: Result<(backup::Header, Vec<u8>), Error> =
            Client::backup(any::<&Client>(), any::<bool>(), any::<Vec<u8>>()).await;
        let _: Publisher = Client::publisher(any::<&Client>(), any::<NodeDescription>());
        let _: Result<String, Error> =
            Client::create_enrolment_token(any::<&Client>(), any::<&Newcomers>(), any::<Duration>(), any::<u32>())
                .await;
        let _: Result<MadeCertificate, Error> =
            Client::enroll(any::<&Client>(), any::<[u8; 32]>(), any::<CertificateRequest>()).await;
        let _: Result<MadeCertificate, Error> = Client::renew(any::<&Client>(), any::<&[u8]>()).await;
        let _: ClientBuilder = ClientBuilder::timeout(any::<ClientBuilder>(), any::<Duration>());
        let _: ClientBuilder = ClientBuilder::connect_timeout(any::<ClientBuilder>(), any::<Duration>());
        let _: ClientBuilder = ClientBuilder::certificates(any::<ClientBuilder>(), any::<Option<Certificates>>());
        let _: ClientBuilder = ClientBuilder::password(any::<ClientBuilder>(), any::<&str>(), any::<&str>());
        let _: ClientBuilder = ClientBuilder::consistency(any::<ClientBuilder>(), any::<Consistency>());
        let _: ClientBuilder = ClientBuilder::user(any::<ClientBuilder>(), any::<&str>());
        let _: Result<Client, Error> = ClientBuilder::build(any::<ClientBuilder>());
        let _: Result<Client, Error> = ClientBuilder::connect(any::<ClientBuilder>()).await;
        let _: Option<ClusterId> = ClusterId::from_u64(any::<u64>());
        let _: u64 = ClusterId::get(any::<ClusterId>());
        let _ = Column {
            name: any::<ColumnName>(),
            data_type: any::<DataType>(),
            nullable: any::<bool>(),
            comment: any::<String>(),
        };
        let _: &str = ColumnName::as_str(any::<&ColumnName>());
        let _ = Contents { bytes: any::<Vec<u8>>(), stamp: any::<Stamp>() };
        let _ = EnrolmentToken { authority: any::<[u8; 32]>(), secret: any::<[u8; 32]>() };
        let _: [u8; 32] = EnrolmentToken::hash(any::<&[u8]>());
        let _ = Invalid { what: any::<String>(), remedy: any::<String>() };
        let _: Invalid = Invalid::new(any::<&str>(), any::<&str>());
        let _ = Kept { rows: any::<u64>(), bytes: any::<u64>(), age_ms: any::<u64>() };
        let _: Kept = Kept::ALL;
        let _: Kept = Kept::at_most(any::<Kept>(), any::<Kept>());
        let _ = MadeCertificate {
            certificates: any::<String>(),
            replicas_authority: any::<String>(),
            clients_authority: any::<Option<String>>(),
        };
        let _ = MemberStatus { id: any::<ReplicaId>(), addr: any::<String>(), role: any::<String>() };
        let _ = Newcomer {
            who: any::<Who>(),
            hosts: any::<Vec<String>>(),
            dir: any::<PathBuf>(),
            endpoints: any::<Vec<String>>(),
            timeout: any::<Duration>(),
        };
        let _: Result<(), Error> = Newcomer::enroll(any::<&Newcomer>(), any::<&EnrolmentToken>()).await;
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
        let _: NodeKey = NodeKey::of_replica(any::<ReplicaId>());
        let _: &str = NodeName::as_str(any::<&NodeName>());
        let _: OwnInstance = OwnInstance::of_process();
        let _: Result<OwnInstance, Error> = OwnInstance::of_id(any::<&str>());
        let _: Result<OwnInstance, Error> = OwnInstance::kept_in(any::<&Path>());
        let _ = Part { number: any::<u32>(), is_last: any::<bool>() };
        let _: Program = Program::at(any::<&str>());
        let _: Publisher = Publisher::with_instance(any::<Publisher>(), any::<OwnInstance>());
        let _: Publisher = Publisher::taking_over(any::<Publisher>());
        let _: &NodeDescription = Publisher::node(any::<&Publisher>());
        Publisher::set_ip(any::<&mut Publisher>(), any::<&str>());
        Publisher::set_version(any::<&mut Publisher>(), any::<&str>());
        Publisher::leave_out(any::<&mut Publisher>(), any::<Vec<TableRefusal>>());
        let _: Result<Ack, Error> = Publisher::push(any::<&mut Publisher>(), any::<Vec<TableSnapshot>>()).await;
        let _: Result<Ack, Error> = Publisher::push_whole(any::<&mut Publisher>(), any::<Vec<TableSnapshot>>()).await;
        let _: Result<Option<Ack>, Error> = Publisher::settle(any::<&mut Publisher>()).await;
        let _: Result<u64, Error> = Publisher::register(any::<&mut Publisher>()).await;
        let _: Result<bool, Error> = Publisher::release(any::<&mut Publisher>()).await;
        let _: SchemaRef = any::<QueryResult>().schema;
        let _: u64 = any::<QueryResult>().revision;
        let _: ReplicaId = any::<QueryResult>().replica;
        let _: u32 = any::<QueryResult>().nodes_up;
        let _: u32 = any::<QueryResult>().nodes_total;
        let _: Duration = any::<QueryResult>().elapsed;
        let _: Vec<String> = any::<QueryResult>().warnings;
        let _: usize = QueryResult::row_count(any::<&QueryResult>());
        let _: &[RecordBatch] = QueryResult::batches(any::<&QueryResult>());
        let _ = ReplicaStatus {
            cluster_id: any::<Option<ClusterId>>(),
            replica: any::<ReplicaId>(),
            version: any::<String>(),
            term: any::<u64>(),
            leader: any::<Option<ReplicaId>>(),
            revision: any::<u64>(),
            state_hash: any::<u64>(),
            members: any::<Vec<MemberStatus>>(),
            alarms: any::<Vec<String>>(),
        };
        let _: SharedFile = SharedFile::new(any::<&Program>(), any::<&str>(), any::<u64>());
        let _: &Path = SharedFile::path(any::<&SharedFile>());
        let _: Result<Option<Contents>, String> =
            SharedFile::read(any::<&mut SharedFile>(), any::<Option<Stamp>>()).await;
        let _: Result<Stamp, String> =
            SharedFile::replace(any::<&mut SharedFile>(), any::<&Contents>(), any::<Vec<u8>>()).await;
        let _: bool = SharedFile::hangs(any::<&mut SharedFile>()).await;
        let _: Result<Table, Invalid> = Table::new(any::<&str>(), any::<&[(&str, DataType, &str)]>());
        let _: Table = Table::row(any::<Table>(), any::<Vec<Value>>());
        let _: TableSnapshot = Table::snapshot(any::<Table>());
        let _: &str = TableName::as_str(any::<&TableName>());
        let _: Result<TableName, Invalid> = TableName::of_record(any::<&str>());
        let _ = TableRefusal { table: any::<String>(), why: any::<String>() };
        let _: TableRefusal = TableRefusal::new(any::<&str>(), any::<&str>());
        let _: TableRefusal = TableRefusal::unread(any::<&str>());
        let _ = TableSchema { name: any::<TableName>(), columns: any::<Vec<Column>>() };
        let _: Result<TableSchema, Invalid> = TableSchema::new(any::<TableName>(), any::<Vec<Column>>());
        let _: Result<TableSchema, Invalid> = TableSchema::of(any::<&str>(), any::<&[(&str, DataType, &str)]>());
        let _: Option<usize> = TableSchema::position(any::<&TableSchema>(), any::<&str>());
        let _: Result<(), Invalid> = TableSchema::check_row(any::<&TableSchema>(), any::<&Vec<Value>>());
        let _ = TableSnapshot {
            schema: any::<Arc<TableSchema>>(),
            rows: any::<Vec<Vec<Value>>>(),
            collected_at_us: any::<i64>(),
            placement: any::<Placement>(),
        };
        let _: usize = TableSnapshot::wire_bytes_at_most(any::<&TableSnapshot>());
        let _: usize = TableSnapshot::row_wire_bytes_at_most(any::<&Vec<Value>>());
        let _: TableSnapshot = TableSnapshot::new(any::<Arc<TableSchema>>(), any::<Vec<Vec<Value>>>(), any::<i64>());
        let _: TableSnapshot = TableSnapshot::added(any::<TableSnapshot>(), any::<Kept>());
        let _ = backup::Header {
            cluster: any::<String>(),
            revision: any::<u64>(),
            state_hash: any::<String>(),
            taken_at: any::<String>(),
            version: any::<String>(),
            nodes: any::<u64>(),
            tables: any::<u64>(),
            is_secured: any::<bool>(),
        };
        let _: std::io::Result<backup::Reader<std::fs::File>> = backup::Reader::begin(any::<std::fs::File>());
        let _: &backup::Header = backup::Reader::header(any::<&backup::Reader<std::fs::File>>());
        let _: std::io::Result<backup::Writer<Vec<u8>>> =
            backup::Writer::begin(any::<Vec<u8>>(), any::<&backup::Header>());
        let _: std::io::Result<()> = backup::Writer::block(any::<&mut backup::Writer<Vec<u8>>>(), any::<&[u8]>());
        let _: std::io::Result<Vec<u8>> = backup::Writer::end(any::<backup::Writer<Vec<u8>>>());
        let _ = collect::Collected { tables: any::<Vec<TableSnapshot>>(), unread: any::<Vec<String>>() };
        let _: collect::HostTables = collect::HostTables::new(any::<&Program>(), any::<usize>());
        let _: collect::HostTables = collect::HostTables::of_whole_host(any::<collect::HostTables>());
        let _: collect::HostTables = collect::HostTables::with_command_lines(any::<collect::HostTables>());
        let _: Result<collect::Collected, Invalid> =
            collect::HostTables::collect(any::<&mut collect::HostTables>(), any::<&NodeDescription>()).await;
        let _: Result<(TableSnapshot, Vec<String>), Invalid> =
            collect::HostTables::collect_info(any::<&mut collect::HostTables>(), any::<&NodeDescription>()).await;
        collect::HostTables::acknowledged(any::<&mut collect::HostTables>());
        let _ = collect::PublishedTable {
            name: any::<&'static str>(),
            comment: any::<&'static str>(),
            columns: any::<&'static [(&'static str, DataType, &'static str)]>(),
        };
        let _ = config::ConfigEntry {
            key: any::<String>(),
            value: any::<Option<String>>(),
            data_type: any::<config::ConfigType>(),
            default: any::<Option<String>>(),
            dynamic: any::<bool>(),
            secret: any::<bool>(),
            description: any::<String>(),
        };
        let _: config::ConfigEntry =
            config::ConfigEntry::new(any::<&str>(), any::<&str>(), any::<config::ConfigType>());
        let _: bool = config::ConfigEntry::is_secret(any::<&config::ConfigEntry>());
        let _ = config::ConfigRequest {
            change: any::<ChangeId>(),
            key: any::<String>(),
            value: any::<String>(),
            attempt: any::<u32>(),
        };
        config::PushRequest::done(any::<config::PushRequest>());
        config::PushRequester::request_push(any::<&config::PushRequester>()).await;
        let _: config::PushRequest = config::PushRequests::next(any::<&mut config::PushRequests>()).await;
        let _: Result<config::command::Ended, String> = config::command::Commands::run(
            any::<&config::command::Commands>(),
            any::<&str>(),
            any::<&[(&str, &str)]>(),
            any::<Vec<u8>>(),
            any::<usize>(),
            any::<Duration>(),
        )
        .await;
        let _ =
            config::command::Ended { status: any::<ExitStatus>(), output: any::<Vec<u8>>(), error: any::<String>() };
        let _: Result<Vec<u8>, String> = config::command::Ended::output_of_success(any::<config::command::Ended>());
        let _: Result<config::file::ConfigFile, String> =
            config::file::ConfigFile::new(any::<&Program>(), any::<PathBuf>(), any::<Option<config::file::Format>>());
        let _: config::file::ConfigFile = config::file::ConfigFile::adding(any::<config::file::ConfigFile>());
        let _: Result<Vec<config::ConfigEntry>, String> =
            config::file::ConfigFile::read(any::<&mut config::file::ConfigFile>()).await;
        let _: Result<config::file::Changed, config::ConfigOutcome> =
            config::file::ConfigFile::set(any::<&mut config::file::ConfigFile>(), any::<&str>(), any::<&str>()).await;
        let _: Result<(config::file::Changed, BTreeMap<String, config::ConfigOutcome>), config::ConfigOutcome> =
            config::file::ConfigFile::set_all(any::<&mut config::file::ConfigFile>(), any::<&[(String, String)]>())
                .await;
        let _: Result<(), String> = config::file::ConfigFile::take_back(
            any::<&mut config::file::ConfigFile>(),
            any::<config::file::Changed>(),
            any::<&[&str]>(),
        )
        .await;
        let _: std::io::Result<logs::LogLines> = logs::LogLines::to(any::<Vec<u8>>());
        logs::LogLines::line(any::<&logs::LogLines>(), any::<&str>());
        logs::LogLines::take_panics(any::<&logs::LogLines>());
        let _: u64 = logs::LogLines::lost(any::<&logs::LogLines>());
        logs::LogLines::last_line(any::<&logs::LogLines>(), any::<&str>(), any::<Duration>());
        logs::LogLines::flush_within(any::<&logs::LogLines>(), any::<Duration>());
        let _ = repl::Script {
            format: any::<repl::Format>(),
            bail: any::<bool>(),
            output: any::<Option<&Path>>(),
            file: any::<Option<&Path>>(),
        };
        let _ = rows::Columns(any::<Vec<Column>>());
        let _ = rows::Reading {
            format: any::<Option<rows::Format>>(),
            path: any::<Option<rows::RowsPath>>(),
            pattern: any::<Option<rows::LinePattern>>(),
            nulls: any::<Vec<String>>(),
            columns: any::<Option<rows::Columns>>(),
        };
        let _: Result<rows::Rows, Invalid> =
            rows::Reading::table(any::<&rows::Reading>(), any::<&str>(), any::<Option<&Path>>(), any::<&[u8]>());
        let _ =
            rows::Rows { table: any::<Table>(), format: any::<Option<rows::Format>>(), notes: any::<Vec<String>>() };
        signal::Requests::next(any::<&mut signal::Requests>()).await;
        let _: NodeKey = any::<sources::Cluster>().node;
        let _: Vec<TableSnapshot> = any::<sources::Cluster>().tables;
        let _: Option<Vec<config::ConfigEntry>> = any::<sources::Cluster>().config;
        let _: &'static str = any::<sources::Missing>().table;
        let _: String = any::<sources::Missing>().why;
        let _: String = any::<sources::Missing>().remedy;
        let _: Option<f64> = any::<sources::ProcessFacts>().cpu_s;
        let _: Option<u64> = any::<sources::ProcessFacts>().memory;
        let _: Option<u64> = any::<sources::ProcessFacts>().heap;
        let _: Option<u64> = any::<sources::ProcessFacts>().open_files;
        let _: Option<u64> = any::<sources::ProcessFacts>().threads;
        let _: Option<i64> = any::<sources::ProcessFacts>().started_at_us;
        let _: sources::ProcessFacts =
            sources::ProcessFacts::or(any::<sources::ProcessFacts>(), any::<sources::ProcessFacts>());
        let _: sources::ProcessWatch = sources::ProcessWatch::new(any::<&Program>());
        let _: (sources::ProcessFacts, Option<f64>) =
            sources::ProcessWatch::look(any::<&mut sources::ProcessWatch>(), any::<sources::ProcessFacts>()).await;
        let _: Vec<TableSnapshot> = any::<sources::Reading>().tables;
        let _: Option<Vec<config::ConfigEntry>> = any::<sources::Reading>().config;
        let _: Vec<sources::Missing> = any::<sources::Reading>().missing;
        let _: sources::ProcessFacts = any::<sources::Reading>().process;
        let _: Option<String> = any::<sources::Reading>().version;
        let _: Option<sources::Cluster> = any::<sources::Reading>().cluster;
        let _: config::ConfigOutcome = any::<sources::Settled>().outcome;
        let _: sources::Lasting = any::<sources::Settled>().lasting;
        let _: sources::Kind = any::<sources::SourceSpec>().kind;
        let _: Option<String> = any::<sources::SourceSpec>().url;
        let _: Option<sources::Secret> = any::<sources::SourceSpec>().password;
        let _: sources::Tls = any::<sources::SourceSpec>().tls;
        let _: Duration = any::<sources::SourceSpec>().interval;
        let _: Duration = any::<sources::SourceSpec>().timeout;
        let _: Option<Vec<String>> = any::<sources::SourceSpec>().tables;
        let _: bool = any::<sources::SourceSpec>().redact;
        let _: usize = any::<sources::SourceSpec>().rows_max;
        let _: Option<PathBuf> = any::<sources::SourceSpec>().slow_log;
        let _: Option<PathBuf> = any::<sources::SourceSpec>().config_file;
        let _: Option<Vec<String>> = any::<sources::SourceSpec>().allow;
        let _: Vec<String> = any::<sources::SourceSpec>().deny;
        let _: Option<String> = any::<sources::SourceSpec>().table;
        let _: Option<String> = any::<sources::SourceSpec>().command;
        let _: Option<PathBuf> = any::<sources::SourceSpec>().path;
        let _: Option<rows::Format> = any::<sources::SourceSpec>().format;
        let _: Option<rows::RowsPath> = any::<sources::SourceSpec>().rows;
        let _: Option<rows::LinePattern> = any::<sources::SourceSpec>().pattern;
        let _: sources::SourceSpec = sources::SourceSpec::new(any::<sources::Kind>());
        let _: String = sources::SourceSpec::address(any::<&sources::SourceSpec>());
        let _: bool = sources::SourceSpec::is_local(any::<&sources::SourceSpec>());
        let _: Option<PathBuf> = any::<sources::Tls>().ca;
        let _: Option<PathBuf> = any::<sources::Tls>().cert;
        let _: Option<PathBuf> = any::<sources::Tls>().key;
        let _: Result<sources::Wanted, String> =
            sources::Wanted::of(any::<sources::Kind>(), any::<Option<&[String]>>());
        let _: sources::Wanted =
            sources::Wanted::due(any::<&sources::Wanted>(), any::<&BTreeMap<&'static str, Instant>>());
        let _: bool = sources::Wanted::has(any::<&sources::Wanted>(), any::<&str>());
        let _: &[&'static str] = sources::Wanted::names(any::<&sources::Wanted>());
        let _ = Change::AddMember { id: any::<ReplicaId>(), addr: any::<Address>() };
        let _ = Change::PromoteMember { id: any::<ReplicaId>(), force: any::<bool>() };
        let _ = Change::UpdateMember { id: any::<ReplicaId>(), addr: any::<Address>() };
        let _ = Change::ReplaceMember { old: any::<ReplicaId>(), new: any::<ReplicaId>(), force: any::<bool>() };
        let _ = Change::RemoveMember { id: any::<ReplicaId>(), force: any::<bool>() };
        let _ = Change::TransferLeader { to: any::<Option<ReplicaId>>() };
        let _ = Change::RemoveNode { node: any::<NodeKey>() };
        let _ = Change::ReapNodes { node_type: any::<Option<NodeName>>(), down_for: any::<Duration>() };
        let (Change::AddMember { .. }
        | Change::PromoteMember { .. }
        | Change::UpdateMember { .. }
        | Change::ReplaceMember { .. }
        | Change::RemoveMember { .. }
        | Change::TransferLeader { .. }
        | Change::RemoveNode { .. }
        | Change::ReapNodes { .. }) = any();
        let _: Result<Change, Invalid> = Change::add_member(any::<ReplicaId>(), any::<&str>());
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
        let _ = Error::NameHeld(any::<String>());
        let _ = Error::OtherCluster(any::<String>());
        let _ = Error::NotPermitted(any::<String>());
        let _ = Error::Unreachable { endpoints: any::<Vec<String>>(), last: any::<String>() };
        let _ = Error::Deadline { timeout: any::<Duration>(), last: any::<String>() };
        let _ = Error::OutcomeUnknown { timeout: any::<Duration>(), last: any::<String>() };
        let _ = Error::Protocol(any::<String>());
        let (Error::Refused(..)
        | Error::NameHeld(..)
        | Error::OtherCluster(..)
        | Error::NotPermitted(..)
        | Error::Unreachable { .. }
        | Error::Deadline { .. }
        | Error::OutcomeUnknown { .. }
        | Error::Protocol(..)) = any();
        let _: u8 = Error::exit_code(any::<&Error>());
        let _ = Found::Plain(any::<ValueRef<'_>>());
        let _ = Found::Other(any::<&dyn Array>(), any::<usize>());
        let (Found::Plain(..) | Found::Other(..)) = any();
        let _ = Newcomers::OfType(any::<NodeName>());
        let _ = Newcomers::Node(any::<NodeKey>());
        let _ = Newcomers::Replica(any::<ReplicaId>());
        let (Newcomers::Nodes | Newcomers::OfType(..) | Newcomers::Node(..) | Newcomers::Replica(..)) = any();
        let _: bool = Newcomers::include(any::<&Newcomers>(), any::<&Who>());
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
        let _: bool = Value::fits(any::<&Value>(), any::<DataType>());
        let _ = ValueRef::Bool(any::<bool>());
        let _ = ValueRef::Int64(any::<i64>());
        let _ = ValueRef::UInt64(any::<u64>());
        let _ = ValueRef::Float64(any::<f64>());
        let _ = ValueRef::Text(any::<&str>());
        let _ = ValueRef::Bytes(any::<&[u8]>());
        let _ = ValueRef::Timestamp(any::<i64>());
        let (ValueRef::Null
        | ValueRef::Bool(..)
        | ValueRef::Int64(..)
        | ValueRef::UInt64(..)
        | ValueRef::Float64(..)
        | ValueRef::Text(..)
        | ValueRef::Bytes(..)
        | ValueRef::Timestamp(..)) = any();
        let _ = config::ConfigOutcome::Failed(any::<String>());
        let _ = config::ConfigOutcome::Rejected(any::<String>());
        let (config::ConfigOutcome::Applied
        | config::ConfigOutcome::NeedsRestart
        | config::ConfigOutcome::Failed(..)
        | config::ConfigOutcome::Rejected(..)) = any();
        let _: config::ConfigOutcome =
            config::ConfigOutcome::map_why(any::<config::ConfigOutcome>(), any::<fn(String) -> String>());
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
        let _ = [
            config::file::Format::Toml,
            config::file::Format::Yaml,
            config::file::Format::Ini,
            config::file::Format::MySql,
            config::file::Format::PostgreSql,
            config::file::Format::Systemd,
            config::file::Format::Redis,
            config::file::Format::Ssh,
            config::file::Format::Nginx,
        ];
        let _ = [
            repl::Format::Table,
            repl::Format::Vertical,
            repl::Format::Csv,
            repl::Format::CsvSafe,
            repl::Format::Tsv,
            repl::Format::Json,
            repl::Format::Ndjson,
            repl::Format::Markdown,
        ];
        let _ = repl::Verdict::Failed { exit_code: any::<u8>() };
        let (repl::Verdict::Done | repl::Verdict::Failed { .. }) = any();
        let _ = [
            rows::Format::Csv,
            rows::Format::Tsv,
            rows::Format::Ndjson,
            rows::Format::Json,
            rows::Format::Columns,
            rows::Format::Prometheus,
            rows::Format::SlowLog,
            rows::Format::Logfmt,
        ];
        let _: Option<rows::Format> = rows::Format::of_text(any::<&str>());
        let _: Option<rows::Format> = rows::Format::of_file(any::<&Path>());
        let _ = [
            sources::Kind::Mysql,
            sources::Kind::Postgres,
            sources::Kind::Redis,
            sources::Kind::Tidb,
            sources::Kind::Pd,
            sources::Kind::Tikv,
            sources::Kind::Prometheus,
            sources::Kind::Command,
            sources::Kind::File,
        ];
        let _: &'static [&'static str] = sources::Kind::tables(any::<sources::Kind>());
        let _ = [sources::Lasting::Kept, sources::Lasting::Lost, sources::Lasting::OnlyInFile];
        let _ = sources::Secret::File(any::<PathBuf>());
        let _ = sources::Secret::Env(any::<String>());
        let _ = sources::Secret::Credential(any::<String>());
        let _: IpAddr = collect::host_ip();
        let _: Result<TableSnapshot, Invalid> = collect::info_of_program(
            any::<&NodeDescription>(),
            any::<Option<&TableSnapshot>>(),
            any::<&sources::ProcessFacts>(),
            any::<Option<f64>>(),
        );
        let _: Option<u64> = collect::memory_limit();
        let _: Result<TableSnapshot, Invalid> = config::config_table(any::<Vec<config::ConfigEntry>>());
        let _: Vec<config::ConfigOutcome> = config::hook::run(
            any::<&config::command::Commands>(),
            any::<&str>(),
            any::<&[config::ConfigRequest]>(),
            any::<&BTreeMap<String, String>>(),
            any::<Duration>(),
        )
        .await;
        let _: (config::PushRequester, config::PushRequests) = config::push_requests();
        keep_renewed(any::<&Path>(), any::<&Client>()).await;
        keep_up(any::<Certificates>()).await;
        let _: Result<(), String> = own_files::make_dir(any::<&Path>());
        let _: Result<(), String> = own_files::write(any::<&Path>(), any::<&[(&str, String)]>());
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
        let _: &str = signal::end().await;
        let _: signal::Requests = signal::hangups();
        let _: signal::Requests = signal::questions();
        let _: &str = signal::stop().await;
        let _: &str = signal::stop_but_interrupt().await;
        let _: Result<Box<dyn sources::Source>, String> =
            sources::open(any::<&sources::SourceSpec>(), any::<&Program>());
        let _: PathBuf = state_directory();
        let _: String = terminal::shown(any::<&str>());
        let _: String = terminal::told(any::<&str>());
        let _: Program = this_program();
        let _: Option<PathBuf> = user_path(any::<&str>(), any::<&str>(), any::<&str>());
        let _: usize = collect::PROCESSES_DEFAULT;
        let _: usize = collect::PROCESSES_MAX;
        let _: [collect::PublishedTable; 5] = collect::PUBLISHED_TABLES;
        let _: &'static [(&'static str, DataType, &'static str)] = config::CONFIG_COLUMNS;
        let _: &'static str = config::CONFIG_TABLE;
        let _: &'static str = config::MASK;
        let _: Duration = config::hook::TIMEOUT_DEFAULT;
        let _: usize = rows::ROWS_MAX;
        let _: usize = rows::TEXT_BYTES_MAX;
        let _: &[collect::PublishedTable] = sources::tables::ALL;
        let _: collect::PublishedTable = sources::tables::DEADLOCKS;
        let _: collect::PublishedTable = sources::tables::LOCK_WAITS;
        let _: collect::PublishedTable = sources::tables::MEMORY_USAGE;
        let _: collect::PublishedTable = sources::tables::METRICS;
        let _: collect::PublishedTable = sources::tables::PD_HEALTH;
        let _: collect::PublishedTable = sources::tables::PD_HOT_STORES;
        let _: collect::PublishedTable = sources::tables::PD_MEMBERS;
        let _: collect::PublishedTable = sources::tables::PD_REGION_STATS;
        let _: collect::PublishedTable = sources::tables::PD_SCHEDULERS;
        let _: collect::PublishedTable = sources::tables::PD_STORES;
        let _: collect::PublishedTable = sources::tables::REPLICATION;
        let _: collect::PublishedTable = sources::tables::SOURCES;
        let _: collect::PublishedTable = sources::tables::STATUS;
        let _: collect::PublishedTable = sources::tables::TABLE_SIZES;
        let _: collect::PublishedTable = sources::tables::TIDB_TRX;
        let _: collect::PublishedTable = sources::tables::TRANSACTIONS;
        let _: collect::PublishedTable = sources::tables::processlist::TABLE;
        let _: collect::PublishedTable = sources::tables::slow_query::TABLE;
        let _: collect::PublishedTable = sources::tables::statements_summary::TABLE;
        let _: Option<String> = any::<Certificates>().vouch(&1_u64);
        let _: Result<(u64, Vec<Shown>), Invalid> = any::<Certificates>().vouched("");
        any::<Certificates>().refuse(any::<fn(&Shown) -> bool>());
        let _: std::io::Result<_> = any::<Certificates>().connect(any::<Option<ReplicaId>>(), any::<TcpStream>()).await;
        let _: Option<_> = any::<Certificates>().accept(any::<Callers>(), any::<TcpStream>());
        let _: Option<_> = any::<Certificates>().accept_without_protocol(any::<TcpStream>());
        let _: DataType = DataType::Bool.widened(std::iter::empty, std::iter::empty());
        let _: config::Subscription = any::<Publisher>().on_config(|_| async { config::ConfigOutcome::Applied });
        let _: Vec<config::ConfigOutcome> =
            any::<config::SettableKeys>().set(Vec::new(), |_| async { Vec::new() }).await;
        let _: Result<Duration, _> = sources::duration(any::<serde_json::Value>());
        let _: Result<sources::Reading, String> = any::<&dyn sources::Source>().read(any::<&sources::Wanted>()).await;
        let _: Vec<sources::Settled> = any::<&dyn sources::Source>().set(any::<&[config::ConfigRequest]>()).await;
    }
}
