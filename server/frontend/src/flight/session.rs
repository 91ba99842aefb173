//! Flight session settings, given as headers or session options.
//!
//! The session is stored in a client cookie, not on the server, so any replica can continue it.

use std::collections::BTreeMap;

use tonic::Status;
use tonic::metadata::MetadataMap;
use unum_proto::model::{Consistency, Invalid, Query, SqlSession};
use unum_service::auth::principal::Requester;
use url::form_urlencoded;

/// The name of the cookie that stores the session options.
const COOKIE: &str = "unum_session";

/// The supported options. Their header names start with `unum-`.
const NAMES: [&str; 4] = ["consistency", "min_revision", "schema", "timeout"];

/// Validated session options.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Options(BTreeMap<String, String>);

/// Why an option was rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum OptionError {
    /// The option is unknown.
    #[error("unknown option {0:?}; use consistency, min_revision, schema or timeout")]
    Name(String),
    /// The value is invalid for this option.
    #[error("{0}")]
    Value(String),
}

fn wrong(error: &OptionError) -> Status {
    Status::invalid_argument(error.to_string())
}

/// Parses `30` (seconds), `30s` or `500ms` into milliseconds.
fn timeout_ms(text: &str) -> Result<u32, OptionError> {
    let of = |number: &str, each: f64| number.parse::<f64>().ok().map(|number| number * each);
    let ms = match text.strip_suffix("ms") {
        Some(ms) => of(ms, 1.0),
        None => of(text.strip_suffix('s').unwrap_or(text), 1000.0),
    };
    match ms.filter(|ms| (1.0..=f64::from(u32::MAX)).contains(ms)) {
        Some(ms) => Ok(ms as u32),
        None => Err(OptionError::Value(format!(
            "invalid timeout {text:?}; use a number of seconds or a duration such as 30s or 500ms"
        ))),
    }
}

impl Options {
    /// Reads a request's options. Headers override the session cookie.
    ///
    /// # Errors
    /// When there is no such option, or it cannot have that value.
    pub(super) fn of(metadata: &MetadataMap) -> Result<Self, Status> {
        let mut options = Self::default();
        let cookies = metadata.get_all("cookie").iter().filter_map(|cookies| cookies.to_str().ok());
        for cookie in cookies.flat_map(|cookies| cookies.split(';')) {
            let Some((COOKIE, session)) = cookie.trim().split_once('=') else { continue };
            for (name, value) in form_urlencoded::parse(session.trim_matches('"').as_bytes()) {
                options.set(&name, &value).map_err(|error| wrong(&error))?;
            }
        }
        for name in NAMES {
            if let Some(value) = metadata.get(format!("unum-{}", name.replace('_', "-"))) {
                let value = value
                    .to_str()
                    .map_err(|_| Status::invalid_argument(format!("header {name} must be ASCII text")))?;
                options.set(name, value).map_err(|error| wrong(&error))?;
            }
        }
        Ok(options)
    }

    /// Sets an option, or resets it if `value` is empty.
    ///
    /// # Errors
    /// If the option is unknown or the value is invalid.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        if !NAMES.contains(&name) {
            return Err(OptionError::Name(name.to_owned()));
        }
        let mut set = self.clone();
        match value {
            "" => set.0.remove(name),
            value => set.0.insert(name.to_owned(), value.to_owned()),
        };
        set.query("SELECT 1".to_owned())?;
        *self = set;
        Ok(())
    }

    /// All options that are set, by name.
    pub(super) fn all(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// The cookie that stores the options on the client.
    pub(super) fn cookie(&self) -> String {
        let session = form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.0).finish();
        format!("{COOKIE}={session}")
    }

    /// Builds a query with these options.
    ///
    /// # Errors
    /// When it is too long.
    pub(super) fn ask(&self, sql: String, requester: &Requester) -> Result<Query, Status> {
        let mut query = self.query(sql).map_err(|error| wrong(&error))?;
        query.user = requester.who.user().map_or_else(String::new, ToString::to_string);
        Ok(query)
    }

    fn query(&self, sql: String) -> Result<Query, OptionError> {
        let said = |name: &str| self.0.get(name).map(String::as_str);
        let invalid = |invalid: Invalid| OptionError::Value(invalid.to_string());
        let mut query = Query::new(sql, said("timeout").map(timeout_ms).transpose()?.unwrap_or(0)).map_err(invalid)?;
        if let Some(consistency) = said("consistency") {
            query.consistency = consistency.parse::<Consistency>().map_err(invalid)?;
        }
        if let Some(revision) = said("min_revision") {
            let no_number =
                |_| OptionError::Value(format!("invalid min_revision {revision:?}; expected a non-negative integer"));
            query.min_revision = revision.parse().map_err(no_number)?;
        }
        let schema = said("schema").unwrap_or_default().to_owned();
        query.session = SqlSession::new(schema, BTreeMap::new(), Vec::new()).map_err(invalid)?;
        Ok(query)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn session_options_round_trip_and_headers_override_them() {
        let mut options = Options::default();
        options.set("consistency", "bounded:5s").unwrap();
        options.set("timeout", "1.5").unwrap();
        options.set("schema", "ünum; a=b").unwrap();
        assert!(matches!(options.set("consistency", "some"), Err(OptionError::Value(_))));
        assert!(matches!(options.set("timeout", "-1s"), Err(OptionError::Value(_))));
        assert_eq!(options.set("color", "red"), Err(OptionError::Name("color".into())));
        let mut metadata = MetadataMap::new();
        metadata.insert("cookie", format!("other=1; {}", options.cookie()).parse().unwrap());
        assert_eq!(Options::of(&metadata).unwrap(), options);
        metadata.insert("unum-timeout", "250ms".parse().unwrap());
        metadata.insert("unum-min-revision", "7".parse().unwrap());
        let query = Options::of(&metadata).unwrap().query("SELECT 1".to_owned()).unwrap();
        assert_eq!((query.timeout, query.min_revision), (Duration::from_millis(250), 7));
        assert_eq!(query.session.schema, "ünum; a=b");
        metadata.insert("unum-min-revision", "x".parse().unwrap());
        assert!(Options::of(&metadata).unwrap_err().message().contains("invalid min_revision \"x\""));
    }
}
