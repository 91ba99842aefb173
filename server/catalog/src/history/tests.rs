use unum_proto::model::{DataType, FeatureLevel, NodeDescription, NodeKey, Push, TableSchema, TableSnapshot};
use unum_proto::stored::change::Kind;
use unum_proto::stored::history_change::Kind as Change;
use unum_proto::stored::history_step::Kind as Step;
use unum_proto::stored::{AlterHistory, CreateBaseline, DropBaseline, HistoryChange, SampleRange, TableNames};

use super::*;
use crate::access::{self, AccountChange, ActiveRoles};
use crate::change::{CatalogChange, Changed};
use crate::{Command, Outcome, StampedPush};

const MINUTE_US: i64 = 60_000_000;

struct Catalog {
    state: State,
    now_us: i64,
}

impl Catalog {
    fn new() -> Self {
        let mut catalog = Self { state: State::default(), now_us: 0 };
        catalog.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::V2 });
        catalog
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let entry = command.stamped(self.now_us).encode().unwrap();
        self.state.apply_entry(self.state.revision + 1, &entry).unwrap().outcome
    }

    fn step(&mut self, step: Step) -> bool {
        self.apply(Command::StepHistory { at_us: 0, step }) == Outcome::Changed(Ok(Changed::Made))
    }

    /// Takes samples a minute apart.
    fn sample(&mut self, count: u64) {
        for _ in 0..count {
            self.now_us += MINUTE_US;
            assert!(self.step(Step::SampleAfter(self.state.history().latest_id())));
        }
    }

    fn command(&self, change: Change) -> Command {
        let change = Kind::History(HistoryChange { kind: Some(change) });
        Command::StoredChange { at_us: 0, change_key: self.state.revision.to_string(), change }
    }

    fn change(&mut self, change: Change) -> Result<(), String> {
        let hash = self.state.hash();
        let Outcome::Changed(changed) = self.apply(self.command(change)) else { panic!("not a change") };
        assert_eq!(changed.is_err(), self.state.hash() == hash);
        self.restore();
        changed.map(drop)
    }

    fn push(&mut self, table: &str, column: &str) {
        let schema = TableSchema::of(table, &[(column, DataType::Int64, "")]).unwrap();
        let table = TableSnapshot::new(schema.into(), vec![vec![1i64.into()]], 0);
        let node = NodeDescription::new(NodeKey::parse("test", "n1").unwrap());
        let push = StampedPush::new(Push::new(node, 1, self.state.revision, vec![table]).unwrap());
        self.apply(Command::Pushes { received_at_us: 0, pushes: vec![push] });
    }

    /// Continues from the encoded records, as after a restart.
    fn restore(&mut self) {
        let restored = self.state.restored();
        assert_eq!((restored.hash(), restored.bytes()), (self.state.hash(), self.state.bytes()));
        self.state = restored;
    }

    /// The first sample, last sample and column count of each version.
    fn versions(&self, table: &str) -> Vec<(u64, u64, usize)> {
        let versions = self.state.history().versions(&table.parse().unwrap());
        versions
            .iter()
            .map(|version| (version.first_sample, version.last_sample, version.schema.columns.len()))
            .collect()
    }
}

fn baseline(name: &str, first_sample: u64, last_sample: u64) -> Change {
    Change::CreateBaseline(CreateBaseline { name: name.into(), first_sample, last_sample })
}

fn retention(hours: u64) -> Change {
    Change::Alter(AlterHistory { retention_s: Some(hours * 3600), ..AlterHistory::default() })
}

#[test]
fn sample_markers_are_ignored_when_outdated_or_while_history_is_paused() {
    let mut catalog = Catalog::new();
    catalog.sample(2);
    assert!(!catalog.step(Step::SampleAfter(1)));
    catalog.change(Change::Alter(AlterHistory { is_paused: Some(true), ..AlterHistory::default() })).unwrap();
    assert!(!catalog.step(Step::SampleAfter(2)));
    let history = catalog.state.history();
    assert_eq!(history.samples().map(|sample| (sample.id, sample.revision)).collect::<Vec<_>>(), [(1, 2), (2, 3)]);
    let at = |at_us| history.sample_at(at_us).map(|sample| sample.id);
    assert_eq!([at(MINUTE_US - 1), at(MINUTE_US), at(9 * MINUTE_US)], [None, Some(1), Some(2)]);
}

#[test]
fn table_versions_track_schema_changes_drops_exclusions_and_purges() {
    let mut catalog = Catalog::new();
    catalog.push("t", "a");
    catalog.push("u", "a");
    catalog.sample(2);
    catalog.push("t", "b");
    catalog.sample(1);
    let drop = CatalogChange::DropTable { table: "t".parse().unwrap(), if_exists: false };
    catalog.apply(Command::Change { at_us: 0, change_key: "drop".into(), change: drop });
    catalog.change(Change::Purge("u".into())).unwrap();
    assert_eq!(catalog.versions("u"), []);
    catalog.sample(2);
    assert_eq!(catalog.versions("u"), [(4, u64::MAX, 1)]);
    let excluded = Some(TableNames { names: vec!["u".into()] });
    catalog.change(Change::Alter(AlterHistory { excluded, ..AlterHistory::default() })).unwrap();
    catalog.sample(1);
    catalog.restore();
    assert_eq!((catalog.versions("t"), catalog.versions("u")), (vec![(1, 2, 1), (3, 3, 2)], vec![(4, 5, 1)]));
    assert_eq!(catalog.state.history().purges().map(|(_, through)| through).collect::<Vec<_>>(), [3]);

    catalog.sample(60);
    assert!(catalog.step(Step::ExpireThrough(u64::MAX)));
    catalog.restore();
    let history = catalog.state.history();
    assert_eq!((history.blocks(), history.tables().count(), history.purges().count()), (vec![1], 0, 0));
}

#[test]
fn blocks_expire_by_age_unless_a_baseline_pins_them() {
    let mut catalog = Catalog::new();
    catalog.change(retention(2)).unwrap();
    catalog.sample(70);
    catalog.change(baseline("normal", 61, 65)).unwrap();
    // Sample 60 is now exactly two hours old.
    catalog.sample(110);
    assert_eq!(catalog.state.history().blocks(), [0, 1, 2]);
    catalog.sample(1);
    assert_eq!(catalog.state.history().blocks(), [1, 2, 3]);
    catalog.sample(120);
    assert_eq!(catalog.state.history().blocks(), [1, 3, 4, 5]);
    catalog.change(Change::DropBaseline(DropBaseline { name: "normal".into(), if_exists: false })).unwrap();
    assert_eq!(catalog.state.history().blocks(), [3, 4, 5]);
}

#[test]
fn a_clock_jump_does_not_expire_history_samples() {
    let mut catalog = Catalog::new();
    catalog.sample(61);
    for now_us in [i64::MAX / 2, i64::MIN / 2, 0] {
        catalog.now_us = now_us;
        catalog.sample(1);
    }
    assert_eq!(catalog.state.history().samples().count(), 64);
}

#[test]
fn consecutive_lost_samples_are_merged_into_ranges() {
    let mut catalog = Catalog::new();
    catalog.sample(9);
    for (first, last, changes) in [(2, 3, true), (4, 4, true), (8, u64::MAX, true), (3, 4, false), (7, 1, false)] {
        assert_eq!(catalog.step(Step::Lost(SampleRange { first, last })), changes);
    }
    catalog.restore();
    assert_eq!(catalog.state.history().lost_ranges(), [2..=4, 8..=9]);
}

#[test]
fn lost_samples_can_be_marked_as_recovered_from_feature_level_3() {
    let mut catalog = Catalog::new();
    catalog.sample(5);
    catalog.step(Step::Lost(SampleRange { first: 1, last: 4 }));
    let found = Step::Found(SampleRange { first: 2, last: 3 });
    assert!(matches!(catalog.apply(Command::StepHistory { at_us: 0, step: found }), Outcome::Illegal(_)));
    catalog.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::V3 });
    assert_eq!([catalog.step(found), catalog.step(found)], [true, false]);
    catalog.restore();
    assert_eq!(catalog.state.history().lost_ranges(), [1..=1, 4..=4]);
}

#[test]
fn summarized_blocks_keep_their_schemas_until_they_expire() {
    let mut catalog = Catalog::new();
    catalog.push("t", "a");
    catalog.sample(60);
    catalog.push("t", "b");
    catalog.sample(181);
    catalog.change(baseline("kept", 61, 62)).unwrap();
    let summarize = Step::SummarizeThrough(2);
    catalog.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::V3 });
    assert!(matches!(catalog.apply(Command::StepHistory { at_us: 0, step: summarize }), Outcome::Illegal(_)));
    catalog.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::V4 });
    assert_eq!([catalog.step(summarize), catalog.step(summarize)], [true, false]);
    let blocks = |catalog: &mut Catalog| {
        catalog.restore();
        let history = catalog.state.history();
        (history.summarized_blocks(), history.blocks(), catalog.versions("t").len())
    };
    assert_eq!(blocks(&mut catalog), (vec![0, 2], vec![1, 3, 4], 2));
    assert!(catalog.change(baseline("late", 1, 2)).unwrap_err().contains("sample 1 has expired"));
    assert_eq!(catalog.state.history().with_summarized().samples().count(), 241);

    catalog.step(Step::ExpireThrough(0));
    assert_eq!(blocks(&mut catalog), (vec![2], vec![1, 3, 4], 1));
    catalog.change(retention(1)).unwrap();
    assert_eq!(blocks(&mut catalog), (vec![], vec![1, 3, 4], 1));
}

#[test]
fn invalid_changes_are_rejected() {
    let mut catalog = Catalog::new();
    catalog.sample(3);
    catalog.change(baseline("b", 1, 2)).unwrap();
    for (change, expected) in [
        (Change::Alter(AlterHistory { interval_s: Some(0), ..AlterHistory::default() }), "use 1 SECOND to 1 DAY"),
        (Change::Alter(AlterHistory { bytes_max: Some(u64::MAX), ..AlterHistory::default() }), "SIZE"),
        (retention(0), "RETENTION"),
        (Change::Purge("t".into()), "nothing to purge"),
        (baseline("b", 1, 2), "already exists"),
        (baseline("a b", 1, 2), "name is not valid"),
        (baseline("c", 2, 2), "no interval"),
        (baseline("c", 2, u64::MAX), "sample 4 has expired or has not been taken"),
        (Change::DropBaseline(DropBaseline { name: "c".into(), if_exists: false }), "unknown baseline"),
    ] {
        let why = catalog.change(change).unwrap_err();
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn history_changes_check_the_feature_level_and_user_privileges() {
    let mut old = Catalog { state: State::default(), now_us: 0 };
    for command in [old.command(retention(1)), Command::StepHistory { at_us: 0, step: Step::SampleAfter(0) }] {
        assert!(matches!(old.apply(command), Outcome::Illegal(why) if why.contains("requires feature level 2")));
    }
    assert_eq!(old.state.hash(), 0);

    let mut catalog = Catalog::new();
    let (names, kind) = (vec!["ann".parse().unwrap()], access::Kind::User);
    let create = AccountChange::Create { names, kind, if_not_exists: false, password: None };
    catalog.apply(Command::Change { at_us: 0, change_key: "user".into(), change: CatalogChange::Account(create) });
    let command = Box::new(catalog.command(retention(1)));
    let outcome = catalog.apply(Command::By { user: "ann".parse().unwrap(), roles: ActiveRoles::All, command });
    assert!(matches!(&outcome, Outcome::Denied(why) if why.contains("NODE_ADMIN")), "{outcome:?}");
}
