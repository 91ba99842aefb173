//! Reading the body of a push within its memory reservation.

use axum::body::{Body, HttpBody};
use http_body_util::BodyExt;
use unum_parsers::TEXT_BYTES_MAX;

use super::memory::{Pool, Reservation, SMALL_BODY_BYTES_MAX};
use crate::frontend::http::problem::Problem;
use crate::frontend::http::request::{drain_in_background, in_time, too_large};

/// Reads a body and reserves the memory to parse it. On failure, `body` keeps what the caller must drain.
pub(super) async fn receive(body: &mut Body, pool: &Pool) -> Result<(Vec<u8>, Reservation), Problem> {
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
    let reservation = pool.reserve_large().await?;
    // A growing buffer would be resident twice while it is copied, whereas unused capacity is not resident at all. The
    // bytes already read from a chunked body add room for the piece that exceeds the limit.
    bytes.reserve_exact(declared.unwrap_or(TEXT_BYTES_MAX));
    if !in_time(read(body, &mut bytes, TEXT_BYTES_MAX)).await? {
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

fn reject(body: &mut Body) -> Problem {
    drain_in_background(std::mem::take(body));
    too_large(TEXT_BYTES_MAX, "push fewer rows")
}
