//! Masks the constants of a definition that look like secrets, or stand beside the name of one.

use std::sync::LazyLock;

use regex::Regex;
use unum_proto::model::secrets::{MASK, is_secret, is_secret_statement};

use crate::readers::redact::Dialect;

/// Each matches a string constant, a cast with its type, a name, or any other character.
static POSTGRES_TOKENS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?s)'(?:[^']|'')*'(?:::regclass)?|::(?:"[^"]*"|[\w.])+|"[^"]*"|\w+|."#).expect("a valid pattern")
});
static MYSQL_TOKENS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?s)'(?:[^'\\]|''|\\.)*'|`[^`]*`|\w+|.").expect("a valid pattern"));

/// The words that end a clause. A secret's name in one clause says nothing about the constants of another.
const CONNECTIVES: [&str; 4] = ["AND", "OR", "USING", "WHERE"];

/// After these and the connectives, a parenthesis groups conditions. Any other one is part of a value.
const BEFORE_CONDITIONS: [&str; 5] = ["", "(", "CHECK", "NOT", "WHEN"];

/// Parts of the names of functions that take a key or a salt.
const KEYED: [&str; 8] = ["crypt", "digest", "hash", "hmac", "md5", "sha1", "sha2", "sha5"];

/// The arguments of such functions that are no keys.
const ALGORITHMS: [&str; 13] =
    ["aes", "base64", "bf", "escape", "hex", "md5", "sha1", "sha224", "sha256", "sha384", "sha512", "utf8", "xdes"];

fn constant(token: &str) -> Option<&str> {
    token.strip_prefix('\'')?.strip_suffix('\'').filter(|constant| !constant.is_empty())
}

fn names_secret(name: &str) -> bool {
    let mut words = name.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.any(|word| !word.eq_ignore_ascii_case("key") && is_secret(word))
}

/// The text of one object with its secrets masked.
pub(super) fn masked(kind: &str, name: &str, text: &str, dialect: Dialect) -> String {
    let pattern = if matches!(dialect, Dialect::Postgres) { &POSTGRES_TOKENS } else { &MYSQL_TOKENS };
    let tokens: Vec<&str> = pattern.find_iter(text).map(|found| found.as_str()).collect();
    let is_suspect = |token: &&str| match constant(token) {
        // It may be the name of the next argument, or a key of a JSON document.
        Some(constant) => {
            let is_name = constant.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.'));
            is_name && (constant.eq_ignore_ascii_case("authorization") || names_secret(&constant.replace('-', "_")))
        }
        None => !token.starts_with("::") && names_secret(token),
    };
    // Only its function knows what a trigger's arguments are, so any name may be a hint. A rule's actions are alike.
    let arguments_from =
        tokens.iter().position(|token| matches!((kind, *token), ("trigger", "EXECUTE") | ("rule", "DO")));
    let has_suspect_arguments = arguments_from.is_some() && tokens.iter().any(is_suspect);
    let is_secret_column = matches!(kind, "column" | "type of") && names_secret(name);
    // In a table of names and values, the value has a clause of its own.
    let has_suspect_constant = tokens.iter().any(|token| constant(token).is_some() && is_suspect(token));
    let is_keyed = within_keyed_calls(&tokens);
    let (mut shown, mut at) = (String::with_capacity(text.len()), 0);
    for clause in clauses(kind, &tokens) {
        let has_suspect = is_secret_column || has_suspect_constant || clause.iter().any(is_suspect);
        for token in clause {
            let is_masked = constant(token).is_some_and(|constant| {
                has_suspect
                    || (has_suspect_arguments && arguments_from.is_some_and(|from| at > from))
                    || (is_keyed[at] && !ALGORITHMS.contains(&constant.to_lowercase().as_str()))
                    || is_secret_statement(constant)
            });
            shown += &if is_masked { format!("'{MASK}'") } else { (*token).to_owned() };
            at += 1;
        }
    }
    shown
}

/// Splits the tokens at the connectives that are not within a value, such as a call, a `CASE` or a subquery. The head of
/// an index's statement and each of its keys are clauses too.
fn clauses<'a>(kind: &str, tokens: &'a [&'a str]) -> impl Iterator<Item = &'a [&'a str]> {
    let is_trigger = kind == "trigger";
    let (mut is_in_keys, mut is_in_range, mut last) = (kind == "index", false, String::new());
    // For each open parenthesis, bracket and `CASE`, whether it is part of a value.
    let mut open: Vec<bool> = Vec::new();
    tokens.split_inclusive(move |token| {
        let word = token.trim().to_uppercase();
        match word.as_str() {
            "" => return false,
            "(" => open.push(!BEFORE_CONDITIONS.iter().chain(&CONNECTIVES).any(|before| *before == last)),
            "[" | "CASE" => open.push(true),
            ")" | "]" | "END" => open.truncate(open.len().saturating_sub(1)),
            "SELECT" => open.iter_mut().rev().take(1).for_each(|is_value| *is_value = true),
            "BETWEEN" => is_in_range = true,
            "WHERE" => is_in_keys = false,
            _ => {}
        }
        let is_connective = (CONNECTIVES.contains(&word.as_str()) || (is_trigger && word == "WHEN"))
            && !(word == "AND" && std::mem::take(&mut is_in_range));
        last = word;
        (is_connective && !open.contains(&true)) || (is_in_keys && open.len() == 1 && matches!(*token, "(" | ","))
    })
}

/// For each token, whether it is among the arguments of a function that takes a key.
fn within_keyed_calls(tokens: &[&str]) -> Vec<bool> {
    let (mut calls, mut within) = (Vec::new(), Vec::new());
    for (last, token) in [""].iter().chain(tokens).zip(tokens) {
        match *token {
            "(" => calls.push(KEYED.iter().any(|part| last.to_lowercase().contains(part))),
            ")" => calls.truncate(calls.len().saturating_sub(1)),
            _ => {}
        }
        within.push(calls.contains(&true));
    }
    within
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts are as PostgreSQL 15 prints them. `HUSH` stands for what must be masked.
    #[test]
    fn each_constant_is_judged_by_its_own_context() {
        for (kind, text) in [
            ("trigger", r#"CREATE TRIGGER t AFTER INSERT ON o FOR EACH ROW EXECUTE FUNCTION post('POST', 'HUSH')"#),
            ("trigger", "CREATE TRIGGER t AFTER INSERT ON webhook WHEN (new.s = 'new') EXECUTE FUNCTION post('HUSH')"),
            ("index", "CREATE INDEX i ON public.u USING btree (hmac(email, 'HUSH'::text, 'sha256'::text))"),
            ("index", "CREATE INDEX by_token ON public.tokens USING btree (token, COALESCE(s, 'none'::text))"),
            ("index", "CREATE INDEX i ON public.h USING btree (id) WHERE status = 'pending'::inbound_webhook_status"),
            ("constraint", "CHECK (status = 'open'::text AND (password <> ALL (ARRAY['HUSH'::text, 'HUSH'::text])))"),
            ("constraint", "CHECK (CASE password WHEN 'HUSH'::text THEN false ELSE true END OR s = 'new'::text)"),
            ("constraint", "CHECK (password <> CASE WHEN a AND b THEN 'HUSH'::text ELSE NULL::text END)"),
            ("constraint", "CHECK (`password` not between 'HUSH' and 'HUSH' and `s` = 'new')"),
            ("constraint", "CHECK (`password` <> if(`a` and `b`,'HUSH','HUSH'))"),
            ("policy", "FOR ALL USING (password = (( SELECT 'HUSH'::text FROM t WHERE t.s = 'HUSH'::text)))"),
            ("policy", "FOR ALL USING ((( SELECT 'HUSH'::text FROM t WHERE t.n = 1)) = password)"),
            ("column", "text GENERATED ALWAYS AS (md5(email || 'HUSH'::text)) STORED"),
        ] {
            let is_header = text.contains("'POST'");
            let secret = if is_header { r#"{"Authorization":"Bearer abcdefghijklmnop"}"# } else { "abc" };
            assert_eq!(masked(kind, "n", &text.replace("HUSH", secret), Dialect::Postgres), text.replace("HUSH", MASK));
        }
    }

    #[test]
    fn constant_that_names_a_secret_masks_its_whole_line() {
        for text in [
            "FOR ALL USING (current_setting('app.api_key'::text) = 'hush'::text)",
            "CHECK (name <> 'password'::text OR value = 'hush'::text)",
        ] {
            assert!(!masked("policy", "n", text, Dialect::Postgres).contains("hush"), "{text}");
        }
    }
}
