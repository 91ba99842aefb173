//! The remedy for malformed JSON. The parser's error has the cause and the position.

pub(super) const REMEDY: &str = "correct the JSON at that position, with keys and strings in double quotes";

#[deprecated(note = "the error names the cause and its position")]
pub fn remedy(_text: &str, _error: &serde_json::Error) -> &'static str {
    REMEDY
}
