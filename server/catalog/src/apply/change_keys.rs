//! The idempotency keys of recent catalog changes.

use imbl::OrdMap;

use crate::State;
use crate::change::CHANGE_KEYS_MAX;
use crate::encoding::codec::{BigEndian, Postcard};
use crate::encoding::record_map::{RecordMap, encode_as};
use crate::encoding::records::{Records, ensure};
use crate::transition::Transition;

/// The keys of recently applied changes, by revision and by key.
#[derive(Debug, Clone, Default)]
pub struct ChangeKeys {
    by_revision: RecordMap<b'k', u64, String, BigEndian, Postcard>,
    by_key: OrdMap<String, u64>,
}

impl ChangeKeys {
    /// The revision of the change with this key.
    pub fn revision_of(&self, change_key: &str) -> Option<u64> {
        self.by_key.get(change_key).copied()
    }

    fn insert(&mut self, revision: u64, change_key: String) {
        self.by_key.insert(change_key.clone(), revision);
        self.by_revision.put(revision, Some(change_key));
    }
}

impl Records for ChangeKeys {
    encode_as!(by_revision);

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record) = self.by_revision.decode_new(name, value)?;
        self.insert(key, record);
        Ok(())
    }

    fn check_invariants(&self, _: &State, rebuilt: &State) -> Result<(), String> {
        ensure(self.by_key == rebuilt.change_keys.by_key, "the index of change keys matches their records")
    }
}

impl Transition<'_> {
    pub(super) fn remember_change(&mut self, change_key: String) {
        let keys = &mut self.state.change_keys;
        keys.insert(self.state.revision, change_key);

        if keys.by_revision.len() > CHANGE_KEYS_MAX
            && let Some((revision, oldest)) = keys.by_revision.get_min().cloned()
        {
            keys.by_revision.put(revision, None);
            keys.by_key.remove(oldest.value());
        }
    }
}
