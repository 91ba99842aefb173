//! Allowlist of the keys that may be set remotely. The node's operator controls it, and it overrides any `CONFIG`
//! grant.

use std::str::FromStr;

use regex::Regex;
use unum_proto::model::{ConfigOutcome, Invalid};
use unum_sdk::config::ConfigRequest;

/// An allowlist of keys with `*` wildcards, such as `log.*,raftstore.store-pool-size`. The default allows every key.
#[derive(Debug, Clone, Default)]
pub struct SettableKeys(Vec<Regex>);

impl FromStr for SettableKeys {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let keys = text.split(',').map(str::trim).filter(|key| !key.is_empty());
        let patterns: Vec<String> = keys.map(|key| regex::escape(key).replace(r"\*", ".*")).collect();
        // An empty list matches no key.
        let regex = if patterns.is_empty() { "[^\\s\\S]".to_owned() } else { format!("^(?:{})$", patterns.join("|")) };
        let regex = Regex::new(&regex);
        regex
            .map(|regex| Self(vec![regex]))
            .map_err(|e| Invalid::new(e.to_string(), "list fewer keys, or use a pattern such as log.*"))
    }
}

impl SettableKeys {
    /// The keys that both lists allow.
    #[must_use]
    pub(crate) fn within(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    fn has(&self, key: &str) -> bool {
        self.0.iter().all(|keys| keys.is_match(key))
    }

    /// The outcome for a key that may not be set.
    pub(crate) fn refusal(&self, key: &str) -> Option<ConfigOutcome> {
        let remedy = "add it there, or to config_keys in agent.toml, and restart the agent";
        let why = || format!("the node's agent does not allow setting {key} (--config-keys); {remedy}");
        (!self.has(key)).then(|| ConfigOutcome::Rejected(why()))
    }

    /// Passes the allowed requests to `set` and rejects the rest. Returns the outcomes in request order.
    pub async fn set<F: Future<Output = Vec<ConfigOutcome>>>(
        &self,
        requests: Vec<ConfigRequest>,
        set: impl FnOnce(Vec<ConfigRequest>) -> F,
    ) -> Vec<ConfigOutcome> {
        let keys: Vec<String> = requests.iter().map(|request| request.key.clone()).collect();
        let settable: Vec<ConfigRequest> = requests.into_iter().filter(|request| self.has(&request.key)).collect();
        let outcomes = if settable.is_empty() { Vec::new() } else { set(settable).await };
        let mut outcomes = outcomes.into_iter();
        let nothing = || ConfigOutcome::Failed("no outcome was reported for this key".into());
        let outcome = |key: String| self.refusal(&key).or_else(|| outcomes.next()).unwrap_or_else(nothing);
        keys.into_iter().map(outcome).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_keys_with_wildcards() {
        for (keys, settable, others) in [
            ("log.*, raftstore.store-pool-size", "log.level", "raftstore.store-pool-sizes"),
            ("log.*, raftstore.store-pool-size", "raftstore.store-pool-size", "catalog.level"),
            ("*", "anything", "\n"),
            ("a.b", "a.b", "axb"),
        ] {
            let keys: SettableKeys = keys.parse().unwrap();
            assert!(keys.has(settable) && !keys.has(others), "{keys:?}");
        }
        assert!(!"".parse::<SettableKeys>().unwrap().has("log.level"));
        assert!(SettableKeys::default().has("log.level"));
        let both = "a,b".parse::<SettableKeys>().unwrap().within("b,c".parse().unwrap());
        assert_eq!(["a", "b", "c"].map(|key| both.has(key)), [false, true, false]);
    }

    #[tokio::test]
    async fn disallowed_keys_do_not_reach_the_handler() {
        let request = |key: &str| ConfigRequest { change: 1.into(), key: key.into(), value: "1".into(), attempt: 1 };
        let keys: SettableKeys = "a,c".parse().unwrap();
        let set = async |requests: Vec<ConfigRequest>| {
            assert_eq!(requests.iter().map(|request| request.key.as_str()).collect::<Vec<_>>(), ["a", "c"]);
            vec![ConfigOutcome::Applied, ConfigOutcome::NeedsRestart]
        };
        let outcomes = keys.set(vec![request("a"), request("b"), request("c")], set).await;
        assert!(matches!(
            &outcomes[..],
            [ConfigOutcome::Applied, ConfigOutcome::Rejected(why), ConfigOutcome::NeedsRestart] if why.contains("setting b")
        ));
    }
}
