//! The text of a message for Slack's incoming webhooks, and for services that accept the same format.
//!
//! Slack's markup has no escape character, and Mattermost turns any `@name` into a mention. All variable text is
//! therefore placed in code spans.

use std::collections::BTreeMap;

use super::alert::{Alert, Origin};

/// The maximum number of alerts listed for one rule or alarm.
const LISTED_PER_NAME_MAX: usize = 3;

/// Maximum size of a message's text. Slack splits longer messages.
const TEXT_BYTES_MAX: usize = 3_900;

const SPAN_BYTES_MAX: usize = 400;

/// Wraps `text` in a code span, so that it can neither end the span nor mention a user.
fn span(text: &str) -> String {
    let mut span = String::from("`");
    for character in text.trim().chars() {
        if span.len() > SPAN_BYTES_MAX {
            span.push('…');
            break;
        }
        match character {
            '&' => span.push_str("&amp;"),
            '<' => span.push_str("&lt;"),
            '>' => span.push_str("&gt;"),
            '`' => span.push('\''),
            // A zero-width space, for services that find mentions even in code.
            '@' => span.push_str("@\u{200b}"),
            other if other.is_control() || other.is_whitespace() => span.push(' '),
            other => span.push(other),
        }
    }
    span + "`"
}

/// The lines of alerts that have the same name, severity and status.
fn section(alerts: &[&Alert]) -> String {
    let mut text = String::new();
    let mut listed = alerts.iter().take(LISTED_PER_NAME_MAX).peekable();
    while let Some(alert) = listed.next() {
        let status = if alert.ended_at_us.is_some() { "resolved" } else { &alert.labels["severity"] };
        text += &format!("\n*{}* {}", status.to_uppercase(), span(&alert.annotations["summary"]));
        text.extend(alert.url.iter().map(|url| format!(" <{url}|Open>")));
        if listed.peek().is_none() && alerts.len() > LISTED_PER_NAME_MAX {
            text += &format!(" and {} more", alerts.len() - LISTED_PER_NAME_MAX);
        }
        let description = alert.annotations.get("description").filter(|_| alert.ended_at_us.is_none());
        if description != listed.peek().and_then(|next| next.annotations.get("description")) {
            text.extend(description.map(|description| format!("\n↳ {}", span(description))));
        }
    }
    text
}

/// Formats alerts as one Slack message, with firing alerts first, ordered by severity.
pub(super) fn text(origin: &Origin, alerts: &[Alert]) -> String {
    // Keep only the latest alert for each label set, so that a problem that has recurred is not shown as resolved.
    let latest: BTreeMap<_, _> = alerts.iter().map(|alert| (&alert.labels, alert)).collect();
    let mut groups = BTreeMap::<_, Vec<&Alert>>::new();
    for alert in latest.values() {
        let rank = ["critical", "warning", "info"].iter().position(|severity| alert.labels["severity"] == *severity);
        groups.entry((alert.ended_at_us.is_some(), rank, &alert.labels["alertname"])).or_default().push(alert);
    }
    let resolved = latest.values().filter(|alert| alert.ended_at_us.is_some()).count();
    let counts =
        [(latest.len() - resolved, "firing"), (resolved, "resolved")].into_iter().filter(|(count, _)| *count > 0);
    let counts = Vec::from_iter(counts.map(|(count, status)| format!("{count} {status}"))).join(", ");
    let mut text = format!("Unum cluster {}: {counts}", span(origin.name.as_ref().unwrap_or(&origin.label)));
    let mut omitted = latest.len();
    for group in groups.values() {
        let section = section(group);
        if text.len() + section.len() > TEXT_BYTES_MAX {
            return format!("{text}\n{omitted} more are not shown; see the console.");
        }
        text += &section;
        omitted -= group.len();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::AlertsSection;
    use super::*;

    /// The expected HTML entities come from Slack's guide "Formatting text for app surfaces".
    #[test]
    fn alert_text_cannot_inject_slack_mentions_links_or_formatting() {
        for (text, expected) in [
            ("<!channel> & <http://a|b>", "`&lt;!channel&gt; &amp; &lt;http://a|b&gt;`"),
            ("`t` @here", "`'t' @\u{200b}here`"),
            ("a\n\n*b*\u{2028}c", "`a  *b* c`"),
        ] {
            assert_eq!(span(text), expected);
        }
    }

    #[test]
    fn a_large_burst_fits_one_message_with_the_critical_alert_first() {
        let origin = Origin::new(&AlertsSection::default(), "c".into(), "c".into(), None);
        let alerts = Vec::from_iter((0..=1000).map(|number| {
            let mut alert = Alert::test(&origin);
            let severity = if number == 1000 { "critical" } else { "warning" };
            alert.labels.extend([
                ("alertname", (number / 10).to_string()),
                ("item", number.to_string()),
                ("severity", severity.into()),
            ]);
            alert.annotations.insert("summary", format!("{number} {}", "<".repeat(1000)));
            alert
        }));
        let text = text(&origin, &alerts);
        assert!(text.starts_with("Unum cluster `c`: 1001 firing\n*CRITICAL* `1000 &lt;"), "{text}");
        assert!(text.len() <= 4_000 && text.ends_with("\n980 more are not shown; see the console."), "{text}");
    }
}
