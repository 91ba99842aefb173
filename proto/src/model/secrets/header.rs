//! Finds the credentials of HTTP authorization headers, also within JSON.

use std::ops::Range;

const SCHEMES: [&str; 7] = ["apikey", "basic", "bearer", "digest", "negotiate", "oauth", "token"];

/// The length from which a word can be a credential, after a scheme and without one.
const BYTES_MIN: usize = 8;
const BARE_BYTES_MIN: usize = 16;

/// The places of the credentials, in order.
pub(super) fn credentials(text: &str) -> Vec<Range<usize>> {
    let is_separator = |c: char| c.is_whitespace() || "\"'`\\:,;{}[]()".contains(c);
    let place = |word: &str| {
        let start = word.as_ptr().addr() - text.as_ptr().addr();
        start..start + word.len()
    };
    let is =
        |word: &str, name: &str| word.rsplit(['-', '=']).next().is_some_and(|last| last.eq_ignore_ascii_case(name));
    let (mut found, mut before) = (Vec::new(), ["", ""]);
    for word in text.split(is_separator).filter(|word| !word.is_empty()) {
        let [second_last, last] = before;
        let has_scheme =
            is(last, "bearer") || (is(second_last, "authorization") && SCHEMES.iter().any(|one| is(last, one)));
        let gap = || &text[place(last).end..place(word).start];
        let is_credential = (has_scheme && word.len() >= BYTES_MIN && gap() == " ")
            || (is(last, "authorization") && word.len() >= BARE_BYTES_MIN && gap().contains(':'));
        found.extend(is_credential.then(|| place(word)));
        before = [last, word];
    }
    found
}
