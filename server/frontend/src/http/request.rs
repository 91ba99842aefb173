//! Parsing of `/v1/query` requests: the statement and its result options.
//!
//! A request is either a JSON object, or SQL in the body with options in the query string.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_ENCODING};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_body_util::BodyExt;
use serde::Deserialize;
use serde::de::{DeserializeOwned, MapAccess, Visitor};
use serde_json::{Map, Value as Json};
use sha2::{Digest, Sha256};
use unum_common::text::hex;
use unum_proto::model::limits::{MESSAGE_BYTES_MAX, PARAMETERS_MAX};
use unum_proto::model::{Query, SqlSession, Value};

use super::json_fields::mistyped;
use super::problem::Problem;
use super::response::{BigInt, Format};

/// How long the body of a request may take.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for discarding the body of a rejected request.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Limits how much of a rejected request is read and discarded. A client that is still sending would miss the error.
const REFUSED_BYTES_MAX: usize = 8 * MESSAGE_BYTES_MAX;

/// The header that makes a change idempotent.
const CHANGE_KEY: &str = "idempotency-key";

/// The header with the milliseconds since a retry's first attempt began.
const RETRY_AGE: &str = "unum-retry-age-ms";

/// The header with which a client says that its caller expects to commit or roll back.
const AUTOCOMMIT: &str = "unum-autocommit";

const CHANGE_KEY_BYTES_MAX: usize = 1024;

/// Maximum number of significant decimal digits in an `f64`.
const DIGITS_MAX: usize = 17;

const EXAMPLE: &str = r#"{"sql": "SELECT ?", "params": ["a"], "timeout_ms": 5000}"#;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Said {
    sql: Option<String>,
    params: Option<Vec<Json>>,
    schema: String,
    consistency: Option<String>,
    min_revision: u64,
    timeout_ms: u32,
    format: Option<Format>,
    bigint: BigInt,
    interval_ms: Option<u32>,
}

/// A parsed query request.
#[derive(Debug)]
pub(super) struct ParsedRequest {
    pub query: Query,
    /// The response format.
    pub format: Format,
    /// How large integers are encoded.
    pub bigint: BigInt,
    /// The time between the runs of a watch.
    pub interval_ms: Option<u32>,
}

impl ParsedRequest {
    /// Reads a client's request.
    ///
    /// # Errors
    /// If the request is too large or invalid.
    pub(super) async fn read(head: &Parts, body: Body, user: String) -> Result<Self, Problem> {
        let body = whole(head, body, MESSAGE_BYTES_MAX, "bind long values, or push them").await?;
        let body = unum_proto::text::decode(&body)
            .map_err(|invalid| Problem::wrong(format!("the body is not uncompressed text: {invalid}")))?
            .into_owned();
        let reads_only = head.method != Method::POST;
        let mut said = in_query(head.uri.query().unwrap_or_default())?;
        // No SQL statement starts with a brace.
        if body.trim_start().starts_with('{') {
            let Members(more) = read_json(&body).map_err(|why| {
                Problem::wrong(format!("the body is not a valid JSON object: {why}; or send plain SQL as the body"))
            })?;
            more.into_iter().try_for_each(|(name, value)| add(&mut said, name, value))?;
        } else if !body.is_empty() {
            add(&mut said, "sql".to_owned(), Json::String(body))?;
        }
        let options = Json::Object(said);
        let said = Said::deserialize(&options).map_err(|error| {
            let why = mistyped::<Said>(&options).unwrap_or_else(|| error.to_string());
            Problem::wrong(format!("invalid request option: {why}; follow the form {EXAMPLE}"))
        })?;
        let wrong = |invalid: unum_proto::model::Invalid| Problem::wrong(invalid.to_string());
        let sql = said
            .sql
            .ok_or_else(|| Problem::wrong("the request has no statement; send it as the body, or as \"sql\""))?;
        let mut query = Query::new(sql, said.timeout_ms).map_err(wrong)?;
        if let Some(consistency) = said.consistency {
            query.consistency = consistency.parse().map_err(wrong)?;
        }
        let params = said.params.unwrap_or_default();
        if params.len() > PARAMETERS_MAX {
            return Err(Problem::wrong(format!(
                "the request has {} parameters; the limit is {PARAMETERS_MAX}: split the query, or push the values",
                params.len()
            )));
        }
        query.parameters = params.into_iter().map(value).collect::<Result<_, _>>()?;
        query.min_revision = said.min_revision;
        let mut variables = BTreeMap::new();
        if reads_only {
            variables.insert(unum_sql::READ_ONLY.to_owned(), "1".to_owned());
        }
        match head.headers.get(AUTOCOMMIT).map(HeaderValue::as_bytes) {
            None | Some(b"1") => {}
            Some(b"0") => drop(variables.insert(unum_sql::AUTOCOMMIT.to_owned(), "0".to_owned())),
            Some(_) => return Err(Problem::wrong(format!("the header {AUTOCOMMIT} must be 0 or 1"))),
        }
        query.session = SqlSession::new(said.schema, variables, Vec::new()).map_err(wrong)?;
        if let Some(key) = change_key(&head.headers)? {
            // Hash the header, which may be binary or longer than a change key.
            query.change_key = hex(Sha256::digest(key));
        }
        if let Some(age) = head.headers.get(RETRY_AGE) {
            let age_ms = age.to_str().ok().and_then(|age| age.parse::<u32>().ok());
            let age_ms =
                age_ms.ok_or_else(|| Problem::wrong(format!("the header {RETRY_AGE} must be a whole number")))?;
            query.retry_age = Duration::from_millis(age_ms.into());
        }
        query.user = user;
        let accepted = head.headers.get_all(ACCEPT).iter().filter_map(|accepted| accepted.to_str().ok());
        let format = said.format.or_else(|| Format::accepted(accepted.flat_map(|accepted| accepted.split(','))));
        let format = format.ok_or_else(|| {
            let why = "the Accept header excludes every result format; accept application/json or text/csv";
            Problem::wrong(why).with_status(StatusCode::NOT_ACCEPTABLE)
        })?;
        Ok(Self { query, format, bigint: said.bigint, interval_ms: said.interval_ms })
    }
}

/// Returns the value of the `Idempotency-Key` header, if present.
pub(super) fn change_key(headers: &HeaderMap) -> Result<Option<&[u8]>, Problem> {
    let mut keys = headers.get_all(CHANGE_KEY).iter().map(HeaderValue::as_bytes);
    let (key, other) = (keys.next(), keys.next());
    match key {
        // An empty key would be shared by every client that forgot to set one.
        Some(key) if key.is_empty() || key.len() > CHANGE_KEY_BYTES_MAX || other.is_some() => {
            Err(Problem::wrong(format!(
                "{CHANGE_KEY} must have a single value of 1 to {CHANGE_KEY_BYTES_MAX} bytes; send a new UUID for each change"
            )))
        }
        key => Ok(key),
    }
}

/// Reads a JSON body of at most `bytes_max` bytes. Errors show the valid body `example`.
pub(super) async fn json_body<T: DeserializeOwned>(
    head: &Parts,
    body: Body,
    bytes_max: usize,
    example: &str,
) -> Result<T, Problem> {
    let body = whole(head, body, bytes_max, "send a smaller one").await?;
    serde_json::from_slice(&body).map_err(|error| {
        let field = serde_json::from_slice(&body).ok().and_then(|object| mistyped::<T>(&object));
        let why = field.unwrap_or_else(|| error.to_string());
        Problem::wrong(format!("invalid JSON body: {why}; follow the form {example} (see /v1/openapi.json)"))
    })
}

/// Reads an uncompressed body. `remedy` completes the error for one that exceeds `bytes_max`.
pub(super) async fn whole(head: &Parts, body: Body, bytes_max: usize, remedy: &str) -> Result<Vec<u8>, Problem> {
    check_encoding(head)?;
    in_time(read(body, bytes_max)).await?.ok_or_else(|| too_large(bytes_max, remedy))
}

pub(super) fn check_encoding(head: &Parts) -> Result<(), Problem> {
    if let Some(encoding) = head.headers.get(CONTENT_ENCODING).filter(|encoding| *encoding != "identity") {
        let why = format!("unsupported Content-Encoding {encoding:?}; send the body uncompressed");
        return Err(Problem::wrong(why).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE));
    }
    Ok(())
}

/// Awaits the reading of a body for at most `BODY_TIMEOUT`.
pub(super) async fn in_time<T>(reading: impl Future<Output = Result<T, axum::Error>>) -> Result<T, Problem> {
    let late = |_| {
        Problem::wrong("timed out reading the request body; check Content-Length")
            .with_status(StatusCode::REQUEST_TIMEOUT)
    };
    let read = tokio::time::timeout(BODY_TIMEOUT, reading).await.map_err(late)?;
    // A truncated statement could have a different meaning.
    read.map_err(|error| Problem::wrong(format!("the request body is incomplete: {error}; send it again")))
}

pub(super) fn too_large(bytes_max: usize, remedy: &str) -> Problem {
    let why = format!("the request is larger than {bytes_max} bytes; {remedy}");
    Problem::wrong(why).with_status(StatusCode::PAYLOAD_TOO_LARGE)
}

/// Briefly discards a rejected request's body, since clients do not read the response while sending.
pub(super) async fn drain(body: Body) {
    drain_up_to(body, REFUSED_BYTES_MAX).await;
}

pub(super) async fn drain_up_to(body: Body, bytes_max: usize) {
    let mut body = http_body_util::Limited::new(body, bytes_max);
    let discard = async { while body.frame().await.is_some_and(|frame| frame.is_ok()) {} };
    // A client that sends for longer may miss the error.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, discard).await;
}

/// Discards a body while the response is sent, for clients that read it only after sending everything. The task ends
/// with the connection, when the client pauses for `DRAIN_TIMEOUT`, or after `BODY_TIMEOUT`.
pub(super) fn drain_in_background(mut body: Body) {
    let discard = async move { while let Ok(Some(Ok(_))) = tokio::time::timeout(DRAIN_TIMEOUT, body.frame()).await {} };
    tokio::spawn(tokio::time::timeout(BODY_TIMEOUT, discard));
}

/// Reads a body, or returns `None` if it exceeds `max`, after discarding part of the excess.
async fn read(mut body: Body, max: usize) -> Result<Option<Vec<u8>>, axum::Error> {
    let (mut bytes, mut seen) = (Vec::new(), 0);
    while let Some(frame) = body.frame().await {
        let Ok(piece) = frame?.into_data() else { continue };
        seen += piece.len();
        if seen <= max {
            bytes.extend_from_slice(&piece);
        } else if seen > max + REFUSED_BYTES_MAX {
            break;
        }
    }
    Ok((seen <= max).then_some(bytes))
}

/// The members of a JSON object, including duplicates.
struct Members(Vec<(String, Json)>);

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Seen;

        impl<'de> Visitor<'de> for Seen {
            type Value = Members;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Members, A::Error> {
                let mut members = Vec::new();
                while let Some(member) = map.next_entry()? {
                    members.push(member);
                }
                Ok(Members(members))
            }
        }

        deserializer.deserialize_map(Seen)
    }
}

/// Parses JSON, rejecting numbers that would lose precision and so match the wrong rows.
fn read_json<T: DeserializeOwned>(json: &str) -> Result<T, String> {
    if let Some(number) = numbers(json).find(|number| !is_kept(number)) {
        return Err(format!("{number} cannot be represented without losing digits; send it as a string"));
    }
    serde_json::from_str(json).map_err(|error| error.to_string())
}

/// The tokens outside strings that may be numbers.
fn numbers(json: &str) -> impl Iterator<Item = &str> {
    let (mut in_text, mut is_escaped) = (false, false);
    let is_of_another = move |c: char| {
        let is_in_text = in_text || c == '"';
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = in_text,
            '"' => in_text = !in_text,
            _ => {}
        }
        is_in_text || !(c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E'))
    };
    json.split(is_of_another)
}

/// Whether a number can be parsed without losing digits.
fn is_kept(number: &str) -> bool {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    let digits = mantissa.chars().filter(char::is_ascii_digit).collect::<String>();
    digits.trim_matches('0').len() <= DIGITS_MAX || number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok()
}

fn add(said: &mut Map<String, Json>, name: String, value: Json) -> Result<(), Problem> {
    match said.contains_key(&name) {
        true => Err(Problem::wrong(format!("{name} is specified twice; send it once, in the URL or the body"))),
        false => {
            said.insert(name, value);
            Ok(())
        }
    }
}

/// Parses the query string's parameters.
fn in_query(query: &str) -> Result<Map<String, Json>, Problem> {
    let mut said = Map::new();
    if percent_encoding::percent_decode_str(query).decode_utf8().is_err() {
        return Err(Problem::wrong("the query string is not valid UTF-8; percent-encode it as UTF-8"));
    }
    for (name, text) in url::form_urlencoded::parse(query.as_bytes()) {
        let value = match name.as_ref() {
            "params" | "min_revision" | "timeout_ms" | "interval_ms" => read_json(&text).map_err(|why| {
                Problem::wrong(format!("{name} must be valid JSON, got {text:?}: {why}; use values as in {EXAMPLE}"))
            })?,
            _ => Json::String(text.into_owned()),
        };
        add(&mut said, name.into_owned(), value)?;
    }
    Ok(said)
}

fn value(json: Json) -> Result<Value, Problem> {
    Ok(match json {
        Json::Null => Value::Null,
        Json::Bool(truth) => Value::Bool(truth),
        Json::Number(number) => match (number.as_i64(), number.as_u64(), number.as_f64()) {
            (Some(number), ..) => Value::Int64(number),
            (_, Some(number), _) => Value::UInt64(number),
            (.., Some(number)) => Value::Float64(number),
            _ => return Err(Problem::wrong(format!("parameter {number} is out of range; send it as a string"))),
        },
        Json::String(text) => Value::Text(text),
        Json::Array(_) | Json::Object(_) => {
            return Err(Problem::wrong(format!(
                "parameter {json} must be a string, number, boolean or null; for a list, write one ? per item"
            )));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_would_lose_precision_are_rejected() {
        for kept in [
            "18446744073709551615",
            "-9223372036854775808",
            "0.1",
            "1e300",
            "1000000000000000000000",
            "true",
            "\"12345678901234567890123\\\"1\"",
        ] {
            assert!(read_json::<Json>(&format!("[{kept}]")).is_ok(), "{kept}");
        }
        for other in ["18446744073709551617", "0.1234567890123456789", "\"\\\\\",18446744073709551617"] {
            assert!(read_json::<Json>(&format!("[{other}]")).is_err(), "{other}");
        }
    }
}
