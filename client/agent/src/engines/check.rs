//! Health checks. A read is one probe, which has no tables. `runtime::checks` turns the outcomes into rows.

use std::time::Duration;

use async_trait::async_trait;
use tokio::net::TcpStream;
use unum_host::Program;
use unum_proto::model::secrets::redacted;
use unum_sdk::config::ConfigRequest;
use url::Url;

use super::Engine;
use crate::config::command::Commands;
use crate::readers::context::Context;
use crate::readers::http::Http;
use crate::source::{Kind, Reading, SetOutcome, Source, SourceError, SourceSpec, TableSelection};

/// Only the status matters, but closing the connection early would fill some servers' logs with errors.
const RESPONSE_BYTES_MAX: usize = 8 * 1024 * 1024;

const URL_FORMS: &str = "use http://HOST:PORT/PATH, https://HOST:PORT/PATH or tcp://HOST:PORT";

#[derive(Debug)]
pub(super) struct CheckEngine;

impl Engine for CheckEngine {
    fn kind(&self) -> Kind {
        Kind::Check
    }

    fn keys(&self) -> &'static [&'static str] {
        &["url", "password", "tls", "command", "address", "failures"]
    }

    fn open(&self, spec: &SourceSpec, _program: &Program, _context: Context) -> Result<Box<dyn Source>, String> {
        Ok(Box::new(Probe::new(spec)?))
    }

    fn has_server(&self) -> bool {
        false
    }

    fn is_check(&self) -> bool {
        true
    }
}

#[derive(Debug)]
enum Probe {
    Http(Box<Http>),
    /// `HOST:PORT`.
    Tcp(String),
    Command(String, Commands, Duration),
}

impl Probe {
    fn new(spec: &SourceSpec) -> Result<Self, String> {
        match (&spec.url, &spec.command) {
            (Some(url), None) => Self::of_url(url, spec),
            (None, Some(command)) => Ok(Self::Command(command.clone(), Commands::default(), spec.timeout)),
            _ => Err("a check requires either url or command; set exactly one".into()),
        }
    }

    fn of_url(url: &str, spec: &SourceSpec) -> Result<Self, String> {
        // The error omits the URL, which may contain a password.
        let invalid = || format!("invalid url for a check; {URL_FORMS}");
        let url = Url::parse(url).map_err(|_| invalid())?;
        match (url.scheme(), url.host_str(), url.port()) {
            ("http" | "https", ..) => {
                Ok(Self::Http(Box::new(Http::new(spec)?.with_limit(RESPONSE_BYTES_MAX).without_paths_in_errors())))
            }
            ("tcp", Some(host), Some(port)) => Ok(Self::Tcp(format!("{host}:{port}"))),
            _ => Err(invalid()),
        }
    }

    async fn run(&self) -> Result<(), String> {
        match self {
            // Every proxy's user can read the message, so it has nothing of the response but its status.
            Self::Http(http) => match http.page().await?.status {
                200..300 => Ok(()),
                status => Err(format!("status {status}")),
            },
            Self::Tcp(address) => TcpStream::connect(address).await.map(drop).map_err(|error| error.to_string()),
            Self::Command(command, commands, timeout) => {
                commands.run(command, &[], Vec::new(), 0, *timeout).await?.output_of_success().map(drop)
            }
        }
    }
}

#[async_trait]
impl Source for Probe {
    async fn read(&self, _wanted: &TableSelection) -> Result<Reading, SourceError> {
        self.run().await.map_err(|why| redacted(&why, []))?;
        Ok(Reading::default())
    }

    async fn set(&self, requests: &[ConfigRequest]) -> Vec<SetOutcome> {
        SetOutcome::rejected("a check has no settings", requests.len())
    }
}
