//! Fuzz target for the responses that a client receives from a replica or an impostor. Each must yield a result or an
//! error.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use arrow::array::{Int64Array, RecordBatch, StringArray};
use arrow::ipc::writer::StreamWriter;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};
use unum_client::Client;
use unum_proto::model::{CellsWriter, ValueRef};
use unum_proto::wire::look_up_reply::Outcome;
use unum_proto::wire::query_server::{Query, QueryServer};
use unum_proto::wire::{
    FoundRows, LookUpReply, LookUpRequest, QueryFooter, QueryHeader, QueryReply, QueryRequest, SentBack,
};

use crate::pieces::{joined, pieces};

/// Flags in a piece's first byte: the reply starts a result, ends one, or answers a lookup.
const IS_FIRST: u8 = 1;
const IS_LAST: u8 = 2;
const IS_LOOKED_UP: u8 = 4;

/// A mock server that returns preset replies.
#[derive(Debug, Clone, Default)]
struct Replies(Arc<Mutex<ScriptedReplies>>);

#[derive(Debug, Clone, Default)]
struct ScriptedReplies {
    replies: Vec<QueryReply>,
    /// If `None`, the lookup is declined and the client retries it as a normal query.
    looked_up: Option<Outcome>,
}

impl Replies {
    fn script(&self) -> MutexGuard<'_, ScriptedReplies> {
        self.0.lock()
    }
}

#[tonic::async_trait]
impl Query for Replies {
    type ExecuteStream = BoxStream<'static, Result<QueryReply, Status>>;

    type LookUpStream = BoxStream<'static, Result<LookUpReply, Status>>;

    async fn look_up(
        &self,
        requests: Request<Streaming<LookUpRequest>>,
    ) -> Result<Response<Self::LookUpStream>, Status> {
        let replies = self.clone();
        let sent_back = || Outcome::SentBack(SentBack::Unspecified.into());
        let reply = move |asked: Result<LookUpRequest, Status>| {
            let outcome = replies.script().looked_up.clone().unwrap_or_else(sent_back);
            Ok(LookUpReply { id: asked?.id, outcome: Some(outcome) })
        };
        Ok(Response::new(Box::pin(requests.into_inner().map(reply))))
    }

    async fn execute(&self, _: Request<QueryRequest>) -> Result<Response<Self::ExecuteStream>, Status> {
        let replies = self.script().replies.clone();
        Ok(Response::new(Box::pin(stream::iter(replies.into_iter().map(Ok)))))
    }
}

static FIXTURE: LazyLock<(Runtime, Replies, Client)> = LazyLock::new(|| {
    let runtime = Runtime::new().expect("a runtime");
    let replies = Replies::default();
    let service = QueryServer::new(replies.clone());
    let client = runtime.block_on(async {
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let addr = socket.local_addr().expect("an address").to_string();
        let incoming = TcpIncoming::from(socket).with_nodelay(Some(true));
        tokio::spawn(Server::builder().add_service(service).serve_with_incoming(incoming));
        Client::connect([addr]).await.expect("it listens").with_timeout(Duration::from_millis(200))
    });
    (runtime, replies, client)
});

pub fn run(input: &[u8]) {
    let (runtime, replies, client) = &*FIXTURE;
    let reply = |piece: &[u8]| {
        let (kind, data) = piece.split_first()?;
        let header = QueryHeader { revision: 1, replica: 1, nodes_up: 1, nodes_total: 1 };
        Some(QueryReply {
            header: (kind & IS_FIRST != 0).then_some(header),
            arrow_stream: data.to_vec().into(),
            footer: (kind & IS_LAST != 0).then(QueryFooter::default),
            extra_time_ms: 0,
        })
    };
    let mut said: Vec<QueryReply> = pieces(input).filter_map(reply).collect();
    // Always end the result: a truncated one causes slow retries that add no coverage.
    if let Some(last) = said.last_mut() {
        last.footer.get_or_insert_default();
    }
    let looked_up = pieces(input).find_map(|piece| {
        let (_, data) = piece.split_first().filter(|(kind, _)| *kind & IS_LOOKED_UP != 0)?;
        LookUpReply::decode(data).ok()?.outcome
    });
    *replies.script() = ScriptedReplies { replies: said, looked_up };
    let Ok(result) = runtime.block_on(client.query("SELECT * FROM t WHERE id = 'a'")) else { return };
    result.batches();
    for row in result.rows() {
        for field in result.schema.fields() {
            // Reading a column as the wrong type must not panic.
            let _ = (row.get::<Option<String>>(field.name()), row.get::<Option<i64>>(field.name()));
        }
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let texts = StringArray::from(vec![Some("x"), None, Some("a longer text")]);
    let numbers = Int64Array::from(vec![None, Some(2), Some(i64::MIN)]);
    let batch = RecordBatch::try_from_iter([("text", Arc::new(texts) as _), ("number", Arc::new(numbers) as _)]);
    let batch = batch.expect("two columns of one length");
    let mut whole = StreamWriter::try_new(Vec::new(), &batch.schema()).expect("memory takes it");
    whole.write(&batch).expect("memory takes it");
    let whole = whole.into_inner().expect("memory takes it");
    let piece = |kind: u8, data: &[u8]| [&[kind], data].concat();
    let (begin, end) = whole.split_at(whole.len() / 2);
    let mut values = CellsWriter::default();
    [ValueRef::Text("x"), ValueRef::Null, ValueRef::Null, ValueRef::Int64(2)]
        .into_iter()
        .for_each(|value| values.push(value));
    let found = FoundRows {
        header: Some(QueryHeader { revision: 1, replica: 1, nodes_up: 1, nodes_total: 1 }),
        footer: Some(QueryFooter { rows: 2, ..QueryFooter::default() }),
        columns: 1,
        arrow_schema: whole.clone().into(),
        values: values.finish(),
    };
    let looked_up = LookUpReply { id: 0, outcome: Some(Outcome::Found(found)) };
    vec![
        joined([piece(IS_LOOKED_UP, &looked_up.encode_to_vec())]),
        joined([piece(IS_FIRST | IS_LAST, &whole)]),
        joined([piece(IS_FIRST, begin), piece(0, end), piece(IS_LAST, &[])]),
        joined([piece(IS_FIRST | IS_LAST, &[])]),
    ]
}
