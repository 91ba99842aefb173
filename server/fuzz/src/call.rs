//! Fuzz target for every gRPC method of a replica. Each call must get a response, and never an internal error.

use std::time::Duration;

use bytes::{Buf, BufMut};
use prost::Message;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Code, Status};
use unum_proto::wire;

use crate::pieces::{joined, pieces};
use crate::served::{self, CLUSTER};

/// The gRPC methods to fuzz. The number at the start of an input selects one.
const METHODS: [&str; 34] = [
    "Query/Execute",
    "Ingest/Publish",
    "Ingest/Register",
    "Ingest/Release",
    "Config/Watch",
    "Config/Report",
    "Admin/Status",
    "Admin/Change",
    "Replica/AppendEntries",
    "Replica/Vote",
    "Replica/PreVote",
    "Replica/TransferLeader",
    "Replica/InstallSnapshot",
    "Replica/ReadIndex",
    "Replica/Relay",
    "Replica/Report",
    "Replica/Propose",
    "Replica/Promised",
    "Replica/Owns",
    "Replica/Kill",
    "Query/LookUp",
    "Admin/Backup",
    "Founding/Init",
    "Access/LogIn",
    "Access/CreateToken",
    "Access/Enroll",
    "Access/Renew",
    "Founding/Found",
    "Replica/Received",
    "Sessions/WatchKills",
    "Sessions/ReportKill",
    "Collectors/Watch",
    "Tables/Describe",
    "Ingest/Presence",
];

/// Timeout for the first response, since some calls block indefinitely.
const TIMEOUT: Duration = Duration::from_millis(50);

pub fn run(input: &[u8]) {
    let [method, messages @ ..] = input else { return };
    let method = METHODS[usize::from(*method) % METHODS.len()];
    served::asked(async |served| {
        let is_of_peers = method.starts_with("Replica/") || method == "Founding/Found";
        let channel = if is_of_peers { served.peers.clone() } else { served.clients.clone() };
        let messages: Vec<Vec<u8>> = pieces(messages).map(<[u8]>::to_vec).collect();
        if let Ok(Err(status)) = tokio::time::timeout(TIMEOUT, answer(channel, method, messages)).await {
            assert!(status.code() != Code::Internal, "{method}: {status}");
        }
    });
}

async fn answer(channel: Channel, method: &str, messages: Vec<Vec<u8>>) -> Result<(), Status> {
    let mut calls = Grpc::new(channel);
    calls.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let path: PathAndQuery = format!("/unum.v1.{method}").parse().expect("a legal path");
    let request = tonic::Request::new(tokio_stream::iter(messages));
    let mut answers = calls.streaming(request, path, Raw).await?.into_inner();
    while answers.message().await?.is_some() {}
    Ok(())
}

/// A codec that passes bytes through unchanged.
#[derive(Debug, Clone, Copy)]
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = ();
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        buffer.advance(buffer.remaining());
        Ok(Some(()))
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let node = || Some(wire::NodeKey { node_type: "tikv".into(), id: "a".into() });
    let description =
        wire::NodeDescription { key: node(), ip: "127.0.0.1".into(), ttl_ms: 1_000, ..Default::default() };
    let column = wire::Column { name: "n".into(), data_type: wire::DataType::Int64.into(), ..Default::default() };
    let value = wire::Value { kind: Some(wire::value::Kind::Int64Value(-1)) };
    let table = wire::TableSnapshot {
        schema: Some(wire::TableSchema { name: "load".into(), columns: vec![column] }),
        rows: vec![wire::Row { values: vec![value.clone()] }],
        collected_at_us: 1,
        schema_number: 1,
        ..Default::default()
    };
    let push = |sequence| wire::Push {
        node: Some(description.clone()),
        epoch: 1,
        sequence,
        tables: vec![table.clone()],
        ..Default::default()
    };
    let query = |sql: &str| wire::QueryRequest {
        sql: sql.into(),
        timeout_ms: 1_000,
        parameters: vec![value.clone()],
        session: Some(wire::SqlSession { schema: "unum".into(), ..Default::default() }),
        ..Default::default()
    };
    let look_up = |sql: &str| wire::LookUpRequest { id: 1, query: Some(query(sql)) };
    let instance = wire::Instance { id: "i".into(), ..Default::default() };
    let report = wire::ConfigReport { change: 1, key: "k".into(), outcome: 1, attempt: 1, ..Default::default() };
    let add = wire::MemberAdd { id: 2, addr: "127.0.0.1:1".into() };
    let change = |change| wire::ChangeRequest { change: Some(change), ..Default::default() };
    let progress = wire::Progress { replica: 2, ..Default::default() };
    let call = |method: &str, messages: Vec<Vec<u8>>| {
        let number = METHODS.iter().position(|known| *known == method).expect("a method");
        [vec![u8::try_from(number).expect("a few methods")], joined(messages)].concat()
    };
    vec![
        call("Query/Execute", vec![query("SELECT ? + 1").encode_to_vec()]),
        call("Query/Execute", vec![query("SET CONFIG ALL a = ?").encode_to_vec()]),
        call("Query/LookUp", vec![look_up("SELECT * FROM nodes WHERE id = ?").encode_to_vec(); 2]),
        call("Ingest/Publish", vec![push(1).encode_to_vec(), push(2).encode_to_vec()]),
        call(
            "Ingest/Register",
            vec![
                wire::RegisterRequest { node: node(), instance: Some(instance), take_over: false, after: None }
                    .encode_to_vec(),
            ],
        ),
        call(
            "Ingest/Release",
            vec![wire::ReleaseRequest { node: node(), epoch: 1, ..Default::default() }.encode_to_vec()],
        ),
        call(
            "Ingest/Presence",
            vec![
                wire::PresenceRequest { node: node(), epoch: 1, stream: 1, local_address: "[::1]:9".into() }
                    .encode_to_vec(),
            ],
        ),
        call(
            "Config/Watch",
            vec![
                wire::ConfigWatchRequest { node: node(), sealing_key: vec![9; 32], in_memory: false, reverts: true }
                    .encode_to_vec(),
            ],
        ),
        call("Config/Report", vec![wire::ConfigReportRequest { node: node(), reports: vec![report] }.encode_to_vec()]),
        call("Collectors/Watch", vec![wire::WatchCollectorsRequest { node: node() }.encode_to_vec()]),
        call("Sessions/WatchKills", vec![wire::WatchKillsRequest { node: node() }.encode_to_vec()]),
        call(
            "Sessions/ReportKill",
            vec![wire::KillReport { node: node(), id: 1, progress: 1, ..Default::default() }.encode_to_vec()],
        ),
        call("Access/LogIn", vec![wire::LogInRequest { user: "a".into(), password: "b".into() }.encode_to_vec()]),
        call(
            "Access/CreateToken",
            vec![
                wire::CreateTokenRequest { node_type: "tikv".into(), ttl_ms: 1_000, uses: 1, ..Default::default() }
                    .encode_to_vec(),
            ],
        ),
        call(
            "Access/Enroll",
            vec![
                wire::EnrollRequest {
                    secret: vec![1; 32],
                    node: node(),
                    public_key: vec![4; 65],
                    ..Default::default()
                }
                .encode_to_vec(),
            ],
        ),
        call("Access/Renew", vec![wire::RenewRequest { public_key: vec![4; 65] }.encode_to_vec()]),
        call("Admin/Status", vec![Vec::new()]),
        call("Admin/Backup", vec![wire::BackupRequest { stale: true, history: true }.encode_to_vec()]),
        call("Admin/Change", vec![change(wire::change_request::Change::MemberAdd(add)).encode_to_vec()]),
        call(
            "Admin/Change",
            vec![change(wire::change_request::Change::NodeRemove(wire::NodeRemove { node: node() })).encode_to_vec()],
        ),
        call(
            "Replica/ReadIndex",
            vec![wire::ReadIndexRequest { cluster_id: CLUSTER, from: 1, round: 1, term: Some(1) }.encode_to_vec()],
        ),
        call(
            "Replica/Relay",
            vec![wire::RelayRequest { cluster_id: CLUSTER, from: 1, pushes: vec![push(3)] }.encode_to_vec()],
        ),
        call(
            "Replica/Report",
            vec![
                wire::ReportRequest {
                    fingerprint: None,
                    cluster_id: CLUSTER,
                    progress: Some(progress),
                    stores: vec![wire::KnownStore { replica: 2, store: 2 }],
                    addr: String::new(),
                    to: 1,
                }
                .encode_to_vec(),
            ],
        ),
        call(
            "Replica/Propose",
            vec![wire::ProposeRequest { cluster_id: CLUSTER, command: vec![1, 0, 1, 2, 0] }.encode_to_vec()],
        ),
        call("Replica/Promised", vec![wire::PromisedRequest { cluster_id: CLUSTER }.encode_to_vec()]),
        call("Replica/Owns", vec![wire::OwnsRequest { cluster_id: CLUSTER, store: 1, process: 0 }.encode_to_vec()]),
        call(
            "Replica/Kill",
            vec![
                wire::KillRequest { cluster_id: CLUSTER, query_id: 1, ..wire::KillRequest::default() }.encode_to_vec(),
            ],
        ),
    ]
}
