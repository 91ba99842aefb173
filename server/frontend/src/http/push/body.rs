//! Reading the body of a push within its memory reservation.

use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::StatusCode;
use http_body_util::BodyExt;
use tokio::time::Instant;
use unum_parsers::TEXT_BYTES_MAX;

use super::memory::{Pool, Reservation, SMALL_BODY_BYTES_MAX};
use crate::http::problem::Problem;
use crate::http::request::{drain_in_background, in_time, too_large};

/// While another client waits for its turn, a large body must grow by `PROGRESS_BYTES_MIN` in this time.
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);
const PROGRESS_BYTES_MIN: usize = 256 * 1024;

/// Reads a body and reserves the memory to parse it. On failure, `body` keeps what the caller must drain.
pub(super) async fn receive(body: &mut Body, pool: &Pool, address: &str) -> Result<(Vec<u8>, Reservation), Problem> {
    let declared = body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    if declared.is_some_and(|bytes| bytes > TEXT_BYTES_MAX) {
        return Err(reject(body));
    }
    let mut bytes = Vec::new();
    // A chunked body is small until it proves otherwise.
    if declared.is_none_or(|bytes| bytes <= SMALL_BODY_BYTES_MAX)
        && in_time(read(body, &mut bytes, SMALL_BODY_BYTES_MAX)).await?
    {
        return Ok((bytes, pool.reserve_small().await?));
    }
    let reservation = pool.reserve_large(address).await?;
    // A growing buffer would be resident twice while it is copied, whereas unused capacity is not resident at all. The
    // bytes already read from a chunked body add room for the piece that exceeds the limit.
    bytes.reserve_exact(declared.unwrap_or(TEXT_BYTES_MAX));
    if !in_time(read_large(body, &mut bytes, pool)).await?.ok_or_else(too_slow)? {
        return Err(reject(body));
    }
    Ok((bytes, reservation))
}

/// Appends to `bytes` until they exceed `bytes_max`. Returns whether the body ended before that.
async fn read(body: &mut Body, bytes: &mut Vec<u8>, bytes_max: usize) -> Result<bool, axum::Error> {
    while bytes.len() <= bytes_max {
        let Some(frame) = body.frame().await else {
            *body = Body::empty();
            return Ok(true);
        };
        if let Ok(piece) = frame?.into_data() {
            bytes.extend_from_slice(&piece);
        }
    }
    Ok(false)
}

/// Like [`read`], but returns `None` if the body is so slow that it holds up another client.
async fn read_large(body: &mut Body, bytes: &mut Vec<u8>, pool: &Pool) -> Result<Option<bool>, axum::Error> {
    loop {
        let (before, until) = (bytes.len(), Instant::now() + PROGRESS_PERIOD);
        if let Ok(has_ended) = tokio::time::timeout_at(until, read(body, bytes, TEXT_BYTES_MAX)).await {
            return has_ended.map(Some);
        }
        if bytes.len() - before < PROGRESS_BYTES_MIN && pool.is_large_wanted() {
            return Ok(None);
        }
    }
}

fn too_slow() -> Problem {
    let why = format!(
        "the body arrives at less than {} KiB per second while another large push waits; retry, or push fewer rows",
        PROGRESS_BYTES_MIN / 1024
    );
    Problem::wrong(why).with_status(StatusCode::REQUEST_TIMEOUT)
}

fn reject(body: &mut Body) -> Problem {
    drain_in_background(std::mem::take(body));
    too_large(TEXT_BYTES_MAX, "push fewer rows")
}
