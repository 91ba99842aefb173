//! Changes the keys of one source in the text of `agent.toml`. All other bytes stay.

use toml_edit::Value;

use super::edit::parse;
use crate::runtime::manifest::{File, NodeSpec};

#[derive(Debug)]
pub(super) enum Change {
    /// Sets a key.
    Set(&'static str, Value),
    /// Adds a name to the existing list `tables`.
    AddTable(&'static str),
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Set(key, value) => write!(f, "Set {key} = {value}"),
            Self::AddTable(name) => write!(f, "Added {name} to tables"),
        }
    }
}

/// Applies `changes` to the source with this index in `node`. Fails if the result is not a valid file.
pub(super) fn changed(text: &str, node: &NodeSpec, source: usize, changes: &[Change]) -> Result<String, String> {
    let nodes = File::parse(text.as_bytes())?.nodes;
    let position = nodes.iter().position(|other| other == node).ok_or("the file has changed; try again")?;
    let edited = changes.iter().try_fold(text.to_owned(), |text, change| apply(&text, position, source, change))?;
    File::parse(edited.as_bytes()).map(|_| edited)
}

fn apply(text: &str, node: usize, source: usize, change: &Change) -> Result<String, String> {
    const UNSUPPORTED: &str = "cannot find the source in this layout; edit the file";
    let document = parse(text)?;
    let find = || document.as_item().get("node")?.get(node)?.get("source")?.get(source);
    let section = find().ok_or(UNSUPPORTED)?;
    let span = |key: &str| section.get(key)?.span();
    let (replaced, new) = match change {
        Change::AddTable(name) => {
            let start = span("tables").ok_or(UNSUPPORTED)?.start + "[".len();
            (start..start, format!("\"{name}\", "))
        }
        Change::Set(key, value) => match (span(key), span("kind").ok_or(UNSUPPORTED)?) {
            (Some(old), _) => (old, value.to_string()),
            (None, kind) if section.is_inline_table() => (kind.end..kind.end, format!(", {key} = {value}")),
            // A new line follows that of `kind`, which every source has.
            (None, kind) => {
                let line = text[..kind.start].rsplit('\n').next().unwrap_or_default();
                let indent = &line[..line.len() - line.trim_start().len()];
                let end = text[kind.end..].find(['\r', '\n']).map_or(text.len(), |length| kind.end + length);
                let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
                (end..end, format!("{newline}{indent}{key} = {value}"))
            }
        },
    };
    Ok([&text[..replaced.start], new.as_str(), &text[replaced.end..]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: &str = "# Größe\n[[node]]\ntype = 'db'\nid = 'a'\n\n[[node]]\ntype = 'db'\nid = 'b'\n";

    fn allow_kill(text: &str, more: Option<Change>) -> Result<String, String> {
        let node = File::parse(text.as_bytes())?.nodes.remove(1);
        let changes: Vec<_> = [Change::Set("allow_kill", true.into())].into_iter().chain(more).collect();
        changed(text, &node, 0, &changes)
    }

    #[test]
    fn only_the_changed_keys_differ_in_any_layout() {
        for (before, after) in [
            ("[[node.source]]\nkind = 'redis'", "[[node.source]]\nkind = 'redis'\nallow_kill = true"),
            (
                "[[node.source]]\n  kind = 'redis' # ours\n#allow_kill = true\n[node.source.tls]\nca = 'c'\n",
                "[[node.source]]\n  kind = 'redis' # ours\n  allow_kill = true\n#allow_kill = true\n[node.source.tls]\nca = 'c'\n",
            ),
            (
                "[[node.source]]\n'allow_kill'=false # why\nkind = 'redis'\n",
                "[[node.source]]\n'allow_kill'=true # why\nkind = 'redis'\n",
            ),
            ("source = [{ kind = 'redis' }] # end\n", "source = [{ kind = 'redis', allow_kill = true }] # end\n"),
        ] {
            for newline in ["\n", "\r\n"] {
                let text = |rest: &str| format!("{START}{rest}").replace('\n', newline);
                assert_eq!(allow_kill(&text(before), None), Ok(text(after)));
            }
        }
    }

    #[test]
    fn changes_are_validated_together() {
        let text = format!("{START}[[node.source]]\ntables = ['status']\nkind = 'redis'\n");
        assert!(allow_kill(&text, None).unwrap_err().contains("allow_kill requires"));
        let edited = allow_kill(&text, Some(Change::AddTable("processlist"))).unwrap();
        assert!(edited.ends_with("tables = [\"processlist\", 'status']\nkind = 'redis'\nallow_kill = true\n"));
    }
}
