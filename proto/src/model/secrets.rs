//! Heuristic detection of secrets by setting name and by value.
//!
//! Publishers mask secrets before they leave the node. The heuristics favor false positives, because a wrongly masked
//! value can still be read on its node.

mod command_line;
mod header;

/// The placeholder that replaces a secret value.
pub const MASK: &str = "******";

/// Words in a setting name that indicate a secret.
const WORDS: [&str; 20] = [
    "accesskey",
    "apikey",
    "authkey",
    "auth",
    "conninfo",
    "credential",
    "credentials",
    "dsn",
    "key",
    "pass",
    "passphrase",
    "passwd",
    "password",
    "passwords",
    "pwd",
    "secret",
    "secrets",
    "token",
    "tokens",
    "webhook",
];

/// Word suffixes that indicate a secret, as in `requirepass` and `dbpassword`.
const ENDS: [&str; 11] = [
    "apikey",
    "authtoken",
    "masterauth",
    "passphrase",
    "passwd",
    "password",
    "requirepass",
    "secret",
    "secretkey",
    "token",
    "userpass",
];

/// Secret name suffixes that the catalog's `apply` ignores. Add new suffixes here, because the other lists are part of
/// the data format; see [`is_secret_value_in_apply`].
const LATER_ENDS: [&str; 2] = ["primaryauth", "sshpass"];

/// Final words that indicate a secret, as in `db_pw` and `erlang_cookie`. The catalog's `apply` ignores this list.
const LATER_LAST_WORDS: [&str; 8] = ["bindpw", "cookie", "passcode", "pepper", "psk", "pw", "rootpw", "salt"];

/// In nginx, `proxy_pass` and its relatives name a backend. The catalog's `apply` ignores this list.
const NGINX_MODULES: [&str; 6] = ["fastcgi", "grpc", "memcached", "proxy", "scgi", "uwsgi"];

/// Settings of the supported databases that look like secrets by name, but are not. The catalog's `apply` ignores this
/// list.
const NOT_SECRET: [&str; 29] = [
    "admin_ssl_key",
    "batched_key_access",
    "binlog_rotate_encryption_master_key_at_startup",
    "caching_sha2_password_auto_generate_rsa_keys",
    "caching_sha2_password_proxy_users",
    "delay_key_write",
    "disconnect_on_expired_password",
    "innodb_default_encryption_key_id",
    "innodb_encryption_rotate_key_age",
    "key-memory-histograms",
    "key_cache_segments",
    "max_password_errors",
    "max_seeks_for_key",
    "md5_password_warnings",
    "mysql_native_password",
    "mysql_native_password_proxy_users",
    "mysqlx_ssl_key",
    "old_passwords",
    "optimizer_adjust_secondary_key_costs",
    "password_require_current",
    "post_auth_delay",
    "pre_auth_delay",
    "restrict_fk_on_non_standard_key",
    "secure_auth",
    "sha256_password_auto_generate_rsa_keys",
    "sha256_password_proxy_users",
    "ssl_passphrase_command_supports_reload",
    "strict_password_validation",
    "tls-auth-clients",
];

/// The version of the secret detection rules to apply.
#[derive(Clone, Copy)]
enum Rules {
    Level1,
    Current,
}

/// Final word pairs that indicate a secret, as in `sasl.jaas.config` and `connection_string`.
const PAIRS: [(&str, &str); 6] = [
    ("connection", "string"),
    ("jaas", "config"),
    ("webhook", "url"),
    ("webhook", "uri"),
    ("service", "account"),
    ("secret", "name"),
];

/// Final words that indicate a harmless property of a secret, such as its length, lifetime or location.
const HARMLESS_SUFFIXES: [&str; 48] = [
    "algorithm",
    "buffer",
    "cache",
    "chars",
    "checks",
    "class",
    "count",
    "dir",
    "directory",
    "enable",
    "enabled",
    "encryption",
    "expiration",
    "expire",
    "expiry",
    "file",
    "format",
    "history",
    "interval",
    "length",
    "level",
    "lifetime",
    "limit",
    "max",
    "method",
    "min",
    "mode",
    "name",
    "number",
    "path",
    "plugin",
    "policy",
    "provider",
    "ratio",
    "required",
    "reuse",
    "rotation",
    "rounds",
    "size",
    "source",
    "threshold",
    "timeout",
    "ttl",
    "type",
    "url",
    "user",
    "username",
    "verify",
];

/// Words after which `key` does not mean a credential, as in `primary_key`.
const NO_KEY: [&str; 14] = [
    "cache",
    "foreign",
    "hash",
    "host",
    "hot",
    "index",
    "partition",
    "primary",
    "public",
    "range",
    "routing",
    "shard",
    "sort",
    "unique",
];

/// Prefixes and minimum lengths of well-known tokens, such as those of GitHub, GitLab, Slack, AWS, Google, OpenAI,
/// Vault, npm and SendGrid, and JWTs.
const TOKENS: [(&str, usize); 19] = [
    ("unum_enroll_", 20),
    ("ghp_", 20),
    ("gho_", 20),
    ("ghs_", 20),
    ("github_pat_", 30),
    ("glpat-", 20),
    ("xoxb-", 20),
    ("xoxp-", 20),
    ("xoxa-", 20),
    ("AKIA", 20),
    ("ASIA", 20),
    ("AIza", 30),
    ("sk-", 24),
    ("sk_live_", 20),
    ("hvs.", 20),
    ("npm_", 30),
    ("pypi-", 30),
    ("SG.", 30),
    ("eyJ", 40),
];

/// Substrings of webhook URLs, where the entire URL is a secret.
const HOOKS: [&str; 3] = ["hooks.slack.com/services/", "/api/webhooks/", "webhook.office.com/"];

const QUOTES: [char; 3] = ['"', '\'', '`'];

/// Whether a setting's name suggests that its value is a secret.
pub fn is_secret(key: &str) -> bool {
    is_secret_name(key, Rules::Current)
}

fn is_secret_name(key: &str, rules: Rules) -> bool {
    let later_ends: &[&str] = match rules {
        Rules::Level1 => &[],
        Rules::Current if NOT_SECRET.contains(&key) => return false,
        Rules::Current => &LATER_ENDS,
    };
    let segments: Vec<Vec<String>> =
        key.split(['.', '/', '[', ']', ':']).map(words).filter(|words| !words.is_empty()).collect();
    let all: Vec<&str> = segments.iter().flatten().map(String::as_str).collect();
    let Some(last) = all.last() else { return false };
    let is_number = last.chars().all(|c| c.is_ascii_digit());
    let words = if is_number { &all[..all.len() - 1] } else { &all[..] };
    let Some((last, before)) = words.split_last() else { return false };
    let pair = before.last().is_some_and(|before| PAIRS.contains(&(*before, *last)));
    if pair {
        return true;
    }
    if HARMLESS_SUFFIXES.contains(last) {
        return false;
    }
    let is_current = matches!(rules, Rules::Current);
    // `encrypt` alone is Consul's gossip key.
    if is_current && (LATER_LAST_WORDS.contains(last) || key == "encrypt") {
        return true;
    }
    let is_harmless = |before: &str, word: &str| match word {
        "key" => NO_KEY.contains(&before),
        // Elsewhere, `proxy_pass` and `proxy.pass` are a proxy's password.
        "pass" => {
            is_current
                && NGINX_MODULES.contains(&before)
                && matches!(words[0], "http" | "stream" | "server" | "location")
        }
        _ => false,
    };
    let is_word = |at: usize| WORDS.contains(&words[at]) && !(at > 0 && is_harmless(words[at - 1], words[at]));
    let ends = |word: &str| ENDS.iter().chain(later_ends).any(|end| word.ends_with(end));
    // Any word of the last segment can match (`password_2`). Earlier segments match only if they name a collection of
    // secrets (`secrets.db`).
    let own = segments.iter().rev().find(|words| !words.iter().all(|word| word.chars().all(|c| c.is_ascii_digit())));
    let own = own.map_or(0, Vec::len).min(words.len());
    let start = words.len() - own;
    (start..words.len()).any(|at| is_word(at) || ends(words[at]))
        || words[..start].iter().any(|word| matches!(*word, "secrets" | "secret" | "passwords" | "credentials"))
}

/// Splits a name into lowercase words: `sslKey-file` becomes `ssl`, `key` and `file`.
fn words(segment: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut before_lower = false;
    for c in segment.chars() {
        let is_new = c.is_ascii_uppercase() && before_lower;
        before_lower = c.is_ascii_lowercase() || c.is_ascii_digit();
        if is_new || !c.is_alphanumeric() {
            words.push(String::new());
        }
        if c.is_alphanumeric()
            && let Some(word) = words.last_mut()
        {
            word.extend(c.to_lowercase());
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Whether a value appears to contain a secret.
pub fn is_secret_value(value: &str) -> bool {
    has_secret(value, Rules::Current)
        || !header::credentials(value).is_empty()
        || !command_line::credentials(value).is_empty()
}

/// [`is_secret_value`] as of feature level 1. The catalog stores and hashes the result, so this rule must not change.
pub fn is_secret_value_in_apply(value: &str) -> bool {
    has_secret(value, Rules::Level1)
}

fn has_secret(value: &str, rules: Rules) -> bool {
    let is_pem = value.contains("-----BEGIN ") && value.contains("PRIVATE KEY");
    let is_hook = HOOKS.iter().any(|hook| value.contains(hook));
    is_pem
        || is_hook
        || value.split(|c: char| c.is_whitespace() || ",;<>()".contains(c)).any(|word| is_secret_word(word, rules))
        || has_bearer(value)
}

/// Whether a statement may contain a secret: it has a value that looks like one, a secret's name together with a
/// literal or assignment, or an IDENTIFIED clause.
pub fn is_secret_statement(text: &str) -> bool {
    let mut names = text.split(|c: char| !c.is_alphanumeric() && !"_-.@".contains(c));
    let mut is_beside = || names.any(|name| !name.eq_ignore_ascii_case("key") && is_secret(name));
    is_secret_value(text) || (text.contains(['\'', '"', ':', '=']) && is_beside()) || is_identified(text)
}

/// Detects statements such as `CREATE USER a IDENTIFIED BY 'b'`.
fn is_identified(text: &str) -> bool {
    text.split_whitespace().any(|word| word.eq_ignore_ascii_case("identified"))
}

/// Detects a bearer token, as in an HTTP `Authorization` header.
fn has_bearer(value: &str) -> bool {
    let mut words = value
        .split_whitespace()
        .skip_while(|word| !word.trim_start_matches(['"', '\'']).eq_ignore_ascii_case("bearer"));
    words.next().is_some() && words.next().is_some_and(|token| token.len() >= 8)
}

fn is_secret_word(word: &str, rules: Rules) -> bool {
    let word = word.trim_matches(QUOTES);
    let is_token = TOKENS.iter().any(|(start, length)| word.starts_with(start) && word.len() >= *length);
    is_token || has_password_in_address(word) || has_secret_part(word, rules)
}

/// Detects a password in a URL or DSN, such as `mysql://me:pass@host` or `me:pass@tcp`.
fn has_password_in_address(word: &str) -> bool {
    let rest = word.split_once("://").map_or(word, |(_, rest)| rest);
    let Some((user, host)) = rest.split('/').next().and_then(|before| before.rsplit_once('@')) else { return false };
    let is_address = word.contains("://") || ["tcp", "unix"].iter().any(|net| host.starts_with(net));
    is_address && user.split_once(':').is_some_and(|(_, password)| !password.is_empty())
}

/// Detects a value assigned to a secret's name, such as `password=abc`, `--token=abc` or `?apikey=abc`.
fn has_secret_part(word: &str, rules: Rules) -> bool {
    word.split(['&', '?']).any(|part| {
        let Some((name, value)) = part.split_once('=') else { return false };
        let (name, value) = (name.trim_start_matches('-'), value.trim_matches(QUOTES));
        !value.is_empty()
            && value != MASK
            && !name.is_empty()
            && name.len() <= 64
            && name != "key"
            && is_secret_name(name, rules)
    })
}

/// Masks the given secrets in `text`, and anything else that looks like a secret.
pub fn redacted<'a>(text: &str, secrets: impl IntoIterator<Item = &'a str>) -> String {
    let mut text = text.to_owned();
    for secret in secrets.into_iter().filter(|secret| !secret.is_empty()) {
        // Mask both the raw and the escaped form.
        let quoted = format!("{secret:?}");
        text = text.replace(secret, MASK).replace(quoted.trim_matches('"'), MASK);
    }
    if !is_secret_value(&text) {
        return text;
    }
    if text.contains("-----BEGIN ") {
        return MASK.to_owned();
    }
    for credential in command_line::credentials(&text).into_iter().rev() {
        text.replace_range(credential, MASK);
    }
    for credential in header::credentials(&text).into_iter().rev() {
        text.replace_range(credential, MASK);
    }
    let mut shown = String::with_capacity(text.len());
    for word in text.split_inclusive(char::is_whitespace) {
        let bare = word.trim_end();
        let is_secret = is_secret_value(bare) || shown.trim_end().to_lowercase().ends_with("bearer");
        shown.push_str(if is_secret { MASK } else { bare });
        shown.push_str(&word[bare.len()..]);
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_detected_by_setting_name() {
        for key in [
            "security.password",
            "s3.access-key",
            "AUTH_TOKEN",
            "tls.key",
            "ssl-key",
            "requirepass",
            "masterauth",
            "dsn",
            "primary_conninfo",
            "sasl.jaas.config",
            "alerts.webhook",
            "slack.webhook_url",
            "apiKey",
            "api-key",
            "db.pwd",
            "secrets.db",
            "password_2",
            "users[0].password",
            "tokens[1]",
            "connectionString",
            "client.secretKey",
            "dbpassword",
            "basic_auth.password",
            "encryption_key",
            "ssl_passphrase",
        ] {
            assert!(is_secret(key), "{key}");
        }
        for key in [
            "log.level",
            "raftstore.hotkey-threshold",
            "monkey",
            "keyspace.size",
            "mysqld.key_buffer_size",
            "token-limit",
            "foreign_key_checks",
            "mysqld.foreign_key",
            "password_encryption",
            "default_password_lifetime",
            "ssl_key_file",
            "authentication_timeout",
            "partition-key",
            "sort.key.type",
            "tokenizer",
            "keepalive",
            "passive",
            "bypass_cache",
            "author",
            "public-key",
            "secret.ttl",
            "auth.type",
        ] {
            assert!(!is_secret(key), "{key}");
        }
    }

    #[test]
    fn secrets_are_detected_by_value_pattern() {
        for value in [
            "mysql://root:hush@127.0.0.1:3306/db",
            "root:hush@tcp(10.0.0.1:3306)/db",
            "redis://:hush@host",
            "host=db user=me password=hush",
            "org.apache.kafka…PlainLoginModule required username=\"a\" password=\"hush\";",
            "-----BEGIN RSA PRIVATE KEY-----\nabc",
            "ghp_0123456789abcdefghijklmnopqrstuvwxyz",
            "AKIAIOSFODNN7EXAMPLE",
            "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0NTY3ODkwIn0.abc",
            "https://hooks.slack.com/services/T0/B0/xyz",
            "https://x.example.com/push?token=hush",
            "Authorization: Bearer abcdefgh",
            r#"{"Authorization":"Bearer abcdefghijklmnop"}"#,
            "Proxy-Authorization:Basic dXNlcjpodXNo",
            r#"{"authorization": "0123456789abcdef"}"#,
            "mysqldump --password=hush db",
        ] {
            assert!(is_secret_value(value), "{value}");
        }
        for value in [
            "info",
            "http://host:2379",
            "/etc/ssl/private/x.key",
            "127.0.0.1:3306",
            "me@host:/srv",
            "user@example.com",
            "a=b",
            "key=value",
            "-----BEGIN CERTIFICATE-----",
            "bearer",
            "authorization: required",
            "CREATE SCHEMA s AUTHORIZATION application",
            "password=",
            "16KB",
            "skip",
            "SELECT 1",
            "http://host/a@b:c",
            "%d{ISO8601} [%t] %-5p",
        ] {
            assert!(!is_secret_value(value), "{value}");
        }
    }

    #[test]
    fn redaction_masks_known_and_detected_secrets() {
        let told = redacted("cannot set \"hu\\\"sh\" at mysql://a:b@c: no", ["hu\"sh"]);
        assert_eq!(told, "cannot set \"******\" at ****** no");
        assert_eq!(redacted(r#"{"Authorization":"Basic dXNlcjpodXNo"}"#, []), r#"{"Authorization":"Basic ******"}"#);
        assert_eq!(redacted("all is well", ["hush", ""]), "all is well");
        assert_eq!(
            redacted("curl -H 'Authorization: Bearer abcdefghij' x", []),
            "curl -H 'Authorization: Bearer ****** x"
        );
    }

    #[test]
    fn valkey_replication_password_is_masked_but_state_machine_secret_detection_is_unchanged() {
        assert!(is_secret("primaryauth") && is_secret("valkey.primaryauth") && !is_secret("primaryuser"));
        assert!(is_secret_statement("SET CONFIG valkey primaryauth = 'x'"));
        assert!(is_secret_value("--primaryauth=x") && !is_secret_value_in_apply("--primaryauth=x"));
        assert!(is_secret_value_in_apply("--masterauth=x"));
    }
}
