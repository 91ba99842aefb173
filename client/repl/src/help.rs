//! `\h`: help for SQL statements. It comes from the replica, so it matches the server's version.

use unum_host::terminal;
use unum_sdk::{Client, Error};

const NAMES_PER_LINE: usize = 3;

/// Describes the statements that start with `topic`, or lists all statements if it is empty.
pub(crate) async fn statements(client: &Client, topic: &str) -> Result<String, Error> {
    let result = client.query_aside("SELECT * FROM information_schema.statement_help ORDER BY name").await?;
    let topic = topic.trim_matches('\'').split_whitespace().collect::<Vec<_>>().join(" ").to_uppercase();
    let (mut names, mut starting, mut mentioning) = (Vec::new(), Vec::new(), Vec::new());
    for row in result.rows() {
        names.push(format!("  {:<24}", row.get::<String>("name")?));
        let mut text = format!("{}\n  {}", row.get::<String>("syntax")?, row.get::<String>("description")?);
        if let Some(example) = row.get::<Option<String>>("example")? {
            text.push_str(&format!("\n  Example: {example};"));
        }
        if row.get::<String>("spellings")?.split(',').any(|spelling| spelling.to_uppercase().starts_with(&topic)) {
            starting.push(text);
        } else if text.to_uppercase().contains(&topic) {
            mentioning.push(text);
        }
    }
    let text = if topic.is_empty() {
        let lines: Vec<_> = names.chunks(NAMES_PER_LINE).map(|line| line.concat().trim_end().to_owned()).collect();
        format!("Type \\h STATEMENT for its syntax, or \\? for the shell's commands.\n{}", lines.join("\n"))
    } else {
        let found = [starting, mentioning].into_iter().find(|found| !found.is_empty());
        found.ok_or_else(|| Error::Refused(format!("no help for {topic}; \\h lists the statements")))?.join("\n\n")
    };
    Ok(terminal::shown(&text).to_string())
}
