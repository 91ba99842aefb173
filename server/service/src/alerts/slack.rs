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

/// How much a message says about incidents.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    /// An incident has its whole diagnosis, followed by the alerts that it explains.
    Grouped,
    /// Every alert has one line.
    Flat,
}

fn open_link(alert: &Alert) -> String {
    alert.url.as_ref().map(|url| format!(" <{url}|Open>")).unwrap_or_default()
}

/// 0 for critical alerts.
fn rank(alert: &Alert) -> Option<usize> {
    ["critical", "warning", "info"].iter().position(|severity| alert.labels["severity"] == *severity)
}

/// An alert's status, text and link.
fn line(alert: &Alert, text: &str) -> String {
    let is_firing = alert.ended_at_us.is_none();
    let status = if is_firing { alert.labels["severity"].as_str() } else { "resolved" };
    let update = if is_firing && alert.annotations.contains_key("revised_at") { " (updated)" } else { "" };
    format!("*{}*{update} {}{}", status.to_uppercase(), span(text), open_link(alert))
}

/// The lines that relate an alert to its cause and to the alerts of other messages.
fn context(alert: &Alert) -> String {
    let mut lines: Vec<_> = alert.diagnosis.iter().map(|sentence| span(sentence)).collect();
    if !alert.also_explains.is_empty() {
        lines.push(format!("Also explains {}", span(&alert.also_explains.join(", "))));
    }
    if let Some(incident) = &alert.incident {
        lines.push(format!("Part of {}{}", span(&incident.headline), open_link(incident)));
    }
    lines.iter().flat_map(|line| ["\n↳ ", line.as_str()]).collect()
}

/// The lines of alerts that have the same name, severity and status.
fn section(alerts: &[&Alert], layout: Layout) -> String {
    let mut text = String::new();
    let mut listed = alerts.iter().take(LISTED_PER_NAME_MAX).peekable();
    while let Some(alert) = listed.next() {
        let is_split = layout == Layout::Grouped && !alert.diagnosis.is_empty();
        text += &format!("\n{}", line(alert, if is_split { &alert.headline } else { &alert.annotations["summary"] }));
        if listed.peek().is_none() && alerts.len() > LISTED_PER_NAME_MAX {
            text += &format!(" and {} more", alerts.len() - LISTED_PER_NAME_MAX);
        }
        if layout == Layout::Grouped {
            text += &context(alert);
        }
        let description = alert.annotations.get("description").filter(|_| alert.ended_at_us.is_none());
        if description != listed.peek().and_then(|next| next.annotations.get("description")) {
            text.extend(description.map(|description| format!("\n↳ {}", span(description))));
        }
    }
    text
}

/// The sections of a message, with their numbers of alerts. Firing alerts come first, ordered by severity.
fn sections(alerts: &[&Alert], layout: Layout) -> Vec<(String, usize)> {
    let firing = alerts.iter().filter(|alert| alert.ended_at_us.is_none());
    let ranks: BTreeMap<&str, _> = firing.map(|alert| (alert.id.as_str(), rank(alert))).collect();
    let (mut explained, mut others) = (BTreeMap::<&str, Vec<&Alert>>::new(), Vec::new());
    for &alert in alerts {
        let incident = alert.incident.as_ref().map(|incident| incident.id.as_str());
        // A critical alert stays above the warnings, even if its incident is one of them.
        match incident.filter(|id| layout == Layout::Grouped && ranks.get(id).is_some_and(|own| *own <= rank(alert))) {
            Some(id) => explained.entry(id).or_default().push(alert),
            None => others.push(alert),
        }
    }
    let mut groups = BTreeMap::<_, Vec<&Alert>>::new();
    for alert in others {
        // An incident with alerts under it has a section of its own, so that it is always listed.
        let incident = Some(alert.id.as_str()).filter(|id| explained.contains_key(id));
        let key = (alert.ended_at_us.is_some(), rank(alert), &alert.labels["alertname"], incident);
        groups.entry(key).or_default().push(alert);
    }
    let mut sections = Vec::new();
    for ((.., incident), group) in groups {
        let mut text = section(&group, layout);
        let mut nested = incident.and_then(|id| explained.remove(id)).unwrap_or_default();
        nested.sort_by_key(|alert| rank(alert));
        text.extend(nested.iter().map(|alert| format!("\n    • {}", line(alert, &alert.annotations["summary"]))));
        sections.push((text, group.len() + nested.len()));
    }
    sections
}

/// Formats alerts as one Slack message.
pub(super) fn text(origin: &Origin, alerts: &[Alert]) -> String {
    // Keep only the latest alert for each label set, so that a problem that has recurred is not shown as resolved.
    let latest: BTreeMap<_, _> = alerts.iter().map(|alert| (&alert.labels, alert)).collect();
    let latest = Vec::from_iter(latest.into_values());
    let resolved = latest.iter().filter(|alert| alert.ended_at_us.is_some()).count();
    let counts =
        [(latest.len() - resolved, "firing"), (resolved, "resolved")].into_iter().filter(|(count, _)| *count > 0);
    let counts = Vec::from_iter(counts.map(|(count, status)| format!("{count} {status}"))).join(", ");
    let mut text = format!("Unum cluster {}: {counts}", span(origin.name.as_ref().unwrap_or(&origin.label)));
    let mut all = sections(&latest, Layout::Grouped);
    // The details of one incident must not displace another alert.
    if text.len() + all.iter().map(|(section, _)| section.len()).sum::<usize>() > TEXT_BYTES_MAX {
        all = sections(&latest, Layout::Flat);
    }
    let mut omitted = latest.len();
    for (section, count) in all {
        if text.len() + section.len() > TEXT_BYTES_MAX {
            return format!("{text}\n{omitted} more are not shown; see the console.");
        }
        text += &section;
        omitted -= count;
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

    fn alert(origin: &Origin, name: &str, severity: &str) -> Alert {
        let mut alert = Alert::test(origin);
        alert.labels = [("alertname", name.to_owned()), ("severity", severity.to_owned())].into();
        alert.annotations = [("summary", name.to_owned())].into();
        Alert { id: name.to_owned(), headline: name.to_owned(), ..alert }
    }

    #[test]
    fn explained_alerts_follow_their_incident_unless_they_are_more_severe() {
        let origin = Origin::new(&AlertsSection::default(), "c".into(), "c".into(), None);
        let incident = || Alert { diagnosis: vec!["Cause: x".into()], ..alert(&origin, "incident", "warning") };
        let explained =
            |name, severity| Alert { incident: Some(Box::new(incident())), ..alert(&origin, name, severity) };
        let mut alerts = vec![explained("a_lock", "warning"), explained("writes", "critical"), incident()];
        alerts.push(alert(&origin, "other", "warning"));
        let expected = [
            "Unum cluster `c`: 4 firing",
            "*CRITICAL* `writes`",
            "↳ Part of `incident`",
            "*WARNING* `incident`",
            "↳ `Cause: x`",
            "    • *WARNING* `a_lock`",
            "*WARNING* `other`",
        ];
        assert_eq!(text(&origin, &alerts), expected.join("\n"));
        assert_eq!(text(&origin, &alerts[..1]), "Unum cluster `c`: 1 firing\n*WARNING* `a_lock`\n↳ Part of `incident`");

        alerts[2].diagnosis = vec!["x".repeat(SPAN_BYTES_MAX); 10];
        let flat = "Unum cluster `c`: 4 firing\n*CRITICAL* `writes`\n*WARNING* `a_lock`\n*WARNING* `incident`\n*WARNING* `other`";
        assert_eq!(text(&origin, &alerts), flat);
    }
}
