//! Shortens error messages that would not fit in a header. Clients report oversized headers as a broken connection.
//!
//! This works on responses, so that it covers every service, and errors that end a stream.

use http_body_util::BodyExt as _;
use hyper::Response;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use tonic::body::Body;

const MESSAGE: HeaderName = HeaderName::from_static("grpc-message");

/// The size limit of a percent-encoded message. By default, gRPC's C and Java libraries accept 8 KiB for all headers.
const ENCODED_BYTES_MAX: usize = 6 * 1024;

/// ` … `, percent-encoded.
const ELLIPSIS: &[u8] = b"%20%E2%80%A6%20";

/// Shortens the error message in the response's headers or trailers.
pub(super) fn shortened(mut response: Response<Body>) -> Response<Body> {
    shorten(response.headers_mut());
    response.map(|body| {
        Body::new(body.map_frame(|mut frame| {
            if let Some(trailers) = frame.trailers_mut() {
                shorten(trailers);
            }
            frame
        }))
    })
}

/// Omits the middle, because a message starts with the cause and ends with the remedy.
fn shorten(headers: &mut HeaderMap) {
    let Some(message) = headers.get_mut(MESSAGE).filter(|message| message.len() > ENCODED_BYTES_MAX) else { return };
    let encoded = message.as_bytes();
    let kept = (ENCODED_BYTES_MAX - ELLIPSIS.len()) / 2;
    let head = (0..=kept).rfind(|at| starts_character(encoded, *at)).unwrap_or(0);
    let tail = (encoded.len() - kept..encoded.len()).find(|at| starts_character(encoded, *at)).unwrap_or(encoded.len());
    let short = [&encoded[..head], ELLIPSIS, &encoded[tail..]].concat();
    *message = HeaderValue::from_bytes(&short).expect("parts of a header value are valid");
}

/// Whether `at` is neither inside an escape nor at an escaped UTF-8 continuation byte (`%80` to `%BF`).
fn starts_character(encoded: &[u8], at: usize) -> bool {
    let (before, after) = encoded.split_at(at);
    !matches!(before, [.., b'%'] | [.., b'%', _]) && !matches!(after, [b'%', b'8' | b'9' | b'A' | b'B', ..])
}

#[cfg(test)]
mod tests {
    use tonic::{Code, Status};

    use super::*;

    #[test]
    fn long_message_keeps_both_ends_and_whole_characters() {
        for character in ["a", " ", "%", "ä", "語", "🦀"] {
            for padding in (0..12).map(|bytes| "x".repeat(bytes)) {
                let message = format!("cause{padding}{}{padding}remedy", character.repeat(20_000));
                let response = shortened(Status::invalid_argument(message.as_str()).into_http());
                assert!(response.headers()[MESSAGE].len() <= ENCODED_BYTES_MAX);
                let status = Status::from_header_map(response.headers()).unwrap();
                assert_eq!(status.code(), Code::InvalidArgument);
                let (head, tail) = status.message().split_once(" … ").unwrap();
                assert!(message.starts_with(head) && head.starts_with("cause"), "{head}");
                assert!(message.ends_with(tail) && tail.ends_with("remedy"), "{tail}");
            }
        }
    }

    #[tokio::test]
    async fn message_in_trailers_is_shortened() {
        let mut trailers = HeaderMap::new();
        Status::aborted("x".repeat(20_000)).add_header(&mut trailers).unwrap();
        let frame = Ok::<_, Status>(hyper::body::Frame::<bytes::Bytes>::trailers(trailers));
        let body = Body::new(http_body_util::StreamBody::new(futures::stream::iter([frame])));
        let sent = shortened(Response::new(body)).into_body().collect().await.unwrap();
        assert!(sent.trailers().unwrap()[MESSAGE].len() <= ENCODED_BYTES_MAX);
    }
}
