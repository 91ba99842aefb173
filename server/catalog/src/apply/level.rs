//! The feature level, and raising it.

use unum_proto::model::FeatureLevel;
use unum_proto::stored::Level;

use crate::State;
use crate::change::Changed;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// Empty at level 1.
    pub(crate) struct LevelRecord(RecordMap<b'l', (), Level>);
}

impl State {
    /// The cluster's feature level.
    pub fn level(&self) -> FeatureLevel {
        FeatureLevel::new(self.level.get(&()).map_or(0, |record| record.level))
    }

    /// The revision that set the feature level; 0 at level 1.
    pub fn level_revision(&self) -> u64 {
        self.level.get(&()).map_or(0, |record| record.revision)
    }
}

impl Transition<'_> {
    /// Raises the level.
    pub(super) fn set_level(&mut self, level: FeatureLevel) -> Changed {
        if level <= self.state.level() {
            return Changed::Nothing;
        }
        self.state.level.put((), Some(Level { level: level.get(), revision: self.state.revision }));
        self.convert_to(level);
        Changed::Made
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Outcome, State};

    #[test]
    fn set_level_is_idempotent_and_its_encoding_is_stable() {
        let entry = Command::SetLevel { at_us: 9, level: FeatureLevel::V2 }.encode().unwrap();
        assert_eq!(entry, [7, 0, 0x08, 9, 0x10, 2]);
        let mut state = State::default();
        assert_eq!(state.apply_entry(5, &entry).unwrap().outcome, Outcome::Changed(Ok(Changed::Made)));
        assert_eq!(state.apply_entry(6, &entry).unwrap().outcome, Outcome::Changed(Ok(Changed::Nothing)));
        assert_eq!(state.level(), FeatureLevel::V2);
        assert_eq!(Vec::from_iter(state.encoded_records()), [(b"l/".to_vec(), vec![3, 0x08, 2, 0x10, 5])]);
        assert_eq!(state.hash(), xxhash_rust::xxh3::xxh3_64(&[b'l', 4, 0x08, 2, 0x10, 5]));
    }

    #[test]
    fn command_above_the_feature_level_changes_nothing_and_reports_the_remedy() {
        let mut state = State::default();
        let outcome = state.apply(1, Command::SetLevel { at_us: 9, level: FeatureLevel::new(3) }).outcome;
        let Outcome::Illegal(why) = outcome else { panic!("{outcome:?}") };
        assert!(why.contains("requires feature level 2") && why.contains("unum upgrade finalize"), "{why}");
        // The level in the body contradicts the version byte.
        assert!(matches!(state.apply_entry(2, &[7, 0, 0x10, 3]).unwrap().outcome, Outcome::Illegal(_)));
        assert_eq!((state.level(), state.hash()), (FeatureLevel::V1, 0));
    }
}
