//! Judges the workload of all changed nodes, and whether it has tested the stage.

use std::collections::{BTreeMap, BTreeSet};

use unum_catalog::settings::rollout::EVIDENCE_MAX;
use unum_proto::model::NodeKey;

use super::batch::{Batch, Timeline};
use super::controls::Controls;
use super::counters::{Counters, Reader};
use super::notes::Lost;
use super::observation::{Effect, Observation};
use super::plan::Class;
use super::stage::{Stage, Standing, Subject};
use super::tables::CounterTable;
use crate::query::Error;

/// Maximum changed nodes per query, which bounds the size of its result.
const NODES_PER_QUERY: usize = 20;

/// The constant message comes first, so that it is committed once instead of at every sample.
pub(super) fn unreadable(error: &Error) -> [Observation; 2] {
    [Effect::Gap.on("", "the history cannot be read", ""), Effect::Gap.on("", error.to_string(), "")]
}

/// The workload as of one sample.
#[derive(Default)]
pub(super) struct Workload {
    /// The most decisive ones first.
    pub(super) observations: Vec<Observation>,
    pub(super) lost: Lost,
    /// The classes with a changed node that is not idle.
    active: BTreeSet<Class>,
    /// Why the stage has not tested the change, if it has not.
    untested: Option<&'static str>,
}

impl Workload {
    pub(super) async fn observe(stage: &Stage<'_>, reader: &Reader<'_>) -> Self {
        let (subjects, timeline) = (stage.subjects(), stage.timeline());
        let (measured, unmeasured): (Vec<Subject>, Vec<Subject>) =
            subjects.iter().cloned().partition(|subject| reader.main_table(&subject.node).is_some());
        let mut workload = Self::default();
        if timeline.latest > timeline.start && !measured.is_empty() {
            workload = Self::assess(reader, timeline, &measured, stage.controls()).await;
        }
        let caveat = |subject: &Subject| Effect::Caveat.on(&subject.node, "the node has no workload counters", "");
        workload.add(unmeasured.iter().take(EVIDENCE_MAX).map(caveat));
        let idle = workload.idle_classes(stage, reader, &unmeasured).await;
        workload.untested = workload.why_untested(stage, &subjects, &measured, &idle);
        workload
    }

    /// The classes whose nodes in the current stage declare counters without roles, none of which has moved.
    async fn idle_classes(&mut self, stage: &Stage<'_>, reader: &Reader<'_>, subjects: &[Subject]) -> BTreeSet<Class> {
        let Timeline { oldest, settled, latest, .. } = stage.timeline();
        let counts = |subject: &&Subject| !CounterTable::of(stage.state, &subject.node).is_empty();
        let current = Vec::from_iter(subjects.iter().filter(|own| own.standing == Standing::Current).filter(counts));
        let mut idle = BTreeSet::new();
        for class in current.chunk_by(|a, b| a.class == b.class) {
            let nodes = Vec::from_iter(class.iter().take(NODES_PER_QUERY).map(|subject| &subject.node));
            match reader.has_traffic(&nodes, &(settled.max(oldest)..latest)).await {
                Ok(true) => {}
                Ok(false) => idle.extend([class[0].class.clone()]),
                Err(error) => self.add(unreadable(&error)),
            }
        }
        idle
    }

    /// `subjects` must be sorted by class.
    pub(super) async fn assess(
        counters: &dyn Counters,
        timeline: Timeline,
        subjects: &[Subject],
        controls: &BTreeMap<Class, Controls>,
    ) -> Self {
        let mut workload = Self::default();
        let batches: Vec<&[Subject]> =
            subjects.chunk_by(|a, b| a.class == b.class).flat_map(|class| class.chunks(NODES_PER_QUERY)).collect();
        for subjects in batches {
            let nodes: Vec<&NodeKey> = subjects.iter().map(|subject| &subject.node).collect();
            let controls = controls.get(&subjects[0].class).cloned().unwrap_or_default();
            match Batch::read(counters, timeline, &nodes, controls).await {
                Ok(batch) => {
                    for subject in subjects {
                        workload.judge(&batch, subject);
                    }
                }
                Err(error) => workload.add(unreadable(&error)),
            }
        }
        workload
    }

    fn judge(&mut self, batch: &Batch, Subject { node, class, standing }: &Subject) {
        let mut observations = batch.judge(node);
        observations.retain(|observation| *standing != Standing::Forced || observation.effect == Effect::Harm);
        if observations.iter().any(|observation| observation.effect != Effect::Caveat) {
            self.active.insert(class.clone());
        }
        self.lost.add(node, batch.losses(node).into_iter().map(|(_, loss)| loss));
        self.add(observations);
    }

    pub(super) fn add(&mut self, observations: impl IntoIterator<Item = Observation>) {
        self.observations.extend(observations);
        self.observations.sort_by_key(|observation| observation.effect);
        self.observations.truncate(EVIDENCE_MAX);
    }

    /// Each class must be tested once. After that, its idle nodes no longer hold up the rollout.
    fn why_untested(
        &self,
        stage: &Stage<'_>,
        subjects: &[Subject],
        measured: &[Subject],
        idle: &BTreeSet<Class>,
    ) -> Option<&'static str> {
        let classes = |subjects: &[Subject], standing: Standing| -> BTreeSet<Class> {
            let chosen = subjects.iter().filter(|subject| subject.standing == standing);
            chosen.map(|subject| subject.class.clone()).collect()
        };
        let tested = &classes(subjects, Standing::Passed) | &self.active;
        let current = classes(subjects, Standing::Current);
        if current.is_empty() {
            // Completing would give a service's new nodes a value that no remaining node has tested.
            let is_for_service = stage.state.type_keys_of(stage.id).any(|key| stage.state.declaration(key).is_some());
            let is_canary = (subjects.is_empty() && is_for_service)
                || stage.next_nodes().any(|node| !tested.contains(&stage.class_of(node)));
            is_canary.then_some("the nodes of this stage were removed")
        } else if !(&classes(measured, Standing::Current) | idle).is_subset(&tested) {
            Some("the changed nodes are idle, or were idle before the rollout")
        } else {
            let is_unwatched = !current.is_subset(&tested) && stage.rollout.guards.is_empty();
            is_unwatched.then_some(
                "there are no workload counters and no GUARD rules; roll back, and repeat the change with a GUARD",
            )
        }
    }

    /// Whether the stage has been observed for long enough, and under load.
    pub(super) fn coverage(&self, stage: &Stage<'_>) -> Observation {
        let (history, last_report) = (stage.state.history(), stage.last_report());
        let latest = history.latest_id();
        let Some(first_sample) = stage.current().first_sample.filter(|first| latest >= first + 2) else {
            return Effect::Undecided.on("", "too few samples", "");
        };
        // A node that applied the change late is still observed for the whole `BAKE` period.
        let start = history.samples_in(first_sample..=latest).find(|sample| sample.revision > last_report);
        // A jump of the leader's clock lengthens a gap between samples, so no gap counts for more than an interval.
        let baked_s = start.zip(history.latest()).map_or(0, |(start, end)| {
            ((end.elapsed_us - start.elapsed_us) / 1_000_000).min((end.id - start.id) * end.interval_s)
        });
        match self.untested {
            _ if baked_s < stage.rollout.bake_s => Effect::Undecided.on("", "the bake time has not passed", ""),
            Some(why) => Effect::Untested.on("", why, ""),
            None => Effect::Healthy.on("", format!("observed from sample {first_sample} to {latest}"), ""),
        }
    }
}
