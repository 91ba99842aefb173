//! Remedies for the errors of third-party parsers, which have only a message to tell them apart.

/// Fragments of messages, and the remedy for them. The first match applies.
type Remedies = &'static [(&'static [&'static str], &'static str)];

#[rustfmt::skip]
const TOML: Remedies = &[
    (&["duplicate key"], "remove or merge the repeated key or section"),
    (&["map, expected a string", "sequence, expected a string"], "write one quoted string, without brackets or braces"),
    (&["expected a string", "must be quoted"], "put the value in quotes"),
    (&["expected path"], "write the file's path in quotes"),
    (&["expected a boolean", "invalid boolean"], "write true or false in lowercase, without quotes"),
    (&["expected a map", "expected struct"], "write a table, as in { name = \"value\" }"),
    (&[", expected u"], "write an integer in the key's unit, without quotes"),
    (&["expected `=`", "expected key"], "write TOML, as in key = \"value\", with # before comments"),
    (&["opening quote"], "put the value in straight quotes, and retype any non-breaking spaces"),
    (&["escape"], "put a value that has backslashes in single quotes"),
    (&["basic string", "literal string"], "close the quote on the same line"),
    (&["unclosed", "expected `]", "expected `}"], "add the closing bracket"),
    (&["expected `,`", "missing comma"], "separate the items with commas"),
    (&["expected newline", "invalid float", "invalid integer"], "write one key = value per line, with text in quotes"),
];

/// The remedy for a message of the TOML parser.
pub fn for_toml(message: &str) -> Option<&'static str> {
    first_match(TOML, message)
}

fn first_match(remedies: Remedies, message: &str) -> Option<&'static str> {
    remedies.iter().find(|(causes, _)| causes.iter().any(|cause| message.contains(cause))).map(|(_, remedy)| *remedy)
}
