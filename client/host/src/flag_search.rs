//! Searches a command's help for the flag that an unknown flag stands for.

use clap::Command;

use crate::usage::lists;

/// The maximum number of flags to suggest. More matches mean that the words are too common.
const MATCHES_MAX: usize = 2;

/// Words are compared by this many letters, so that `expiry` matches `expires`.
const STEM_CHARS: usize = 5;

const FILLERS: &str = "no with include enable disable use max";

/// Flags that skip a safeguard or grant access, and must not be suggested as a guess.
const RISKY: &str = "insecure force single safe stale new-cluster authority take-over admin";

/// Returns a tip for each visible flag whose name and help have all words of `typed`.
pub fn related(typed: &str, command: &Command) -> Vec<String> {
    let visible = command.get_arguments().filter(|flag| !flag.is_hide_set());
    let flags = visible.filter_map(|flag| Some((flag.get_long()?, flag.get_help()?.to_string())));
    let wanted = stems(typed.strip_prefix("--").unwrap_or_default());
    let is_related = |(name, help): &(&str, String)| {
        let (name, help) = (stems(name), stems(help));
        // Short words such as `from` appear in any help text.
        wanted.iter().any(|stem| name.contains(stem) || stem.len() >= STEM_CHARS)
            && wanted.iter().all(|stem| name.contains(stem) || help.contains(stem))
    };
    let safe = flags.filter(|(name, _)| !lists(RISKY, name) && !name.starts_with("allow-"));
    let tips: Vec<_> = safe.filter(is_related).map(|(name, help)| format!("you may want --{name}: {help}")).collect();
    if tips.len() > MATCHES_MAX { Vec::new() } else { tips }
}

fn stems(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).map(str::to_ascii_lowercase);
    words.filter(|word| !word.is_empty() && !lists(FILLERS, word)).map(|word| format!("{word:.STEM_CHARS$}")).collect()
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command};

    use super::related;

    #[test]
    fn flag_search_needs_every_word_and_skips_risky_flags() {
        let flags = [("ttl", "Time until it expires"), ("mysql-listen", "Port from 1"), ("force", "Skip the check")];
        let command = Command::new("test").args(flags.map(|(name, help)| Arg::new(name).long(name).help(help)));
        let search = |typed| related(typed, &command).concat();
        assert!(search("--expiry").contains("--ttl"));
        assert!(search("--mysql-port").contains("--mysql-listen"));
        for typed in ["--mysql-user", "--from", "--skip-check", "--no", "expires"] {
            assert_eq!(search(typed), "", "{typed}");
        }
    }
}
