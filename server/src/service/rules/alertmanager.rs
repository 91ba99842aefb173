//! A client for Alertmanager's `POST /api/v2/alerts`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use chrono::{DateTime, SecondsFormat};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use unum_catalog::rules::{Rules, severity_name, state_name};
use unum_proto::stored::Finding;
use url::Url;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Alertmanager resolves an alert that is not repeated for this long. An outage of Unum must not look like a recovery.
const EXPIRY_US: i64 = 24 * 3600 * 1_000_000;

/// The part of an error response that is logged.
const RESPONSE_CHARS_MAX: usize = 200;

/// The `[alertmanager]` section of the configuration file. SQL can neither read nor change it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(try_from = "Section")]
pub struct Settings {
    /// The API endpoint of each Alertmanager.
    pub(super) urls: Vec<Url>,
    credentials: Option<Credentials>,
    ca_file: Option<PathBuf>,
}

/// The files are read for each request, so secrets can be rotated.
#[derive(Debug, Clone, PartialEq)]
enum Credentials {
    Basic { user: String, password_file: PathBuf },
    Bearer { token_file: PathBuf },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    urls: Vec<String>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    bearer_token_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
}

impl TryFrom<Section> for Settings {
    type Error = &'static str;

    fn try_from(section: Section) -> Result<Self, Self::Error> {
        let credentials = match (section.user, section.password_file, section.bearer_token_file) {
            (None, None, None) => None,
            (Some(user), Some(password_file), None) => Some(Credentials::Basic { user, password_file }),
            (None, None, Some(token_file)) => Some(Credentials::Bearer { token_file }),
            _ => return Err("set either user and password_file, or bearer_token_file"),
        };
        let urls = section.urls.iter().map(|url| endpoint(url)).collect::<Result<_, _>>()?;
        Ok(Self { urls, credentials, ca_file: section.ca_file })
    }
}

fn endpoint(base: &str) -> Result<Url, &'static str> {
    const PATH: &str = "/api/v2/alerts";
    let url = Url::parse(base).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let mut url = url.ok_or("each of urls must look like http://HOST:9093 or https://HOST:9093")?;
    if !url.username().is_empty() || url.password().is_some() || url.query().is_some() {
        return Err("a URL cannot contain credentials or a query; use user and password_file, or bearer_token_file");
    }
    let prefix = url.path().trim_end_matches('/').trim_end_matches(PATH).to_owned();
    url.set_path(&format!("{prefix}{PATH}"));
    Ok(url)
}

fn time(us: i64) -> String {
    DateTime::from_timestamp_micros(us).unwrap_or_default().to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// An object without the empty values.
fn object(fields: &[(&str, &str)]) -> Map<String, Value> {
    let present = fields.iter().filter(|(_, value)| !value.is_empty());
    present.map(|(name, value)| ((*name).to_owned(), (*value).into())).collect()
}

/// A finding that has fired, as an alert. Labels identify it, so values that change are annotations.
pub(super) fn alert(cluster: &str, rules: &Rules, id: u64, finding: &Finding, now_us: i64) -> Value {
    let row = finding.row.clone().unwrap_or_default();
    let definition = rules.rule(&finding.rule).and_then(|rule| rule.definition.as_ref());
    let node = [row.node_type.as_str(), &row.node_id].join("/");
    let summary = [finding.rule.as_str(), node.trim_matches('/'), &row.item, &row.value];
    let summary = summary.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ");
    let ends_at_us = finding.cleared_at_us.filter(|_| finding.resolution > 0).unwrap_or(now_us + EXPIRY_US);
    json!({
        "labels": object(&[
            ("alertname", &finding.rule),
            ("severity", severity_name(finding.severity())),
            ("unum_cluster", cluster),
            ("node_type", &row.node_type),
            ("node_id", &row.node_id),
            ("item", &row.item),
        ]),
        "annotations": object(&[
            ("summary", &summary),
            ("description", definition.map_or("", |definition| &definition.hint)),
            ("value", &row.value),
            ("reference", &row.reference),
            ("state", state_name(finding)),
            ("finding_id", &id.to_string()),
            ("sample_id", &finding.sample_id.to_string()),
            ("acknowledged_at", &finding.acknowledged_at_us.map(time).unwrap_or_default()),
            ("acknowledged_by", &finding.acknowledged_by),
        ]),
        // Alertmanager rejects an end before the start, and the clock of an earlier leader may have been ahead.
        "startsAt": time(finding.started_at_us.min(ends_at_us)),
        "endsAt": time(ends_at_us),
    })
}

fn read(path: &Path) -> anyhow::Result<String> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.trim_end_matches(['\r', '\n']).trim_start_matches('\u{feff}').to_owned())
}

/// Blocks, because it reads secrets and certificates.
fn request(settings: &Settings, url: Url) -> anyhow::Result<reqwest::RequestBuilder> {
    let mut client = reqwest::Client::builder()
        .timeout(REQUEST_TIMEOUT)
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .tls_built_in_root_certs(url.scheme() == "https" && settings.ca_file.is_none());
    if let Some(path) = &settings.ca_file {
        let bundle = reqwest::Certificate::from_pem_bundle(read(path)?.as_bytes()).ok().filter(|all| !all.is_empty());
        let bundle = bundle.with_context(|| format!("{} contains no PEM certificate", path.display()))?;
        client = bundle.into_iter().fold(client, reqwest::ClientBuilder::add_root_certificate);
    }
    let request = client.build()?.post(url).header(reqwest::header::CONTENT_TYPE, "application/json");
    Ok(match &settings.credentials {
        None => request,
        Some(Credentials::Basic { user, password_file }) => request.basic_auth(user, Some(read(password_file)?)),
        Some(Credentials::Bearer { token_file }) => request.bearer_auth(read(token_file)?),
    })
}

/// Sends alerts to one Alertmanager.
pub(super) async fn post(settings: &Settings, url: &Url, alerts: Vec<Value>) -> anyhow::Result<()> {
    let (settings, url) = (settings.clone(), url.clone());
    let request = tokio::task::spawn_blocking(move || request(&settings, url)).await??;
    let mut response = request.body(Value::Array(alerts).to_string()).send().await?;
    let status = response.status();
    if !status.is_success() {
        let start = response.chunk().await.ok().flatten().unwrap_or_default();
        bail!("status {status}: {:.RESPONSE_CHARS_MAX$}", String::from_utf8_lossy(&start).trim());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_validated() {
        let parse = |text: &str| toml::from_str::<Settings>(text).map_err(|error| error.message().to_owned());
        for (base, expected) in [
            ("http://am:9093", "http://am:9093/api/v2/alerts"),
            ("https://am/prefix/", "https://am/prefix/api/v2/alerts"),
            ("http://am/api/v2/alerts", "http://am/api/v2/alerts"),
        ] {
            assert_eq!(parse(&format!("urls = ['{base}']")).unwrap().urls[0].as_str(), expected);
        }
        for (text, expected) in [
            ("urls = ['am:9093']", "must look like"),
            ("urls = ['http://u:secret@am']", "cannot contain credentials"),
            ("urls = []\nuser = 'u'", "set either"),
            ("url = 'http://am'", "unknown field `url`"),
        ] {
            assert!(parse(text).unwrap_err().contains(expected), "{text}");
        }
    }
}
