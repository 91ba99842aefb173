//! The Arrow Flight SQL frontend for notebooks, data frames and other columnar clients, served on the gRPC port.
//!
//! A client submits a statement and receives the result schema and a ticket for fetching the rows. Statements run
//! through [`unum_service::query`]. No state is kept between requests: the client holds prepared statements
//! (`ticket`) and session options (`session`). `catalog` and `sql_info` serve metadata; `results` handles rows and
//! bound parameters.

mod catalog;
mod options_wire;
mod results;
mod running;
mod session;
mod sql_info;
mod ticket;
mod types;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use arrow::ipc::writer::IpcWriteOptions;
use arrow_flight::flight_service_server::{FlightService, FlightServiceServer};
use arrow_flight::sql::{
    ActionCancelQueryRequest, ActionCancelQueryResult, ActionClosePreparedStatementRequest,
    ActionCreatePreparedStatementRequest, ActionCreatePreparedStatementResult, Any, Command,
    DoPutPreparedStatementResult, DoPutUpdateResult, ProstMessageExt, TicketStatementQuery,
};
use arrow_flight::{
    Action, ActionType, CancelFlightInfoRequest, CancelFlightInfoResult, CancelStatus, Criteria, Empty, FlightData,
    FlightDescriptor, FlightEndpoint, FlightInfo, HandshakeRequest, HandshakeResponse, IpcMessage, PollInfo, PutResult,
    SchemaAsIpc, SchemaResult, Ticket,
};
use bytes::Bytes;
use futures::stream::{self, StreamExt};
use prost::Message;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::Query;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_service::auth::login::LogInService;
use unum_service::auth::principal::Requester;
use unum_service::query::{Part, QueryService};
use unum_sql::Bound;

use self::options_wire::{CloseResult, NotSet, Of, OptionValue, SessionOptions, SetResult, Why};
use self::running::Running;
use self::session::{OptionError, Options};
use self::types::client_schema;
use super::credentials::Claim;
use super::grpc::authorization::requester;
use super::grpc::replies::replies;
use super::grpc::service::{ResponseStream, service};
use super::grpc::status::{from_log_in, from_query};

/// The supported Flight actions and their descriptions.
const ACTIONS: [(&str, &str); 7] = [
    ("CreatePreparedStatement", "Create a prepared statement"),
    ("ClosePreparedStatement", "Close a prepared statement"),
    ("CancelFlightInfo", "Cancel a statement whose result is being read"),
    ("CancelQuery", "Cancel a statement (for older clients)"),
    ("SetSessionOptions", "Set the session options consistency, min_revision, schema or timeout"),
    ("GetSessionOptions", "Return the session options"),
    ("CloseSession", "Close the session"),
];

/// Flight, as a service of a gRPC server.
pub(super) fn service(queries: Arc<QueryService>, log_ins: LogInService) -> FlightServiceServer<impl FlightService> {
    FlightServiceServer::new(FlightApi { queries, log_ins, running: Running::default() })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(usize::MAX)
}

#[derive(Debug)]
struct FlightApi {
    queries: Arc<QueryService>,
    log_ins: LogInService,
    running: Running,
}

fn once<T: Send + 'static>(answer: T) -> Response<ResponseStream<T>> {
    Response::new(stream::iter([Ok(answer)]).boxed())
}

/// Decodes a Flight SQL command.
fn command(bytes: &[u8]) -> Result<Command, Status> {
    let wrong = |why: &dyn std::fmt::Display| Status::invalid_argument(format!("invalid Flight SQL command: {why}"));
    let any = Any::decode(bytes).map_err(|e| wrong(&e))?;
    if any.type_url.is_empty() {
        return Err(wrong(&"the type URL is empty"));
    }
    Command::try_from(any).map_err(|e| wrong(&e))
}

/// Binds one row of parameters to a prepared statement.
fn with_values(query: &Query, bound: Vec<Bound>) -> Result<Query, Status> {
    let (sql, parameters) = unum_sql::with_literals(&query.sql, bound).map_err(|error| from_query(error.into()))?;
    Ok(Query { sql, parameters, ..query.clone() })
}

fn not_served(command: &Command) -> Status {
    let name = command.type_url().rsplit(['.', '/']).next().unwrap_or_default();
    Status::unimplemented(format!("command {name:?} is not supported"))
}

fn schema_bytes(schema: &Schema) -> Result<Bytes, Status> {
    let message = IpcMessage::try_from(SchemaAsIpc::new(schema, &IpcWriteOptions::default()));
    message.map(|message| message.0).map_err(|e| Status::internal(format!("internal error: {e}")))
}

/// Decodes an action body, which Flight SQL wraps in `Any`.
fn packed<T: ProstMessageExt>(body: &[u8]) -> Result<T, Status> {
    let wrong = || Status::invalid_argument(format!("the action body must be a {}", T::type_url()));
    Any::decode(body).ok().and_then(|any| any.unpack().ok().flatten()).ok_or_else(wrong)
}

impl FlightApi {
    /// Resolves a descriptor to a ticket and its result schema.
    async fn asked(&self, request: &Request<FlightDescriptor>) -> Result<(Bytes, Bytes), Status> {
        let (requester, options) = (requester(request)?, Options::of(request.metadata())?);
        let command = command(&request.get_ref().cmd)?;
        let query = match &command {
            Command::CommandStatementQuery(statement) => options.ask(statement.query.clone(), &requester)?,
            Command::CommandPreparedStatementQuery(prepared) => {
                ticket::opened(&prepared.prepared_statement_handle, &requester)?
            }
            other => {
                let columns = catalog::columns(other).ok_or_else(|| not_served(other))?;
                return Ok((schema_bytes(&columns)?, request.get_ref().cmd.clone()));
            }
        };
        let columns = self.queries.describe(query.clone(), requester.clone()).await.map_err(from_query)?.schema;
        let ticket = TicketStatementQuery { statement_handle: ticket::ticket(query, &requester) };
        // Send no schema for a write, so that clients wait for it and take the schema from its result.
        let columns = match columns.fields().is_empty() {
            true => Bytes::new(),
            false => schema_bytes(&client_schema(&columns))?,
        };
        Ok((columns, ticket.as_any().encode_to_vec().into()))
    }

    /// Runs a statement to its end; returns how many rows it had.
    async fn run(&self, query: Query, requester: &Requester) -> Result<i64, Status> {
        let result = self.queries.execute(query, requester.clone()).await.map_err(from_query)?;
        let (_, mut parts) = result.head().await.map_err(from_query)?;
        loop {
            if let Part::End(footer) = parts.next().await.map_err(from_query)? {
                results::without_session(&footer)?;
                let rows = footer.written.map_or(footer.rows, |written| written.matched);
                return Ok(rows.try_into().unwrap_or(i64::MAX));
            }
        }
    }

    async fn prepare(&self, sql: String, requester: &Requester, options: &Options) -> Result<Vec<u8>, Status> {
        let query = options.ask(sql, requester)?;
        let values = unum_sql::parameters(&query.sql).map_err(|error| from_query(error.into()))?;
        let handle = ticket::prepared(&query, requester);
        let columns = self.queries.describe_prepared(query, values, requester.clone()).await.map_err(from_query)?;
        let columns = client_schema(&columns.schema);
        // Parameters may have any type. Declare them as strings, which are coerced to the type they are compared with.
        let parameters: Vec<_> = (1..=values).map(|at| Field::new(at.to_string(), DataType::Utf8, true)).collect();
        let result = ActionCreatePreparedStatementResult {
            prepared_statement_handle: handle,
            dataset_schema: schema_bytes(&columns)?,
            parameter_schema: if values == 0 { Bytes::new() } else { schema_bytes(&Schema::new(parameters))? },
        };
        Ok(result.as_any().encode_to_vec())
    }

    /// Cancels the statements running for a ticket.
    fn cancel(&self, info: Option<FlightInfo>, requester: &Requester) -> Result<CancelStatus, Status> {
        let tickets = info.into_iter().flat_map(|info| info.endpoint).filter_map(|endpoint| endpoint.ticket);
        let mut cancelled = CancelStatus::NotCancellable;
        for ticket in tickets {
            if let Command::TicketStatementQuery(ticket) = command(&ticket.ticket)?
                && let (query, _) = ticket::decode_ignoring_expiry(&ticket.statement_handle, requester)?
                && self.running.cancel(&(requester.who.to_string(), query.change_key))
            {
                cancelled = CancelStatus::Cancelled;
            }
        }
        Ok(cancelled)
    }
}

/// Applies session options and returns those that were rejected.
fn set(options: &mut Options, asked: SessionOptions) -> SetResult {
    let text = |value: OptionValue| match value.value {
        None => Some(String::new()),
        Some(Of::Text(text)) => Some(text),
        Some(Of::Int(number)) => Some(number.to_string()),
        Some(Of::Double(number)) => Some(number.to_string()),
        Some(Of::Bool(_) | Of::List(_)) => None,
    };
    let mut errors = std::collections::BTreeMap::new();
    for (name, value) in asked.options {
        let set = text(value).ok_or(OptionError::Value(String::new())).and_then(|value| options.set(&name, &value));
        let why = match set {
            Ok(()) => continue,
            Err(OptionError::Name(_)) => Why::InvalidName,
            Err(OptionError::Value(_)) => Why::InvalidValue,
        };
        errors.insert(name, NotSet { why: why.into() });
    }
    SetResult { errors }
}

service! {
    impl FlightService => FlightApi;
    type HandshakeStream = ResponseStream<HandshakeResponse>;
    type ListFlightsStream = ResponseStream<FlightInfo>;
    type DoGetStream = ResponseStream<FlightData>;
    type DoPutStream = ResponseStream<PutResult>;
    type DoActionStream = ResponseStream<arrow_flight::Result>;
    type ListActionsStream = ResponseStream<ActionType>;
    type DoExchangeStream = ResponseStream<FlightData>;
    fn handshake(Streaming<HandshakeRequest>) -> ResponseStream<HandshakeResponse>;
    fn get_flight_info(FlightDescriptor) -> FlightInfo;
    fn get_schema(FlightDescriptor) -> SchemaResult;
    fn do_get(Ticket) -> ResponseStream<FlightData>;
    fn do_put(Streaming<FlightData>) -> ResponseStream<PutResult>;
    fn do_action(Action) -> ResponseStream<arrow_flight::Result>;
    fn list_actions(Empty) -> ResponseStream<ActionType>;
    fn list_flights(Criteria) -> ResponseStream<FlightInfo>;
    fn poll_flight_info(FlightDescriptor) -> PollInfo;
    fn do_exchange(Streaming<FlightData>) -> ResponseStream<FlightData>;
}

impl FlightApi {
    /// Exchanges a password for a token.
    async fn handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Result<Response<ResponseStream<HandshakeResponse>>, Status> {
        let claim = Claim::of(request.metadata().get("authorization").map(|header| header.as_encoded_bytes()));
        let token = match claim.map_err(|error| Status::unauthenticated(error.to_string()))? {
            // Without authentication, the token is never checked.
            Claim::Password(user, password) if password.is_empty() && !self.log_ins.is_needed() => user,
            Claim::Password(user, password) => {
                let address = request.remote_addr().map_or_else(String::new, |addr| addr.ip().to_string());
                self.log_ins.log_in(&user, password, &address).await.map_err(from_log_in)?.0
            }
            Claim::Token(token) => token,
            Claim::Nothing => {
                return Err(Status::unauthenticated(
                    "authentication required: send a user and password (Authorization: Basic)",
                ));
            }
        };
        let mut response = once(HandshakeResponse { protocol_version: 0, payload: token.clone().into() });
        let header =
            format!("Bearer {token}").parse().map_err(|_| Status::invalid_argument("the user name must be ASCII"))?;
        response.metadata_mut().insert("authorization", header);
        Ok(response)
    }

    async fn get_flight_info(&self, request: Request<FlightDescriptor>) -> Result<Response<FlightInfo>, Status> {
        let (schema, ticket) = self.asked(&request).await?;
        let endpoint = FlightEndpoint::new().with_ticket(Ticket { ticket });
        let info = FlightInfo::new().with_descriptor(request.into_inner()).with_endpoint(endpoint);
        Ok(Response::new(FlightInfo { schema, ..info }))
    }

    async fn get_schema(&self, request: Request<FlightDescriptor>) -> Result<Response<SchemaResult>, Status> {
        let (schema, _) = self.asked(&request).await?;
        Ok(Response::new(SchemaResult { schema }))
    }

    async fn do_get(&self, request: Request<Ticket>) -> Result<Response<ResponseStream<FlightData>>, Status> {
        let (requester, options) = (requester(&request)?, Options::of(request.metadata())?);
        let query = match command(&request.get_ref().ticket)? {
            Command::TicketStatementQuery(ticket) => ticket::opened(&ticket.statement_handle, &requester)?,
            other if catalog::columns(&other).is_none() => return Err(not_served(&other)),
            other => {
                let browser = catalog::Browser { queries: &self.queries, requester: &requester, options: &options };
                let messages = results::written(browser.answer(other).await?)?;
                return Ok(Response::new(stream::iter(messages).map(Ok).boxed()));
            }
        };
        let running = self.running.begin((requester.who.to_string(), query.change_key.clone()));
        let begun = async {
            let result = self.queries.execute(query, requester).await?;
            Ok((result.time(), result.head().await?))
        };
        let (time, (head, parts)) = tokio::select! {
            begun = begun => begun.map_err(from_query)?,
            cancelled = running.cancelled() => return Err(cancelled),
        };
        let (revision, replica) = (head.header.revision, u64::from(head.header.replica));
        let (outbox, replies) = replies();
        tokio::spawn(async move {
            let sent = tokio::select! {
                sent = results::send(&head.schema, parts, &outbox) => sent,
                error = time.over() => Err(from_query(error)),
                cancelled = running.cancelled() => Err(cancelled),
            };
            outbox.ended(sent);
        });
        let mut response = Response::new(replies.boxed());
        response.metadata_mut().insert("unum-revision", revision.into());
        response.metadata_mut().insert("unum-replica", replica.into());
        Ok(response)
    }

    async fn do_put(
        &self,
        request: Request<Streaming<FlightData>>,
    ) -> Result<Response<ResponseStream<PutResult>>, Status> {
        let (requester, options) = (requester(&request)?, Options::of(request.metadata())?);
        let mut messages = request.into_inner();
        let first = messages.message().await?.ok_or_else(|| Status::invalid_argument("the request stream is empty"))?;
        let descriptor = first.flight_descriptor.clone().unwrap_or_default();
        let app_metadata = match command(&descriptor.cmd)? {
            Command::CommandStatementUpdate(update) => {
                let record_count = self.run(options.ask(update.query, &requester)?, &requester).await?;
                DoPutUpdateResult { record_count }.encode_to_vec()
            }
            Command::CommandPreparedStatementUpdate(update) => {
                let query = ticket::unbound(&update.prepared_statement_handle, &requester)?;
                let as_it_is = || vec![query.parameters.iter().cloned().map(Bound::Value).collect()];
                let rows = results::bound(first, messages).await?.unwrap_or_else(as_it_is);
                let (mut record_count, all) = (0, rows.len());
                for (at, bound) in rows.into_iter().enumerate() {
                    let ran = match with_values(&query, bound) {
                        Ok(query) => self.run(query, &requester).await,
                        Err(error) => Err(error),
                    };
                    // Name the failed row in the error, so that the client does not resend the rows that were already
                    // applied.
                    let how_far = |error: Status| match at {
                        0 => error,
                        _ => Status::new(
                            error.code(),
                            format!("row {} of {all} failed (earlier rows were applied): {}", at + 1, error.message()),
                        ),
                    };
                    record_count += ran.map_err(how_far)?;
                }
                DoPutUpdateResult { record_count }.encode_to_vec()
            }
            Command::CommandPreparedStatementQuery(bind) => {
                let query = ticket::unbound(&bind.prepared_statement_handle, &requester)?;
                let mut rows = results::bound(first, messages).await?.unwrap_or_else(|| vec![Vec::new()]);
                let (Some(bound), true) = (rows.pop(), rows.is_empty()) else {
                    return Err(Status::invalid_argument("a query accepts only one row of parameters"));
                };
                let bound = with_values(&query, bound)?;
                let prepared_statement_handle = Some(ticket::bound(&bound, &requester, query.sql));
                DoPutPreparedStatementResult { prepared_statement_handle }.encode_to_vec()
            }
            Command::CommandStatementIngest(_) => {
                let why = "bulk ingestion is not supported; push the table with `unum push` or the SDK";
                return Err(Status::unimplemented(why));
            }
            other => return Err(not_served(&other)),
        };
        Ok(once(PutResult { app_metadata: app_metadata.into() }))
    }

    async fn do_action(
        &self,
        request: Request<Action>,
    ) -> Result<Response<ResponseStream<arrow_flight::Result>>, Status> {
        let (requester, mut options) = (requester(&request)?, Options::of(request.metadata())?);
        let Action { r#type, body } = request.into_inner();
        let malformed = |error: prost::DecodeError| Status::invalid_argument(format!("{}: {error}", r#type));
        let mut session = None;
        let body = match r#type.as_str() {
            "CreatePreparedStatement" => {
                let asked: ActionCreatePreparedStatementRequest = packed(&body)?;
                self.prepare(asked.query, &requester, &options).await?
            }
            "ClosePreparedStatement" => {
                // The server keeps no state for prepared statements.
                packed::<ActionClosePreparedStatementRequest>(&body)?;
                return Ok(Response::new(stream::empty().boxed()));
            }
            "CancelFlightInfo" => {
                let asked = CancelFlightInfoRequest::decode(body).map_err(malformed)?;
                CancelFlightInfoResult { status: self.cancel(asked.info, &requester)?.into() }.encode_to_vec()
            }
            "CancelQuery" => {
                let asked: ActionCancelQueryRequest = packed(&body)?;
                let info = FlightInfo::decode(asked.info).map_err(malformed)?;
                let result = self.cancel(Some(info), &requester)?.into();
                ActionCancelQueryResult { result }.as_any().encode_to_vec()
            }
            "SetSessionOptions" => {
                let result = set(&mut options, SessionOptions::decode(body).map_err(malformed)?);
                session = Some(options.cookie());
                result.encode_to_vec()
            }
            "GetSessionOptions" => {
                let value = |value: &String| OptionValue { value: Some(Of::Text(value.clone())) };
                let options = options.all().iter().map(|(name, set)| (name.clone(), value(set))).collect();
                SessionOptions { options }.encode_to_vec()
            }
            "CloseSession" => {
                session = Some(format!("{}; Max-Age=0", Options::default().cookie()));
                CloseResult { status: 1 }.encode_to_vec()
            }
            other => {
                let known: Vec<_> = ACTIONS.iter().map(|(name, _)| *name).collect();
                return Err(Status::unimplemented(format!(
                    "unknown action {other:?}; supported actions: {}",
                    known.join(", ")
                )));
            }
        };
        let mut response = once(arrow_flight::Result { body: body.into() });
        if let Some(cookie) = session.and_then(|cookie| cookie.parse().ok()) {
            response.metadata_mut().insert("set-cookie", cookie);
        }
        Ok(response)
    }

    async fn list_actions(&self, _: Request<Empty>) -> Result<Response<ResponseStream<ActionType>>, Status> {
        let action = |(name, what): (&str, &str)| ActionType { r#type: name.into(), description: what.into() };
        Ok(Response::new(stream::iter(ACTIONS.map(action).map(Ok)).boxed()))
    }

    async fn list_flights(&self, _: Request<Criteria>) -> Result<Response<ResponseStream<FlightInfo>>, Status> {
        Err(Status::unimplemented("ListFlights is not supported; use CommandGetTables"))
    }

    async fn poll_flight_info(&self, _: Request<FlightDescriptor>) -> Result<Response<PollInfo>, Status> {
        Err(Status::unimplemented("PollFlightInfo is not supported; use GetFlightInfo"))
    }

    async fn do_exchange(
        &self,
        _: Request<Streaming<FlightData>>,
    ) -> Result<Response<ResponseStream<FlightData>>, Status> {
        Err(Status::unimplemented("DoExchange is not supported"))
    }
}
