//! Classification of gRPC statuses into `Attempt` outcomes, which determine whether to retry.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use rustls::CertificateError;
use tonic::{Code, ConnectError, Status};
use unum_proto::model::{Diagnostic, DiagnosticCode};
use unum_proto::net::diagnostic;
use unum_proto::syntax_error;

use super::channel::{OtherCluster, TokenRejected};
use super::{Endpoint, OptionNames};
use crate::Error;
use crate::attempt::Attempt;

const ALERT: &str = "received fatal alert: ";

/// The metadata in which an overloaded replica states when to retry.
const PUSHBACK_MS: &str = "grpc-retry-pushback-ms";

/// Classifies a failed call for the retry loop.
pub(super) fn to_attempt(endpoint: &Endpoint, status: &Status) -> Attempt {
    let (addr, message) = (&endpoint.addr, status.message());
    if let Some(other) = sources(status).find_map(|error| error.downcast_ref::<OtherCluster>()) {
        return Attempt::OtherCluster(format!("{addr}: {other}"));
    }
    if let Some(void) = sources(status).find_map(|error| error.downcast_ref::<TokenRejected>()) {
        return Attempt::Retry(format!("{addr}: {void}"));
    }
    match status.code() {
        // A client port never returns this without a message, so the address is a peer port or another service.
        Code::Unimplemented if message.is_empty() => Attempt::Final(Error::Refused(format!(
            "{addr} does not serve clients and may be a peer port; use the replica's --listen address (port 7400 \
             by default)"
        ))),
        // The replica was reached, and rejected the client certificate before it read a request.
        Code::Unavailable if not_connected(status) && sources(status).any(is_certificate_alert) => {
            Attempt::Retry(format!("{addr}: {}", innermost(endpoint, status)))
        }
        Code::Unavailable if not_connected(status) => {
            Attempt::NotReached(format!("{addr}: {}", innermost(endpoint, status)))
        }
        // A status with a source error was generated locally by a broken connection, whatever its code.
        _ if std::error::Error::source(status).is_some() => {
            Attempt::Unknown(format!("{addr}: {}", innermost(endpoint, status)))
        }
        // ABORTED includes killed queries, which must not be retried.
        Code::InvalidArgument
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::ResourceExhausted
        | Code::NotFound
        | Code::Aborted => Attempt::Final(Error::Refused(message.to_owned())),
        Code::PermissionDenied | Code::Unauthenticated => Attempt::Final(Error::NotPermitted(message.to_owned())),
        Code::Internal | Code::DataLoss => Attempt::Final(Error::Protocol(format!("{addr}: {message}"))),
        // These codes guarantee that the request had no effect. A replica returns UNKNOWN if it may have had one.
        Code::Unavailable | Code::FailedPrecondition | Code::DeadlineExceeded => {
            let why = format!("{addr}: {message}");
            match pushback(status) {
                Some(retry_after) => Attempt::Overloaded { why, retry_after },
                None => Attempt::Retry(why),
            }
        }
        _ => Attempt::Unknown(format!("{addr}: {message}")),
    }
}

fn pushback(status: &Status) -> Option<Duration> {
    status.metadata().get(PUSHBACK_MS)?.to_str().ok()?.parse().ok().map(Duration::from_millis)
}

/// Like [`to_attempt`], for the query `sql`, whose failure has a diagnostic.
pub(super) fn to_attempt_at_query(endpoint: &Endpoint, status: &Status, sql: &str) -> Attempt {
    let attempt = to_attempt(endpoint, status);
    let Some(mut diagnostic) = diagnostic::of(status).map(Diagnostic::from) else { return attempt };
    match attempt {
        Attempt::Final(Error::Refused(message)) => {
            // The replica reports no position for an error at the end of the statement.
            if diagnostic.code == DiagnosticCode::Syntax && diagnostic.position.is_none() {
                diagnostic.position = syntax_error::position(&message, Some(sql));
            }
            diagnostic.message = message;
            Attempt::Final(Error::Statement(Box::new(diagnostic)))
        }
        Attempt::Retry(why) => Attempt::Unavailable { why, code: diagnostic.code },
        attempt => attempt,
    }
}

/// Like [`to_attempt_at_query`], for any statement. Every replica rejects an invalid or oversized statement, so earlier
/// attempts cannot have taken effect either. Rejections that depend on the current state use ABORTED instead.
#[cfg(feature = "full")]
pub(super) fn to_attempt_at_statement(endpoint: &Endpoint, status: &Status, sql: &str) -> Attempt {
    match (to_attempt_at_query(endpoint, status, sql), status.code()) {
        (Attempt::Final(error), Code::InvalidArgument | Code::ResourceExhausted) => Attempt::Certain(error),
        // CANCELLED from the replica means that the statement was killed or reached its session's time limit. A status
        // with a source error was generated locally, so it is excluded.
        (Attempt::Unknown(why), Code::Cancelled) if std::error::Error::source(status).is_none() => Attempt::Ended(why),
        (attempt, _) => attempt,
    }
}

/// Whether the status was generated locally by a failure to connect.
fn not_connected(status: &Status) -> bool {
    sources(status).any(|error| error.downcast_ref::<ConnectError>().is_some())
}

fn is_certificate_alert(error: &(dyn std::error::Error + 'static)) -> bool {
    error.to_string().starts_with(ALERT) && certificate_failure(error, OptionNames::OF_COMMAND).is_some()
}

fn sources(status: &Status) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(std::error::Error::source(status), |error| error.source())
}

fn check_port(names: &OptionNames) -> String {
    format!("check that {} has the client port (7400 by default) of a running replica", names.endpoints)
}

fn innermost(endpoint: &Endpoint, status: &Status) -> String {
    let names = endpoint.option_names;
    if let Some(why) = sources(status).find_map(|error| certificate_failure(error, names)) {
        return why;
    }
    let mut error: &dyn std::error::Error = status;
    while let Some(source) = error.source() {
        error = source;
    }
    match error.downcast_ref::<io::Error>() {
        Some(error) if not_connected(status) => connect_failure(&endpoint.addr, error, names),
        _ if not_connected(status) => format!("{error}; {}", check_port(names)),
        _ => format!("{error}; run `unum doctor` in case the replica or network failed, and {}", check_port(names)),
    }
}

/// Describes a failure to connect, and adds a remedy to socket errors. DNS and TLS errors already include an
/// explanation.
pub(super) fn connect_failure(addr: &str, error: &io::Error, names: &OptionNames) -> String {
    let is_local = addr.starts_with("localhost:") || addr.parse().is_ok_and(|addr: SocketAddr| addr.ip().is_loopback());
    let sources = names.endpoint_sources;
    let remedy = match error.kind() {
        ErrorKind::ConnectionRefused if !is_local => format!(
            "check that `unumd serve` is running there, and the port in {sources}; by default it listens only on \
             127.0.0.1, and other hosts need its --listen and --certs (see `unum setup`)"
        ),
        ErrorKind::ConnectionRefused => {
            format!("check that `unumd serve` is running, and that {sources} has its --listen address")
        }
        ErrorKind::TimedOut | ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => {
            "check the address and the firewall".to_owned()
        }
        kind if kind == ErrorKind::UnexpectedEof || error.raw_os_error().is_some() => check_port(names),
        _ => return error.to_string(),
    };
    format!("{error}; {remedy}")
}

/// The failure of an attempt that timed out. The request may still have taken effect.
pub(super) fn late(endpoint: &Endpoint, time: Duration) -> Attempt {
    Attempt::Unknown(no_answer(endpoint, time))
}

/// Describes a request that got no answer in `time`.
pub(crate) fn no_answer(endpoint: &Endpoint, time: Duration) -> String {
    format!(
        "{}: no answer within {} ms; it may be slow or have no quorum, so check the replicas with `unum doctor`{}",
        endpoint.addr,
        time.as_millis(),
        endpoint.option_names.or_raise_timeout
    )
}

/// Describes the certificate failures that `Certificates::connect` does not already explain.
fn certificate_failure(error: &(dyn std::error::Error + 'static), names: &OptionNames) -> Option<String> {
    const HAS_CHAIN: &str = "certificate.pem includes any intermediate CAs";
    let remedy = format!("check that {} refers to certificates issued by this cluster's CA", names.certs);
    let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    if let Some(rustls::Error::InvalidCertificate(invalid)) = inner.and_then(|e| e.downcast_ref::<rustls::Error>()) {
        let why = match invalid {
            // Unum's own checks return I/O errors. Any other is a defect of the certificate.
            CertificateError::Other(why) if why.0.is::<io::Error>() => format!("{why}; {remedy}"),
            CertificateError::Other(why) => format!("{why}; see the replica's log, and reissue its certificate"),
            CertificateError::InvalidPurposeContext { .. } => {
                format!("{invalid}; reissue it with serverAuth and clientAuth")
            }
            CertificateError::UnsupportedSignatureAlgorithmContext { .. } => {
                "unsupported signature algorithm; have it signed with SHA-256".to_owned()
            }
            CertificateError::BadSignature | CertificateError::UnknownIssuer => {
                format!("CA mismatch; {remedy}, and that the replica's {HAS_CHAIN}")
            }
            other => format!("{other}; check the system clock and the replica's certificate"),
        };
        return Some(format!("cannot verify the replica's certificate: {why}"));
    }
    // With TLS 1.3 the replica's alert can arrive after the handshake, through h2, which keeps only its text.
    let text = error.to_string();
    match text.strip_prefix(ALERT)? {
        "CertificateExpired" => Some(
            "the client certificate has expired or is not valid yet; check the clock, or run `unum cert issue`"
                .to_owned(),
        ),
        "UnsupportedCertificate" => Some(
            "the replica rejected the client certificate; reissue it with the extended key usage clientAuth".to_owned(),
        ),
        alert @ ("UnknownCA" | "DecryptError" | "BadCertificate" | "CertificateUnknown") => {
            Some(format!("the replica rejected the client certificate ({alert}); {remedy}, and that {HAS_CHAIN}"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use rustls::{AlertDescription, CertificateError, Error};

    use super::{OptionNames, certificate_failure, connect_failure};

    #[test]
    fn refusal_by_another_host_names_the_loopback_default() {
        for (addr, is_remote) in
            [("db1:7400", true), ("10.0.0.1:7400", true), ("localhost:1", false), ("[::1]:1", false)]
        {
            let why = connect_failure(addr, &io::ErrorKind::ConnectionRefused.into(), OptionNames::OF_COMMAND);
            assert_eq!(why.contains("only on 127.0.0.1"), is_remote, "{addr}: {why}");
        }
    }

    #[test]
    fn certificate_failures_give_cause_and_remedy() {
        for (error, expected) in [
            (Error::InvalidCertificate(CertificateError::BadSignature), "CA mismatch; check that --certs"),
            (Error::InvalidCertificate(CertificateError::Expired), "check the system clock"),
            (Error::AlertReceived(AlertDescription::UnknownCA), "rejected the client certificate"),
            (Error::AlertReceived(AlertDescription::CertificateExpired), "has expired"),
        ] {
            let why = certificate_failure(&io::Error::other(error), OptionNames::OF_COMMAND).unwrap();
            assert!(why.contains(expected), "{why}");
        }
        assert_eq!(certificate_failure(&io::Error::other("broken pipe"), OptionNames::OF_COMMAND), None);
    }
}
