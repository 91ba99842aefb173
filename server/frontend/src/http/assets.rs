//! The web console's static files, which are embedded in the binary.
//!
//! Their URLs are the same in every version. Browsers therefore revalidate each file by its content hash before they use
//! it, and load the new console after an upgrade.

use std::io::Write;

use axum::Router;
use axum::extract::{Extension, State};
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH,
    REFERRER_POLICY, VARY,
};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::sync::OnceCell;
use xxhash_rust::xxh3::xxh3_128;

use super::api::QueryApi;
use super::auth::Caller;
use super::origin;
use super::problem::Problem;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const OPENER_POLICY: HeaderName = HeaderName::from_static("cross-origin-opener-policy");

struct Asset {
    path: &'static str,
    media_type: &'static str,
    bytes: &'static [u8],
    encoded: OnceCell<Encoded>,
}

/// An asset's ETag and gzipped contents. They are computed once, so that unauthenticated requests cannot keep the
/// replica busy with compression.
struct Encoded {
    etag: String,
    gzip: Vec<u8>,
}

macro_rules! asset {
    ($path:literal, $file:literal, $media_type:literal) => {
        Asset {
            path: $path,
            media_type: $media_type,
            bytes: include_bytes!(concat!("../../../console/dist/", $file)),
            encoded: OnceCell::const_new(),
        }
    };
}

static ASSETS: [Asset; 7] = [
    asset!("/", "index.html", "text/html; charset=utf-8"),
    asset!("/console/app.js", "app.js", "text/javascript; charset=utf-8"),
    asset!("/console/app.css", "app.css", "text/css; charset=utf-8"),
    asset!("/console/vendor.js", "vendor.js", "text/javascript; charset=utf-8"),
    asset!("/console/vendor.css", "vendor.css", "text/css; charset=utf-8"),
    asset!("/console/licenses.txt", "licenses.txt", "text/plain; charset=utf-8"),
    asset!("/console/favicon.svg", "favicon.svg", "image/svg+xml"),
];

pub(super) fn routes(api: QueryApi) -> Router {
    let add = |routes: Router<QueryApi>, asset: &'static Asset| {
        let handler = move |State(api): State<QueryApi>, Extension(caller): Extension<Caller>, head: Parts| async move {
            asset.serve(&api, &caller, &head).await
        };
        routes.route(asset.path, get(handler))
    };
    ASSETS.iter().fold(Router::new(), add).with_state(api)
}

impl Asset {
    /// Serves this asset. Any origin may link to the console, because its files hold no data and the content security
    /// policy forbids framing them.
    async fn serve(&'static self, api: &QueryApi, caller: &Caller, head: &Parts) -> Result<Response, Problem> {
        // A login form on a plaintext page would send the password in the clear. TLS is on the same port.
        if api.lacks_tls(caller)
            && let Ok(authority) = origin::host(head).parse::<Authority>()
            && let Some(port) = authority.port_u16()
        {
            return Ok(
                Redirect::temporary(&format!("https://{}:{port}{}", authority.host(), self.path)).into_response()
            );
        }
        api.check_connection(caller, head, true)?;
        let Encoded { etag, gzip } = self.encoded().await?;
        let headers = [
            (ETAG, etag.as_str()),
            (CACHE_CONTROL, "no-cache"),
            (VARY, "accept-encoding"),
            (CONTENT_SECURITY_POLICY, POLICY),
            (OPENER_POLICY, "same-origin"),
            // With no-referrer, browsers can send `Origin: null`.
            (REFERRER_POLICY, "same-origin"),
        ];
        let is_current = |tag: &str| tag == "*" || tag.trim_start_matches("W/") == etag.trim_start_matches("W/");
        let media_type = [(CONTENT_TYPE, self.media_type)];
        Ok(if items(&head.headers, IF_NONE_MATCH).any(is_current) {
            (StatusCode::NOT_MODIFIED, headers).into_response()
        } else if items(&head.headers, ACCEPT_ENCODING).any(accepts_gzip) {
            (headers, media_type, [(CONTENT_ENCODING, "gzip")], gzip.as_slice()).into_response()
        } else {
            (headers, media_type, self.bytes).into_response()
        })
    }

    async fn encoded(&'static self) -> Result<&'static Encoded, Problem> {
        let encode = move || {
            let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
            gzip.write_all(self.bytes)?;
            // The tag is weak because both encodings share it.
            Ok::<_, std::io::Error>(Encoded {
                etag: format!("W/\"{:032x}\"", xxh3_128(self.bytes)),
                gzip: gzip.finish()?,
            })
        };
        let encoded = self.encoded.get_or_try_init(|| async move { tokio::task::spawn_blocking(encode).await? }).await;
        encoded.map_err(|error| unum_sql::Error::Internal(format!("cannot compress {}: {error}", self.path)).into())
    }
}

/// The items of a comma-separated header.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

/// Whether an item of `Accept-Encoding` names gzip with a weight above zero.
fn accepts_gzip(item: &str) -> bool {
    let (coding, weight) = item.split_once(';').unwrap_or((item, "q=1"));
    coding.trim().eq_ignore_ascii_case("gzip") && weight.contains(|c| matches!(c, '1'..='9'))
}
