//! Every public path of release 99fde63. This file must keep compiling unchanged.

#![allow(unused_imports, deprecated)]

use unum_client::backup::{Header as _, Reader as _, Writer as _};
use unum_client::collect::{
    Collected as _, HostTables as _, PROCESSES_DEFAULT as _, PROCESSES_MAX as _, PUBLISHED_TABLES as _,
    PublishedTable as _, host_ip as _, info_of_program as _, memory_limit as _,
};
use unum_client::config::command::{Commands as _, Ended as _};
use unum_client::config::file::{Changed as _, ConfigFile as _, Format as _};
use unum_client::config::hook::{TIMEOUT_DEFAULT as _, run as _};
use unum_client::config::{
    CONFIG_COLUMNS as _, CONFIG_TABLE as _, ConfigEntry as _, ConfigOutcome as _, ConfigRequest as _, ConfigType as _,
    MASK as _, PushRequest as _, PushRequester as _, PushRequests as _, SettableKeys as _, Subscription as _,
    config_table as _, push_requests as _,
};
use unum_client::logs::LogLines as _;
use unum_client::own_files::{make_dir as _, write as _};
use unum_client::repl::{Format as _, Script as _, Verdict as _, run_interactive as _, run_script as _, show as _};
use unum_client::rows::{
    Columns as _, Format as _, LinePattern as _, ROWS_MAX as _, Reading as _, Rows as _, RowsPath as _,
    TEXT_BYTES_MAX as _, parse as _,
};
use unum_client::signal::{Requests as _, end as _, hangups as _, questions as _, stop as _, stop_but_interrupt as _};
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
    ClientBuilder as _, ClusterId as _, Column as _, ColumnName as _, Consistency as _, Contents as _, DataType as _,
    EnrolmentToken as _, Error as _, FlightClient as _, Found as _, FromValue as _, Invalid as _, Kept as _,
    MadeCertificate as _, MemberStatus as _, Newcomer as _, Newcomers as _, NodeDescription as _, NodeKey as _,
    NodeName as _, OwnInstance as _, Part as _, Program as _, Publisher as _, QueryResult as _, ReplicaId as _,
    ReplicaStatus as _, Row as _, SharedFile as _, Stamp as _, Table as _, TableName as _, TableRefusal as _,
    TableSchema as _, TableSnapshot as _, Value as _, ValueRef as _, keep_renewed as _, keep_up as _, serve_stub as _,
    state_directory as _, this_program as _, user_path as _,
};
use unum_proto::enrolment::{CertificateRequest as _, EnrolmentToken as _, MadeCertificate as _, Newcomers as _};
use unum_proto::issuing::{SignsFor as _, add_hosts as _, authority as _, holding as _, issuer as _, owner as _};
use unum_proto::model::config::{
    CONFIG_COLUMNS as _, CONFIG_TABLE as _, ConfigOutcome as _, ConfigReport as _, ConfigReports as _, ConfigType as _,
    ConfigValue as _, DesiredValue as _, MASK as _, check_key as _, check_value as _, parse_boolean as _,
    parse_duration as _, parse_size as _,
};
use unum_proto::model::limits::{
    ADDRESS_BYTES_MAX as _, CHANGE_KEY_CHARS_MAX as _, COLUMNS_MAX as _, CONFIG_ERROR_BYTES_MAX as _,
    CONFIG_KEY_BYTES_MAX as _, CONFIG_REPORTS_MAX as _, CONFIG_VALUE_BYTES_MAX as _, DESCRIPTION_CHARS_MAX as _,
    EPOCH_MAX as _, IDENTIFIER_CHARS_MAX as _, INSTANCE_ID_CHARS_MAX as _, LABELS_MAX as _, LOOKUP_BYTES_MAX as _,
    MEMBERS_MAX as _, MESSAGE_BYTES_MAX as _, NODE_NAME_CHARS_MAX as _, PARAMETERS_MAX as _, PUSH_BYTES_MAX as _,
    PUSH_TABLES_MAX as _, QUERY_TIMEOUT_MS_DEFAULT as _, QUERY_TIMEOUT_MS_MAX as _, REFUSAL_BYTES_MAX as _,
    ROW_BYTES_MAX as _, SESSION_VARIABLES_MAX as _, SESSION_WARNINGS_MAX as _, SNAPSHOT_ROWS_MAX as _,
    SQL_BYTES_MAX as _, TABLE_BYTES_MAX as _, TABLE_ROWS_MAX as _, TIMES_US as _, TTL_MS_DEFAULT as _, TTL_MS_MAX as _,
    TTL_MS_MIN as _, USER_NAME_CHARS_MAX as _, WAIT_MS_MAX as _, WARNING_BYTES_MAX as _,
};
use unum_proto::model::secrets::{is_secret as _, is_secret_statement as _, is_secret_value as _, redacted as _};
use unum_proto::model::typed::{Cell as _, Kind as _, Null as _, cell as _};
use unum_proto::model::{
    Address as _, AuthorityId as _, CLUSTER_PREFIX as _, CONFIG_COLUMNS as _, CONFIG_TABLE as _, Cells as _,
    CellsWriter as _, Change as _, ChangeId as _, ChangeRequest as _, ClusterId as _, Column as _, ColumnName as _,
    ConfigOutcome as _, ConfigReport as _, ConfigReports as _, ConfigType as _, ConfigValue as _, Consistency as _,
    DataType as _, DesiredValue as _, Evidence as _, Identity as _, Instance as _, Invalid as _, Kept as _, MASK as _,
    MemberStatus as _, NodeDescription as _, NodeKey as _, NodeName as _, NotRegistered as _, PROVENANCE_COLUMNS as _,
    Part as _, Placement as _, Principal as _, Push as _, PushOutcome as _, PushRetry as _, Query as _, QueryId as _,
    REPLICA_TYPE as _, RESERVED_TABLES as _, ROOT as _, Registered as _, Registration as _, ReplicaId as _,
    ReplicaStatus as _, ResultFooter as _, ResultHeader as _, RetryReason as _, Row as _, SchemasSeen as _,
    SchemasSent as _, SqlSession as _, TableName as _, TableRefusal as _, TableSchema as _, TableSnapshot as _,
    UnchangedTable as _, UserName as _, Value as _, ValueRef as _, Who as _,
};
use unum_proto::names::{Resolver as _, learn as _};
use unum_proto::sealing::{OPENING_KEY_FILE as _, OpeningKey as _, Sealed as _, SealingKey as _};
use unum_proto::socket::{CLUSTER as _, Secured as _, Together as _, connect_lazy as _, connect_lazy_or as _};
use unum_proto::tls::{
    CERTIFICATE_FILE as _, CLIENTS_AUTHORITY_FILE as _, Callers as _, Certificates as _, HOLDS_BEFORE as _,
    IDENTITIES_FILE as _, KEY_FILE as _, Naming as _, REPLICAS_AUTHORITY_FILE as _, Shown as _, certificates_in as _,
    fingerprint as _, holds as _, hosts_of as _, identity_of as _, provider as _,
};
use unum_proto::token::TOKEN_CHARS_MAX as _;
use unum_proto::typed_rows as _;
use unum_proto::wire::DESCRIPTORS as _;
use unum_server::base::clock::now_us as _;
use unum_server::base::crew::{AtWork as _, Crew as _, Ended as _, Job as _, Size as _};
use unum_server::base::disk::{DiskSpace as _, used_bytes as _};
use unum_server::base::fair::{share as _, share_of_bytes as _};
use unum_server::base::journal::Journal as _;
use unum_server::base::looks::{next as _, next_for_kept as _};
use unum_server::base::memory::limit_bytes as _;
use unum_server::base::planted::{Bug as _, planted as _};
use unum_server::base::process::{
    open_files_max as _, page_bytes as _, pages_taken_by as _, raise_open_files as _, record as _, resident_bytes as _,
};
use unum_server::base::rates::Rates as _;
use unum_server::base::scratch::ScratchFile as _;
use unum_server::base::seldom::Seldom as _;
use unum_server::base::tasks::{STOP_GRACE as _, TaskGroup as _};
use unum_server::base::telemetry::{LogFormat as _, Telemetry as _, init_logs as _, init_metrics as _, keep_up as _};
use unum_server::base::text::{
    date_text as _, datetime_text as _, double_text as _, hex as _, parse_timestamp as _, timestamp_text as _,
};
use unum_server::base::tunable::Tunable as _;
use unum_server::catalog::access::password::{
    NATIVE as _, PASSWORD_BYTES_MAX as _, SALT_CHARS as _, SHA2 as _, Verifier as _, is_same as _,
};
use unum_server::catalog::access::{
    AUDIT_TABLE as _, Account as _, AccountChange as _, ActiveRoles as _, BUILT_IN as _, BuiltIn as _, Denied as _,
    EnrolmentGrant as _, Granted as _, KINDS as _, Kind as _, Privilege as _, Rights as _, Scope as _, Seen as _,
    Tables as _, TokenHash as _,
};
use unum_server::catalog::change::{
    CHANGE_KEYS_MAX as _, CatalogChange as _, ChangeKeys as _, Changed as _, Nodes as _,
};
use unum_server::catalog::columnar::chunks::{
    Chunk as _, ChunkView as _, Chunks as _, chunks as _, count as _, nodes as _, rows as _, whole_column as _,
};
use unum_server::catalog::columnar::{
    COMMENT as _, batch as _, build as _, cluster_schema as _, converted as _, field as _, is_provenance as _,
    local_batch as _, local_schema as _, narrowed as _, times as _,
};
use unum_server::catalog::config::{
    Assignment as _, CHANGES_MAX as _, Config as _, ConfigChange as _, ConfigDone as _, ConfigProposal as _,
    ConfigRecord as _, ConfigRecordKey as _, ConfigRefusal as _, ConfigRow as _, ConfigSpan as _, ConfigStep as _,
    ConfigWish as _, Desired as _, Kind as _, Phase as _, SPANS_PER_KEY_MAX as _, Sealer as _, Setting as _,
    Since as _, TARGETS_MAX as _, Target as _, TargetState as _, config_row as _, config_rows as _,
};
use unum_server::catalog::{
    Abandoned as _, Addresses as _, Applied as _, Begun as _, Came as _, ColumnFacts as _, Command as _,
    DecodeError as _, Hashed as _, Held as _, KnownSchema as _, NODES_MAX as _, Node as _, NodeStatus as _,
    Outcome as _, Piece as _, Pieces as _, Place as _, Proposal as _, Publisher as _, ROW_BYTES as _, Record as _,
    RecordError as _, RecordKey as _, RecordRef as _, Repeated as _, Rival as _, Run as _, Silence as _, Snapshot as _,
    StampedPush as _, State as _, TABLES_MAX as _, TTLS_UNTIL_DOWN as _, Table as _, TooLarge as _, Unfinished as _,
    Unused as _, Widened as _,
};
use unum_server::check::run as _;
use unum_server::config::settings::{
    Settings as _, apply_setting as _, apply_settings as _, go_together as _, would_take as _,
};
use unum_server::config::{
    Enrolment as _, Entry as _, File as _, Flags as _, Options as _, Served as _, Tunables as _, build as _,
    enrolment as _,
};
use unum_server::consensus::transport::error::InboundError as _;
use unum_server::consensus::transport::inbound::Inbound as _;
use unum_server::consensus::transport::stop::to_status as _;
use unum_server::consensus::transport::{
    Channels as _, FounderClient as _, Founding as _, Kill as _, Network as _, PeerClient as _, PeerError as _,
    Peers as _, REPLICA_MESSAGE_BYTES_MAX as _, Report as _, ReportAnswer as _, To as _, stores_from_wire as _,
    stores_to_wire as _, wiped as _,
};
use unum_server::consensus::{
    Alarm as _, AlarmKind as _, BarrierError as _, CompactionBounds as _, Content as _, Contents as _, Failure as _,
    Group as _, Had as _, KnownMember as _, Leader as _, Member as _, Members as _, Options as _, Progress as _,
    ProposeError as _, ReadBarrier as _, ReportError as _, Role as _, RoundError as _, RoundSource as _, Route as _,
    StartError as _, StateReader as _, Stop as _, StopReason as _, Tasks as _, Timing as _, listed as _, seed as _,
    wanted_settings as _,
};
use unum_server::demo::run as _;
use unum_server::frontend::connections::{
    Bounds as _, Came as _, Connection as _, Connections as _, Ender as _, MemberAddresses as _, OF_MEMBERS as _,
    taken as _,
};
use unum_server::frontend::grpc::{Asks as _, Services as _, serve as _, serve_founder as _, serve_peers as _};
use unum_server::frontend::http::{Probes as _, QueryApi as _, Trusted as _, serve as _, serve_founder as _};
use unum_server::frontend::listener::Listener as _;
use unum_server::frontend::mysql::failure::Failure as _;
use unum_server::frontend::mysql::{Doorkeeper as _, Services as _, serve as _, serve_founder as _};
use unum_server::frontend::revocations::Revocations as _;
use unum_server::frontend::secured::{Caller as _, MadeAt as _, Secured as _};
use unum_server::node::{Listeners as _, Replica as _};
use unum_server::restore::{NewReplica as _, Survey as _, restore as _, survey as _};
use unum_server::serve::run as _;
use unum_server::service::admin::{AdminService as _, change as _};
use unum_server::service::asker::{Asker as _, Ungranted as _, granted as _, speaks_for as _};
use unum_server::service::audit::{AuditLog as _, COLUMNS as _, Entry as _, Outcome as _, Pending as _, TABLE as _};
use unum_server::service::backup::{Backup as _, BackupError as _, BackupService as _};
use unum_server::service::change::catalog::{check_node as _, make as _};
use unum_server::service::change::config::{Made as _, ReadState as _, make as _, wait_for_nodes as _};
use unum_server::service::change::own::Own as _;
use unum_server::service::change::{Author as _, Tries as _};
use unum_server::service::configure::nodes::{ConfigService as _, WatchCursor as _};
use unum_server::service::configure::{ConfigService as _, WatchCursor as _};
use unum_server::service::disk_use::run as _;
use unum_server::service::enrolment::EnrolmentService as _;
use unum_server::service::founding::{Error as _, Founder as _, Group as _};
use unum_server::service::health::run as _;
use unum_server::service::ingest::{IngestService as _, Outcome as _};
use unum_server::service::limits::{Limits as _, OnTheirWay as _, Quotas as _};
use unum_server::service::liveness::run as _;
use unum_server::service::log_in::{LogInError as _, LogInService as _, NATIVE as _, SHA2 as _};
use unum_server::service::published::{conformed as _, replica_named as _, stays as _};
use unum_server::service::publishers::PublisherService as _;
use unum_server::service::query::{
    Answer as _, Error as _, Found as _, Head as _, Part as _, Parts as _, QueryService as _, ResultStream as _,
    ResultTime as _, Threads as _,
};
use unum_server::service::query_log::processlist::COLUMNS as _;
use unum_server::service::query_log::slow_query::{COLUMNS as _, SlowQueries as _};
use unum_server::service::query_log::statements_summary::{COLUMNS as _, Summaries as _};
use unum_server::service::query_log::{
    End as _, EndSignal as _, HELD_MAX as _, HistoryMark as _, OpenConnection as _, Options as _, QueryHandle as _,
    QueryLog as _, Request as _, SENDS_ROWS as _, TooMany as _, Tracked as _,
};
use unum_server::service::raft_status::{COLUMNS as _, table as _};
use unum_server::service::reaper::{reap as _, run as _, run_for_replicas as _};
use unum_server::service::scramble::{SALT_BYTES as _, Scramble as _, remembered as _};
use unum_server::service::sweep::run as _;
use unum_server::service::times::without_impossible as _;
use unum_server::service::unfinished::run as _;
use unum_server::sql::statement::configure::{
    Canary as _, Chosen as _, Configure as _, Options as _, Verb as _, What as _, outcome_read as _, settings_read as _,
};
use unum_server::sql::statement::heads::{HEADS as _, Head as _, documentation as _, keywords as _};
use unum_server::sql::statement::{
    ColumnNames as _, Command as _, Configure as _, KeptUnder as _, NewSession as _, ResultKind as _, Select as _,
    Statement as _, StatementText as _, parse as _, with_values as _, would_change as _,
};
use unum_server::sql::tables::information_schema::TABLES as _;
use unum_server::sql::tables::information_schema::absent::{
    CHECK_CONSTRAINTS as _, COLUMN_PRIVILEGES as _, EVENTS as _, FILES as _, KEY_COLUMN_USAGE as _, PARAMETERS as _,
    PARTITIONS as _, PLUGINS as _, REFERENTIAL_CONSTRAINTS as _, ROUTINES as _, SCHEMA_PRIVILEGES as _,
    STATISTICS as _, TABLE_CONSTRAINTS as _, TABLE_PRIVILEGES as _, TRIGGERS as _, USER_PRIVILEGES as _, VIEWS as _,
};
use unum_server::sql::tables::information_schema::accounts::TABLE as _;
use unum_server::sql::tables::information_schema::character_sets::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_config::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_deadlocks::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_hardware::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_info::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_load::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_memory_usage::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_processlist::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_slow_query::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_statements_summary::{HISTORY as _, TABLE as _};
use unum_server::sql::tables::information_schema::cluster_systeminfo::TABLE as _;
use unum_server::sql::tables::information_schema::cluster_tidb_trx::TABLE as _;
use unum_server::sql::tables::information_schema::collation_applicability::TABLE as _;
use unum_server::sql::tables::information_schema::collations::TABLE as _;
use unum_server::sql::tables::information_schema::columns::TABLE as _;
use unum_server::sql::tables::information_schema::create_statements::TABLE as _;
use unum_server::sql::tables::information_schema::enabled_roles::TABLE as _;
use unum_server::sql::tables::information_schema::engines::TABLE as _;
use unum_server::sql::tables::information_schema::grants::TABLE as _;
use unum_server::sql::tables::information_schema::keywords::TABLE as _;
use unum_server::sql::tables::information_schema::privileges::TABLE as _;
use unum_server::sql::tables::information_schema::processlist::TABLE as _;
use unum_server::sql::tables::information_schema::schemata::TABLE as _;
use unum_server::sql::tables::information_schema::session_status::TABLE as _;
use unum_server::sql::tables::information_schema::session_variables::TABLE as _;
use unum_server::sql::tables::information_schema::session_warnings::TABLE as _;
use unum_server::sql::tables::information_schema::tables::TABLE as _;
use unum_server::sql::tables::lookup::{Columns as _, Lookup as _, SmallRows as _};
use unum_server::sql::tables::mysql_user::TABLE as _;
use unum_server::sql::tables::parameter::{
    Open as _, Parameter as _, fill as _, is_open as _, position_of as _, values_of as _,
};
use unum_server::sql::tables::provider::ViewCatalog as _;
use unum_server::sql::tables::reader::Reader as _;
use unum_server::sql::tables::registry::SYSTEM_TABLES as _;
use unum_server::sql::tables::scan::{TableScan as _, ViewTable as _};
use unum_server::sql::tables::unum::TABLES as _;
use unum_server::sql::tables::unum::agents::TABLE as _;
use unum_server::sql::tables::unum::alarms::TABLE as _;
use unum_server::sql::tables::unum::catalog_usage::TABLE as _;
use unum_server::sql::tables::unum::columns::TABLE as _;
use unum_server::sql::tables::unum::config::change_nodes::TABLE as _;
use unum_server::sql::tables::unum::config::changes::{TABLE as _, state_of as _};
use unum_server::sql::tables::unum::config::drift::TABLE as _;
use unum_server::sql::tables::unum::config::history::TABLE as _;
use unum_server::sql::tables::unum::nodes::TABLE as _;
use unum_server::sql::tables::unum::publishers::TABLE as _;
use unum_server::sql::tables::unum::replicas::TABLE as _;
use unum_server::sql::tables::unum::tables::TABLE as _;
use unum_server::sql::tables::view::{
    AlarmRow as _, Columns as _, Coverage as _, Live as _, Reads as _, ReplicaRow as _, SHOWN_AS as _,
    SystemTable as _, View as _, column_type as _, type_name as _,
};
use unum_server::sql::values::{BatchValues as _, Column as _, Type as _, Value as _, canonical as _};
use unum_server::sql::{
    AUTOCOMMIT as _, Action as _, AlarmRow as _, Asked as _, Bound as _, CONSISTENCY as _, Command as _, Coverage as _,
    Digest as _, Engine as _, Error as _, Execution as _, IN_TRANSACTION as _, KeptLookup as _, Limits as _, Live as _,
    LookedUp as _, MAX_EXECUTION_TIME as _, Mistake as _, Named as _, Origin as _, Origins as _, Prepared as _,
    QueryMemory as _, READ_ONLY as _, Read as _, Reader as _, ReplicaRow as _, Request as _, ResultHead as _,
    RowStream as _, Rows as _, SYSTEM_TABLES as _, SharedMemory as _, SmallRows as _, StatementText as _, View as _,
    WAIT_S as _, WAIT_TIMEOUT as _, active_roles as _, configure as _, current_schema as _, has_no_escapes as _,
    heads as _, instance as _, names as _, nearest as _, parameters as _, plain as _, running as _, statements as _,
    version as _, warnings as _, with_literals as _, with_values as _, would_change as _,
};
use unum_server::storage::keys::{
    CONTRADICTED as _, FORMAT as _, FOUNDERS as _, HAD_PREFIX as _, IDENTITY as _, LAST_PURGED as _, PEER_PREFIX as _,
    PLACE as _, SAVED as _, SECURED as _, VOTE as _, WANTED as _, had as _, log_end as _, log_entry as _,
    log_index as _, parse_had as _, parse_peer as _, peer as _, prefix_end as _, saved_piece as _,
};
use unum_server::storage::{
    Batch as _, DataDir as _, Durability as _, Engine as _, Error as _, Identity as _, MemoryEngine as _, Pairs as _,
    Place as _, SledEngine as _, Store as _, StoreId as _, Tree as _,
};
