//! Usage errors of `unum` and `unumd`.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use unum_proto::model::MASK;
use unum_proto::model::secrets::is_secret_value;

/// Keeps the parser's suggestion only if it corrects the spelling. A merely similar name can do the opposite of what the
/// user wants, as `revoke` does for `renew`. Also hides a quoted argument that may contain a secret.
pub fn keep_corrections(mut error: clap::Error) -> clap::Error {
    hide_secrets(&mut error);
    for (invalid, suggested) in [
        (ContextKind::InvalidArg, ContextKind::SuggestedArg),
        (ContextKind::InvalidSubcommand, ContextKind::SuggestedSubcommand),
    ] {
        let Some(names) = error.remove(suggested).map(|names| names.to_string()) else { continue };
        let typed = error.get(invalid).map(ToString::to_string).unwrap_or_default().to_lowercase();
        // The most similar name is the last.
        if let Some(name) = names.rsplit(", ").find(|name| is_correction(&typed, name)) {
            error.insert(suggested, ContextValue::String(name.to_owned()));
        } else if suggested == ContextKind::SuggestedArg {
            // The usage line repeats the suggested flag.
            error.remove(ContextKind::Usage);
        }
    }
    error
}

fn hide_secrets(error: &mut clap::Error) {
    let kind = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    let Some(ContextValue::String(typed)) = error.get(kind) else { return };
    // A password with a slash or a comma makes its URL malformed, so hide every URL that has a login.
    if is_secret_value(typed) || (typed.contains("://") && typed.contains('@')) {
        error.insert(kind, ContextValue::String(MASK.to_owned()));
        // The tips repeat the argument.
        error.remove(ContextKind::Suggested);
    }
}

/// Whether one name starts with the other, or they differ by one letter or by two swapped letters.
fn is_correction(typed: &str, name: &str) -> bool {
    let common = typed.bytes().zip(name.bytes()).take_while(|(a, b)| a == b).count();
    match (&typed.as_bytes()[common..], &name.as_bytes()[common..]) {
        ([], _) | (_, []) => true,
        ([a, b, typed @ ..], [c, d, name @ ..]) if (a, b, typed) == (d, c, name) => true,
        (typed, name) => typed[1..] == name[1..] || typed[1..] == *name || *typed == name[1..],
    }
}
