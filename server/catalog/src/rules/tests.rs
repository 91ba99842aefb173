use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use unum_proto::model::FeatureLevel;
use unum_proto::stored::rule_change::Kind as Change;
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{
    BuiltinAdditions, CreateRule, Delivered, DropRule, EnableRule, IncidentDetails, RuleChange, RuleDefinition,
    RuleDefinitions, RuleResult, RuleResults, RuleStatus, UnsampledResults, change, history_step,
};

use super::*;
use crate::change::Changed;
use crate::{Command, Outcome};

const SECOND: i64 = 1_000_000;

/// A catalog with a sample every 60 s.
struct Catalog {
    state: State,
    now_s: i64,
    /// Whether evaluations have no sample.
    is_unsampled: bool,
}

fn definition(name: &str, for_s: u64) -> RuleDefinition {
    RuleDefinition { name: name.into(), for_s, select: "SELECT 1".into(), ..RuleDefinition::default() }
}

fn row(item: &str) -> RuleRow {
    RuleRow { node_type: "db".into(), node_id: "1".into(), item: item.into(), ..RuleRow::default() }
}

fn incident_rule(severity: Severity) -> RuleDefinition {
    RuleDefinition { severity: severity.into(), ..definition(INCIDENT_RULE, 0) }
}

/// An incident that explains the rule `r`.
fn incident(severity: Severity, culprit: u64) -> RuleRow {
    let (severity, explained_rules) = (severity.into(), vec!["r".to_owned()]);
    let incident = Some(IncidentDetails { severity, culprit, explained_rules, ..IncidentDetails::default() });
    RuleRow { incident, ..row("errors") }
}

impl Catalog {
    fn with_rule(for_s: u64) -> Self {
        let mut catalog = Self { state: State::default(), now_s: 0, is_unsampled: false };
        catalog.apply(&Command::SetLevel { at_us: 0, level: FeatureLevel::V2 }).unwrap();
        catalog.create(definition("r", for_s)).unwrap();
        catalog
    }

    fn at_level_3(mut self) -> Self {
        self.apply(&Command::SetLevel { at_us: 0, level: FeatureLevel::V3 }).unwrap();
        self
    }

    fn with_incident_rule() -> Self {
        let mut catalog = Self::with_rule(0).at_level_3();
        catalog.apply(&Command::SetLevel { at_us: 0, level: FeatureLevel::V4 }).unwrap();
        catalog.create(incident_rule(Severity::Warning)).unwrap();
        catalog
    }

    /// Evaluates the rule `incident`, and returns the first finding.
    fn observe(&mut self, row: RuleRow) -> Finding {
        self.evaluate(self.result(INCIDENT_RULE, RuleStatus::Ok, vec![row]));
        self.assert_restores();
        self.state.rules().finding(1).unwrap().clone()
    }

    /// Applies the encoded command. A rejected one must change nothing.
    fn apply(&mut self, command: &Command) -> Result<Changed, String> {
        let hash = self.state.hash();
        match self.state.apply_entry(self.state.revision + 1, &command.encode().unwrap()).unwrap().outcome {
            Outcome::Changed(Ok(changed)) => Ok(changed),
            Outcome::Changed(Err(why)) | Outcome::Illegal(why) => {
                assert_eq!(self.state.hash(), hash, "{why}");
                Err(why)
            }
            other => panic!("{other:?}"),
        }
    }

    fn change(&mut self, kind: Change) -> Result<Changed, String> {
        let (at_us, change_key) = (self.now_s * SECOND, self.state.revision.to_string());
        let change = change::Kind::Rules(RuleChange { kind: Some(kind) });
        self.apply(&Command::StoredChange { at_us, change_key, change })
    }

    fn create(&mut self, definition: RuleDefinition) -> Result<Changed, String> {
        self.change(Change::Create(CreateRule { definition: Some(definition), or_replace: true }))
    }

    fn step(&mut self, step: Step) -> Changed {
        self.apply(&Command::StepRules { at_us: self.now_s * SECOND, step }).unwrap()
    }

    fn sample(&mut self) -> u64 {
        self.now_s += 60;
        let step = history_step::Kind::SampleAfter(self.state.history().latest_id());
        self.apply(&Command::StepHistory { at_us: self.now_s * SECOND, step }).unwrap();
        self.state.history().latest_id()
    }

    fn result(&self, rule: &str, status: RuleStatus, rows: Vec<RuleRow>) -> RuleResult {
        let rule_version = self.state.rules().rule(rule).unwrap().version;
        RuleResult { rule: rule.into(), rule_version, status: status.into(), rows, ..RuleResult::default() }
    }

    fn evaluate(&mut self, result: RuleResult) -> Changed {
        if self.is_unsampled {
            self.now_s += 60;
            let (revision, at_us) = (self.state.revision, self.now_s * SECOND);
            return self.step(Step::UnsampledResults(UnsampledResults { revision, at_us, results: vec![result] }));
        }
        let sample_id = self.sample();
        self.step(Step::Results(RuleResults { sample_id, results: vec![result] }))
    }

    /// One evaluation per character: `x` has the row, `.` is clean, `e` fails, `t` is truncated without the row, `s` is
    /// stale, and `-` is a sample without an evaluation. Returns the first letter of the last finding's state after each.
    fn run(&mut self, script: &str) -> String {
        let step = |kind: char| {
            let result = match kind {
                'x' => Some(self.result("r", RuleStatus::Ok, vec![row("a")])),
                '.' => Some(self.result("r", RuleStatus::Ok, Vec::new())),
                'e' => Some(self.result("r", RuleStatus::Error, Vec::new())),
                't' => Some(self.result("r", RuleStatus::Truncated, Vec::new())),
                's' => Some(RuleResult { stale_findings: vec![1], ..self.result("r", RuleStatus::Ok, Vec::new()) }),
                _ => None,
            };
            match result {
                Some(result) => assert_eq!(self.evaluate(result), Changed::Made),
                None => drop(self.sample()),
            }
            self.assert_restores();
            self.state.rules().findings().last().map_or('_', |(_, last)| state_name(last).chars().next().unwrap())
        };
        script.chars().map(step).collect()
    }

    fn assert_restores(&self) {
        let restored = self.state.restored();
        assert_eq!(restored.hash(), self.state.hash());
        let (rules, expected) = (restored.rules(), self.state.rules());
        assert_eq!((&rules.open, &rules.resolved), (&expected.open, &expected.resolved));
        assert_eq!(rules.resolved_by_rule, expected.resolved_by_rule);
    }
}

#[test]
fn findings_follow_their_life_cycle() {
    for (for_s, script, expected) in [
        (0, ".x...", "_ffrr"),
        (0, "x.x.x", "fffff"),
        (120, "xxxx..", "ppfffr"),
        // A finding that never fired leaves no trace, and its time starts again.
        (120, "xx.xxx", "pp_ppf"),
        // A finding resolves only after two consecutive clean evaluations.
        (0, "xeee", "fuuu"),
        (0, "x.e.t.s..", "ffufufufr"),
        // Time counts only between two evaluations that returned the row.
        (120, "xeexxx", "puuppf"),
        (300, "x------xxxx", "ppppppppppf"),
    ] {
        assert_eq!(Catalog::with_rule(for_s).run(script), expected, "FOR {for_s}: {script}");
        for is_unsampled in [false, true] {
            let mut catalog = Catalog { is_unsampled, ..Catalog::with_rule(for_s).at_level_3() };
            assert_eq!(catalog.run(script), expected, "level 3, unsampled: {is_unsampled}, FOR {for_s}: {script}");
        }
    }
}

#[test]
fn finding_records_its_timestamps_and_firing_sample() {
    let mut catalog = Catalog::with_rule(60);
    catalog.run(".xxx..xx");
    let (rules, history) = (catalog.state.rules(), catalog.state.history());
    let first = rules.finding(1).unwrap();
    assert_eq!(
        (first.started_at_us, first.fired_at_us, first.last_seen_at_us, first.cleared_at_us),
        (120 * SECOND, Some(180 * SECOND), 240 * SECOND, Some(300 * SECOND))
    );
    assert_eq!((first.sample_id, first.revision), (3, history.sample(3).unwrap().revision));
    assert_eq!(rules.open().map(|(id, _)| id).collect::<Vec<_>>(), [2], "a recurrence is a new finding");
}

#[test]
fn rule_results_for_a_repeated_or_unknown_sample_or_a_replaced_rule_are_ignored() {
    let mut catalog = Catalog::with_rule(0);
    let result = catalog.result("r", RuleStatus::Ok, vec![row("a")]);
    catalog.run(".");
    for sample_id in [1, 2] {
        let results = RuleResults { sample_id, results: vec![result.clone()] };
        assert_eq!(catalog.step(Step::Results(results)), Changed::Nothing, "repeated, and of no sample");
    }
    catalog.create(definition("r", 0)).unwrap();
    assert_eq!(catalog.evaluate(result), Changed::Nothing, "of the replaced rule");
}

#[test]
fn removing_a_rule_resolves_its_findings_but_editing_it_does_not() {
    let replace = |severity: Severity| {
        let definition = RuleDefinition { severity: severity.into(), ..definition("r", 5) };
        Change::Create(CreateRule { definition: Some(definition), or_replace: true })
    };
    for (change, expected) in [
        (Change::Drop(DropRule { name: "r".into(), if_exists: false }), "resolved"),
        (Change::Enable(EnableRule { name: "r".into(), is_enabled: false }), "resolved"),
        (Change::Enable(EnableRule { name: "r".into(), is_enabled: true }), "firing"),
        (replace(Severity::Critical), "resolved"),
        (replace(Severity::Info), "firing"),
        (Change::Acknowledge(1), "firing"),
    ] {
        let mut catalog = Catalog::with_rule(0);
        catalog.run("x");
        catalog.change(change.clone()).unwrap();
        assert_eq!(state_name(catalog.state.rules().finding(1).unwrap()), expected, "{change:?}");
        catalog.assert_restores();
    }
}

#[test]
fn builtin_rules_are_installed_once_and_restored_on_request() {
    let mut catalog = Catalog::with_rule(7);
    let builtin = || RuleDefinitions { rules: vec![definition("r", 0), definition("b", 0)] };
    let listed = |catalog: &Catalog| -> Vec<_> {
        catalog.state.rules().all().map(|(name, rule)| (name.to_owned(), rule.is_builtin)).collect()
    };
    catalog.step(Step::Install(builtin()));
    assert_eq!(listed(&catalog), [("b".into(), true), ("r".into(), false)]);
    catalog.change(Change::Drop(DropRule { name: "b".into(), if_exists: false })).unwrap();
    assert_eq!(catalog.step(Step::Install(builtin())), Changed::Nothing);
    catalog.change(Change::Restore(builtin())).unwrap();
    assert_eq!(listed(&catalog), [("b".into(), true), ("r".into(), true)]);
}

fn additions(names: [&str; 2]) -> Step {
    Step::AddBuiltins(BuiltinAdditions {
        from_level: 2,
        to_level: 3,
        rules: names.map(|name| definition(name, 0)).into(),
    })
}

#[test]
fn new_builtin_rules_are_added_once_from_feature_level_3_on() {
    let mut catalog = Catalog::with_rule(7);
    catalog.step(Step::Install(RuleDefinitions::default()));
    let why = catalog.apply(&Command::StepRules { at_us: 0, step: additions(["r", "new"]) }).unwrap_err();
    assert!(why.contains("feature level 3"), "{why}");

    let mut catalog = catalog.at_level_3();
    catalog.step(additions(["r", "new"]));
    assert_eq!(catalog.state.rules().rule("r").unwrap().definition, Some(definition("r", 7)));
    catalog.change(Change::Drop(DropRule { name: "new".into(), if_exists: false })).unwrap();
    assert_eq!(catalog.step(additions(["r", "new"])), Changed::Nothing);
}

#[test]
fn new_builtin_rules_beyond_the_limit_are_left_out() {
    let mut catalog = Catalog::with_rule(0).at_level_3();
    let rules = (2..RULES_MAX).map(|number| definition(&format!("r{number}"), 0)).collect();
    catalog.step(Step::Install(RuleDefinitions { rules }));
    catalog.step(additions(["first", "second"]));
    assert_eq!(["first", "second"].map(|name| catalog.state.rules().rule(name).is_some()), [true, false]);
    assert_eq!(catalog.state.rules().builtin_level(), FeatureLevel::V3);
}

#[test]
fn invalid_rules_are_rejected() {
    let mut catalog = Catalog::with_rule(0);
    for (definition, expected) in [
        (definition("a b", 0), "name is not valid"),
        (definition("a", 8 * 86_400), "at most 7 days"),
        (RuleDefinition { hint: "x".repeat(1025), ..definition("a", 0) }, "the limit is 1024"),
    ] {
        let why = catalog.create(definition).unwrap_err();
        assert!(why.contains(expected), "{why}");
    }
    for number in 1..RULES_MAX {
        catalog.create(definition(&format!("r{number}"), 0)).unwrap();
    }
    assert!(catalog.create(definition("more", 0)).unwrap_err().contains("limit of 200 rules"));
    assert!(catalog.change(Change::Acknowledge(9)).unwrap_err().contains("unknown finding 9"));
    let mut level_1 = Catalog { state: State::default(), now_s: 0, is_unsampled: false };
    assert!(level_1.create(definition("a", 0)).unwrap_err().contains("unum upgrade finalize"));
}

#[test]
fn number_of_findings_is_limited_and_overflow_is_reported() {
    let mut catalog = Catalog::with_rule(0);
    let status = |catalog: &Catalog, rule: &str| catalog.state.rules().rule(rule).unwrap().status();
    let rows = |count: usize| (0..count).map(|item| row(&item.to_string())).collect::<Vec<_>>();
    catalog.evaluate(catalog.result("r", RuleStatus::Ok, rows(ROWS_MAX + 1)));
    assert_eq!(status(&catalog, "r"), RuleStatus::Error);

    let names: Vec<_> = (0..OPEN_MAX / ROWS_MAX).map(|number| format!("r{number}")).collect();
    for name in &names {
        catalog.create(definition(name, 0)).unwrap();
        catalog.evaluate(catalog.result(name, RuleStatus::Ok, rows(ROWS_MAX)));
    }
    assert_eq!(catalog.run("x"), "f");
    assert_eq!((status(&catalog, "r"), catalog.state.rules().open().count()), (RuleStatus::Truncated, OPEN_MAX));

    for name in names {
        catalog.change(Change::Drop(DropRule { name, if_exists: false })).unwrap();
    }
    assert_eq!(catalog.run("x.."), "ffr");
    let rules = catalog.state.rules();
    assert_eq!((rules.findings().count(), rules.finding(1)), (RESOLVED_MAX, None));
}

#[test]
#[ignore = "area tier"]
fn a_noisy_rule_displaces_no_finding_of_another_rule() {
    let mut catalog = Catalog::with_rule(0).at_level_3();
    assert_eq!(catalog.run("x.."), "ffr");
    catalog.create(definition("noisy", 0)).unwrap();
    for status in [RuleStatus::Ok, RuleStatus::Truncated] {
        for round in 0..13 {
            let rows = (0..ROWS_MAX).map(|item| row(&format!("{round}-{item}"))).collect();
            catalog.evaluate(catalog.result("noisy", status, rows));
            assert_eq!(catalog.state.rules().rule("noisy").unwrap().status(), status);
        }
    }
    catalog.run("x");
    let rules = catalog.state.rules();
    let of_quiet = rules.findings().filter(|(_, finding)| finding.rule == "r").map(|(_, finding)| state_name(finding));
    assert_eq!(of_quiet.collect::<Vec<_>>(), ["resolved", "firing"]);
    assert_eq!((rules.open_of("noisy").count(), rules.resolved.len()), (2_000, 10_000));
}

fn at_level_6(for_s: u64) -> Catalog {
    let mut catalog = Catalog::with_rule(for_s);
    catalog.state.raise_level_offline(FeatureLevel::V6, 0);
    catalog
}

#[test]
fn changes_lead_to_the_same_findings_as_complete_results() {
    let mut random = SmallRng::seed_from_u64(30);
    let (mut complete, mut reduced) = (at_level_6(60), at_level_6(60));
    for _ in 0..300 {
        let count = random.random_range(0..12);
        let any =
            |_| RuleRow { value: random.random_range(0..2).to_string(), ..row(&random.random_range(0..6).to_string()) };
        let rows = (0..count).map(any).collect();
        let status = [RuleStatus::Ok, RuleStatus::Ok, RuleStatus::Truncated][random.random_range(0..3)];
        let open = complete.state.rules().open().map(|(id, _)| id);
        let stale_findings = open.filter(|_| random.random_ratio(1, 5)).collect();
        let result = RuleResult { stale_findings, ..complete.result("r", status, rows) };
        reduced.evaluate(reduced.state.as_changes(result.clone()));
        complete.evaluate(result);
        assert_eq!(reduced.state.hash(), complete.state.hash());
    }
    assert!(complete.state.rules().resolved.len() > 10);

    let outdated = reduced.state.as_changes(reduced.result("r", RuleStatus::Ok, vec![row("late")]));
    reduced.evaluate(reduced.result("r", RuleStatus::Ok, vec![row("early")]));
    assert_eq!(reduced.evaluate(outdated), Changed::Nothing);
}

#[test]
#[ignore = "area tier"]
fn every_node_of_a_large_fleet_has_its_finding_and_only_changes_are_logged() {
    let mut catalog = at_level_6(0);
    let mut evaluate = |nodes: std::ops::Range<usize>| {
        let rows = nodes.map(|node| RuleRow { node_id: format!("{node:036}"), ..row("disk") }).collect();
        let result = catalog.state.as_changes(catalog.result("r", RuleStatus::Ok, rows));
        let logged = result.rows.len() + result.delta.as_ref().unwrap().absent_findings.len();
        catalog.evaluate(result);
        let rules = catalog.state.rules();
        assert_eq!(rules.rule("r").unwrap().status(), RuleStatus::Ok);
        (logged, rules.open().count(), rules.resolved.len())
    };
    assert_eq!(evaluate(0..20_000), (20_000, 20_000, 0));
    assert_eq!(evaluate(0..20_000), (0, 20_000, 0));
    assert_eq!(evaluate(1..20_001), (2, 20_001, 0));
    assert_eq!(evaluate(1..20_001), (1, 20_000, 1));
    evaluate(0..0);
    assert_eq!(evaluate(0..0), (20_000, 0, 20_001));
}

#[test]
fn alert_delivery_records_require_feature_level_3_and_keep_the_first_cluster_id() {
    let delivered = |cluster_id| Step::Delivered(Delivered { destination: 7, delivery: None, cluster_id });
    let mut catalog = Catalog::with_rule(0);
    let why = catalog.apply(&Command::StepRules { at_us: 0, step: delivered(1) }).unwrap_err();
    assert!(why.contains("unum upgrade finalize"), "{why}");
    let mut catalog = catalog.at_level_3();
    catalog.step(delivered(2));
    catalog.step(delivered(3));
    catalog.assert_restores();
    let rules = catalog.state.rules();
    assert_eq!((rules.counters().alert_cluster_id, rules.delivery(7).unwrap().revision), (2, catalog.state.revision));
}

#[test]
fn incident_fires_again_only_for_a_higher_severity_or_a_new_culprit() {
    use Severity::{Critical, Warning};
    let mut catalog = Catalog::with_incident_rule();
    for (case, severity, culprit, expected) in [
        ("no cause yet", Warning, 0, (1, Warning)),
        ("first cause", Warning, 7, (2, Warning)),
        ("cause goes", Warning, 0, (2, Warning)),
        ("cause returns", Warning, 7, (2, Warning)),
        ("new culprit", Warning, 8, (3, Warning)),
        ("earlier culprit", Warning, 7, (3, Warning)),
        ("rise", Critical, 7, (4, Critical)),
        ("fall", Warning, 7, (4, Critical)),
        ("second rise", Critical, 7, (4, Critical)),
    ] {
        let finding = catalog.observe(incident(severity, culprit));
        assert_eq!((finding.firing, finding.severity()), expected, "{case}");
    }
    for culprit in 100..120 {
        assert!(catalog.observe(incident(Warning, culprit)).culprits.len() <= 16);
    }
    assert_eq!(catalog.state.rules().findings().count(), 1);
}

#[test]
fn acknowledgement_survives_a_new_culprit_but_not_a_rise() {
    let mut catalog = Catalog::with_incident_rule();
    catalog.observe(incident(Severity::Warning, 1));
    catalog.change(Change::Acknowledge(1)).unwrap();
    assert!(catalog.observe(incident(Severity::Warning, 2)).acknowledged_at_us.is_some());
    let risen = catalog.observe(incident(Severity::Critical, 2));
    assert_eq!((risen.acknowledged_at_us, risen.raised_at_us), (None, Some(180 * SECOND)));
}

#[test]
fn critical_incident_survives_the_replacement_of_its_rule_unless_the_declared_severity_changes() {
    for (severity, expected) in [(Severity::Warning, "firing"), (Severity::Critical, "resolved")] {
        let mut catalog = Catalog::with_incident_rule();
        let first = catalog.observe(incident(Severity::Critical, 1));
        assert_eq!((first.severity(), first.raised_at_us), (Severity::Critical, None));
        catalog.create(incident_rule(severity)).unwrap();
        assert_eq!(state_name(catalog.state.rules().finding(1).unwrap()), expected);
    }
}

#[test]
fn incident_details_require_feature_level_4() {
    let mut catalog = Catalog::with_rule(0).at_level_3();
    let results = vec![catalog.result("r", RuleStatus::Ok, vec![incident(Severity::Critical, 1)])];
    let step = Step::Results(RuleResults { sample_id: catalog.sample(), results });
    let why = catalog.apply(&Command::StepRules { at_us: 0, step }).unwrap_err();
    assert!(why.contains("feature level 4"), "{why}");
}

#[test]
fn incident_explains_only_open_findings_of_its_rules_on_its_node() {
    let mut catalog = Catalog::with_incident_rule();
    catalog.observe(incident(Severity::Warning, 1));
    catalog.create(definition("unrelated", 0)).unwrap();
    let elsewhere = RuleRow { node_id: "2".into(), ..row("a") };
    catalog.evaluate(catalog.result("r", RuleStatus::Ok, vec![row("a"), elsewhere]));
    catalog.evaluate(catalog.result("unrelated", RuleStatus::Ok, vec![row("a")]));
    let incident_ids = |catalog: &Catalog| -> Vec<_> {
        let (rules, explanations) = (catalog.state.rules(), Explanations::of(catalog.state.rules()));
        rules.findings().map(|(_, finding)| explanations.incident_of(finding).map(|(id, _)| id)).collect()
    };
    assert_eq!(incident_ids(&catalog), [None, Some(1), None, None]);
    catalog.run("..");
    assert_eq!(incident_ids(&catalog), [None; 4]);
}
