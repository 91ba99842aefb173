//! The last check of a change: the server must start with what has been persisted.

use unum_proto::model::secrets::MASK;
use unum_proto::stored_text;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate};

use super::machine::Machine;
use crate::source::adapter::{Adapter, Changed, Fault, NextStart, Snapshot};
use crate::source::setting::Settings;
use crate::source::{Persistence, Updated};

/// A restart-only value is in a file, even if the running server has not read that file.
fn is_persisted(result: &Updated) -> bool {
    match result.settled.outcome {
        ConfigOutcome::Applied => result.settled.lasting == Persistence::Kept,
        ConfigOutcome::NeedsRestart => true,
        _ => false,
    }
}

fn warn_untested(result: &mut Updated, why: &str) {
    if result.settled.outcome == ConfigOutcome::NeedsRestart {
        result.warn_unvalidated(why);
        result.warn(stored_text::START_UNTESTED);
    } else {
        result.warn(&format!("{}, because {why}", stored_text::START_UNTESTED));
    }
}

impl Machine {
    /// Adds the test's warnings to the results. Fails if the change must be undone.
    pub(super) async fn test_start(
        &self,
        adapter: &mut dyn Adapter,
        updates: &[ConfigUpdate],
        results: &mut [Updated],
        effects: &Settings,
        now: &Snapshot,
    ) -> Result<(), Fault> {
        let mut persisted: Vec<_> = updates.iter().zip(results).filter(|(_, result)| is_persisted(result)).collect();
        if persisted.is_empty() {
            return Ok(());
        }
        let requested = persisted.iter().map(|(ConfigUpdate { request, .. }, result)| Changed {
            key: request.key.clone(),
            value: result.details.canonical.clone().unwrap_or_else(|| request.value.clone()),
            is_static: result.settled.outcome == ConfigOutcome::NeedsRestart
                || now.settings.get(&request.key).is_some_and(|setting| setting.is_static),
        });
        let of_effects = effects.iter().map(|(key, setting)| Changed {
            key: key.clone(),
            value: setting.running.text().unwrap_or_default().to_owned(),
            is_static: false,
        });
        // A rollback that the journal cannot serve arrives as a change. Nothing may keep it from taking effect.
        let is_rollback = updates.iter().any(|update| update.undoes.is_some() || update.removes_override);
        let verdict = adapter.test_start(&requested.chain(of_effects).collect::<Vec<_>>()).await;
        for (update, result) in &mut persisted {
            match &verdict {
                NextStart::Passes => {}
                NextStart::Omits(_) | NextStart::Untested(_) if is_rollback => {}
                NextStart::Omits(keys) => {
                    if let Some(key) = keys.iter().find(|key| **key == update.request.key || effects.contains_key(*key))
                    {
                        warn_untested(
                            result,
                            &format!("a test of {key} would need the live server's files, addresses or secrets"),
                        );
                    }
                }
                NextStart::Untested(why) => warn_untested(result, why),
                NextStart::Differs { key, value } => {
                    let value = if self.is_secret(key, value) { MASK } else { value };
                    result.warn(&format!("at its next start, the server sets {key} to '{value}'"));
                }
                NextStart::Fails(why) if is_rollback => result.warn(why),
                NextStart::Fails(why) => return Err(Fault::Refused(why.clone())),
            }
        }
        Ok(())
    }
}
