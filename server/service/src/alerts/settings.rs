//! The `[alerts]`, `[alertmanager]` and `[[webhook]]` sections of the configuration file. SQL can neither read nor
//! change them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Deserialize;
use sha2::{Digest, Sha256};
use unum_catalog::rules::severity_name;
use unum_proto::stored::Severity;
use url::Url;

use super::http::{Address, Credentials, Endpoint, parse_url};

const WEBHOOKS_MAX: usize = 32;

/// The combined `[alerts]`, `[alertmanager]` and `[[webhook]]` configuration.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    pub(super) alerts: AlertsSection,
    pub(super) destinations: Vec<Destination>,
}

impl Settings {
    pub fn new(alerts: &AlertsSection, alertmanager: &AlertmanagerSection, webhooks: &WebhookSections) -> Self {
        Self { alerts: alerts.clone(), destinations: [&alertmanager.0[..], &webhooks.0].concat() }
    }
}

impl From<AlertmanagerSection> for Settings {
    fn from(section: AlertmanagerSection) -> Self {
        Self { destinations: section.0, ..Self::default() }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Destination {
    /// A hash of the destination's settings, so replicas with equal settings agree on it. It is persisted, so its
    /// computation must not change.
    pub(super) id: u64,
    /// For logs. Contains no secret.
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) min_severity: Severity,
    pub(super) endpoint: Endpoint,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Alertmanager { has_heartbeat: bool },
    Webhook(Format),
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Format {
    #[default]
    Json,
    Slack,
    Heartbeat,
}

impl Destination {
    fn new(name: String, kind: Kind, min_severity: Severity, endpoint: Endpoint) -> Self {
        let kind_name = match kind {
            Kind::Alertmanager { has_heartbeat: true } => "alertmanager",
            Kind::Alertmanager { has_heartbeat: false } => "alertmanager without heartbeat",
            Kind::Webhook(Format::Json) => "json",
            Kind::Webhook(Format::Slack) => "slack",
            Kind::Webhook(Format::Heartbeat) => "heartbeat",
        };
        let address = match &endpoint.address {
            Address::Public(url) | Address::Secret(url) => url.to_string(),
            Address::File(path) => path.display().to_string(),
        };
        let hash = Sha256::digest([name.as_str(), kind_name, severity_name(min_severity), &address].join("\n"));
        Self { id: u64::from_le_bytes(std::array::from_fn(|at| hash[at])), name, kind, min_severity, endpoint }
    }
}

/// The `[alerts]` section.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AlertsSection {
    pub(super) cluster_name: Option<String>,
    pub(super) console_url: Option<ConsoleUrl>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct ConsoleUrl(pub(super) Url);

impl TryFrom<String> for ConsoleUrl {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let url = parse_url(&text).filter(|url| !can_hold_secret(url) && url.fragment().is_none());
        url.map(Self).ok_or("console_url must look like https://HOST:7401, without credentials, a query or a fragment")
    }
}

fn can_hold_secret(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some() || url.query().is_some()
}

fn credentials(
    user: Option<String>,
    password_file: Option<PathBuf>,
    token_file: Option<PathBuf>,
) -> Result<Option<Credentials>, &'static str> {
    match (user, password_file, token_file) {
        (None, None, None) => Ok(None),
        (Some(user), Some(password_file), None) => Ok(Some(Credentials::Basic { user, password_file })),
        (None, None, Some(token_file)) => Ok(Some(Credentials::Bearer { token_file })),
        _ => Err("set either user and password_file, or bearer_token_file"),
    }
}

/// The `[alertmanager]` section.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(try_from = "AlertmanagerKeys")]
pub struct AlertmanagerSection(Vec<Destination>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AlertmanagerKeys {
    urls: Vec<String>,
    heartbeat: Option<bool>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    bearer_token_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
}

impl TryFrom<AlertmanagerKeys> for AlertmanagerSection {
    type Error = &'static str;

    fn try_from(keys: AlertmanagerKeys) -> Result<Self, Self::Error> {
        let credentials = credentials(keys.user, keys.password_file, keys.bearer_token_file)?;
        let kind = Kind::Alertmanager { has_heartbeat: keys.heartbeat.unwrap_or(true) };
        let urls: BTreeSet<Url> = keys.urls.iter().map(|url| alerts_api(url)).collect::<Result<_, _>>()?;
        let destination = |url: Url| {
            let name = format!("Alertmanager {url}");
            let endpoint = Endpoint {
                address: Address::Public(url),
                credentials: credentials.clone(),
                ca_file: keys.ca_file.clone(),
            };
            Destination::new(name, kind, Severity::Info, endpoint)
        };
        Ok(Self(urls.into_iter().map(destination).collect()))
    }
}

fn alerts_api(base: &str) -> Result<Url, &'static str> {
    const PATH: &str = "/api/v2/alerts";
    let mut url = parse_url(base).ok_or("each of urls must look like http://HOST:9093 or https://HOST:9093")?;
    if can_hold_secret(&url) {
        return Err("a URL cannot contain credentials or a query; use user and password_file, or bearer_token_file");
    }
    let prefix = url.path().trim_end_matches('/').trim_end_matches(PATH).to_owned();
    url.set_path(&format!("{prefix}{PATH}"));
    Ok(url)
}

/// The `[[webhook]]` sections.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "Vec<WebhookKeys>")]
pub struct WebhookSections(Vec<Destination>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WebhookKeys {
    name: String,
    url: Option<String>,
    url_file: Option<PathBuf>,
    #[serde(default)]
    format: Format,
    min_severity: Option<String>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    bearer_token_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
}

impl TryFrom<Vec<WebhookKeys>> for WebhookSections {
    type Error = String;

    fn try_from(all: Vec<WebhookKeys>) -> Result<Self, Self::Error> {
        if all.len() > WEBHOOKS_MAX {
            return Err(format!("there are {} webhooks; the limit is {WEBHOOKS_MAX}", all.len()));
        }
        let mut destinations = Vec::<Destination>::new();
        for keys in all {
            let name = format!("webhook {}", keys.name);
            if destinations.iter().any(|other| other.name == name) {
                return Err(format!("{name} is defined twice; give each webhook its own name"));
            }
            destinations.push(webhook(&name, keys).map_err(|why| format!("{name}: {why}"))?);
        }
        Ok(Self(destinations))
    }
}

fn webhook(name: &str, keys: WebhookKeys) -> Result<Destination, &'static str> {
    let address = match (keys.url, keys.url_file) {
        (Some(url), None) if url.starts_with('$') => return Err("variables in url are not expanded; use url_file"),
        (Some(url), None) => Address::Secret(parse_url(&url).ok_or("url must be a complete HTTP or HTTPS URL")?),
        (None, Some(path)) if path.to_string_lossy().contains("://") => return Err("url_file must be a path; use url"),
        (None, Some(path)) => Address::File(path),
        _ => return Err("set either url or url_file"),
    };
    let wanted = keys.min_severity.as_deref().unwrap_or("warning");
    let mut severities = [Severity::Info, Severity::Warning, Severity::Critical].into_iter();
    let min_severity = severities.find(|severity| severity_name(*severity).eq_ignore_ascii_case(wanted));
    let min_severity = min_severity.ok_or("min_severity must be info, warning or critical")?;
    let credentials = credentials(keys.user, keys.password_file, keys.bearer_token_file)?;
    let endpoint = Endpoint { address, credentials, ca_file: keys.ca_file };
    Ok(Destination::new(name.to_owned(), Kind::Webhook(keys.format), min_severity, endpoint))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn alertmanager_settings_are_validated() {
        let parse =
            |text: &str| toml::from_str::<AlertmanagerSection>(text).map_err(|error| error.message().to_owned());
        for (base, expected) in [
            ("http://am:9093", "http://am:9093/api/v2/alerts"),
            ("https://am/prefix/", "https://am/prefix/api/v2/alerts"),
            ("http://am/api/v2/alerts", "http://am/api/v2/alerts"),
        ] {
            let section = parse(&format!("urls = ['{base}']")).unwrap();
            assert_eq!(section.0[0].endpoint.address, Address::Public(expected.parse().unwrap()));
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

    #[test]
    fn webhook_settings_are_validated() {
        let parse = |keys: &str| {
            toml::from_str::<BTreeMap<String, WebhookSections>>(&format!("[[webhook]]\nname = 'a'\n{keys}"))
        };
        let valid = parse("url = 'https://chat/secret'").unwrap();
        assert!(!format!("{valid:?}").contains("secret"));
        // From `printf 'webhook a\njson\nwarning\nhttps://chat/secret' | sha256sum`.
        assert_eq!(valid["webhook"].0[0].id.swap_bytes(), 0xd3019ef74bf0d359);
        for (keys, expected) in [
            ("", "webhook a: set either url or url_file"),
            ("url = 'chat/secret'", "complete HTTP or HTTPS URL"),
            ("url_file = 'f'\nmin_severity = 'error'", "info, warning or critical"),
            ("url_file = 'f'\nformat = 'teams'", "unknown variant `teams`"),
            ("url_file = 'f'\n[[webhook]]\nname = 'a'", "defined twice"),
        ] {
            assert!(parse(keys).unwrap_err().message().contains(expected), "{keys}");
        }
    }
}
