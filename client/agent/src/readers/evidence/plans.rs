//! The plans of a source's statements. A row has no counters, so history stores it again only when the plan changes.

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::evidence::PLANS;

use crate::readers::records::{Event, EventKind, Plan};
use crate::readers::redact::hash;
use crate::readers::rows::{Rows, TEXT_BYTES_MAX, short_name, shortened};
use crate::source::now_us;

/// The maximum number of plans of one source.
const PLANS_MAX: usize = 200;

/// A plan counts as in use for this many polls after it was seen.
const IN_USE_POLLS: u64 = 24;

impl Plan {
    fn has_statement_of(&self, other: &Self) -> bool {
        self.digest == other.digest && self.schema == other.schema
    }
}

#[derive(Debug)]
struct Known {
    plan: Plan,
    is_cut: bool,
    is_current: bool,
    first_seen_us: i64,
    first_poll: u64,
    last_poll: u64,
}

#[derive(Debug)]
pub(super) struct Plans {
    rows_max: usize,
    known: Vec<Known>,
    /// The current poll number, which advances each time the table of plans is built.
    poll: u64,
}

impl Plans {
    pub(super) fn new(rows_max: usize) -> Self {
        Self { rows_max: rows_max.min(PLANS_MAX), known: Vec::new(), poll: 0 }
    }

    /// Adds a plan. Returns an event if the plan is new and an earlier poll saw a different plan for the same
    /// statement.
    pub(super) fn add(&mut self, mut plan: Plan) -> Option<Event> {
        plan.schema = short_name(plan.schema.as_deref());
        plan.plan_digest = short_name(plan.plan_digest.as_deref()).or_else(|| Some(hash(&plan.plan)));
        let (poll, mut is_known, mut had_plan) = (self.poll, false, false);
        for known in self.known.iter_mut().filter(|known| known.plan.has_statement_of(&plan)) {
            if known.plan.plan_digest == plan.plan_digest {
                (known.last_poll, is_known) = (poll, true);
            }
            known.is_current = known.last_poll == poll;
            had_plan |= known.first_poll < poll;
        }
        if is_known || !self.make_room(had_plan) {
            return None;
        }
        let change = had_plan.then(|| Event {
            kind: EventKind::PlanChange,
            message: "A statement has a new plan".into(),
            digest: plan.digest.clone(),
            statement: plan.statement.clone(),
            ..Event::default()
        });
        let is_cut = plan.plan.len() > TEXT_BYTES_MAX;
        plan.plan = shortened(&plan.plan, TEXT_BYTES_MAX);
        self.known.push(Known {
            plan,
            is_cut,
            is_current: true,
            first_seen_us: now_us(),
            first_poll: poll,
            last_poll: poll,
        });
        change
    }

    /// Whether [`Self::add`] would store this plan, which must have both digests.
    pub(super) fn would_store(&self, plan: &Plan) -> bool {
        let same = || self.known.iter().filter(|known| known.plan.has_statement_of(plan));
        same().all(|known| known.plan.plan_digest != plan.plan_digest)
            && (self.known.len() < self.rows_max || self.evictable(same().next().is_some()).is_some())
    }

    fn make_room(&mut self, is_change: bool) -> bool {
        self.known.len() < self.rows_max || self.evictable(is_change).map(|at| self.known.remove(at)).is_some()
    }

    /// The least recently seen plan. A plan that is in use is evicted only for a plan change, or the table's rows would
    /// churn forever.
    fn evictable(&self, is_change: bool) -> Option<usize> {
        let oldest = (0..self.known.len()).min_by_key(|at| self.known[*at].last_poll);
        oldest.filter(|at| is_change || self.known[*at].last_poll + IN_USE_POLLS < self.poll)
    }

    pub(super) fn table(&mut self) -> TableSnapshot {
        self.poll += 1;
        let mut table = Rows::of(&PLANS);
        for Known { plan, is_cut, is_current, first_seen_us, .. } in &self.known {
            table.add([
                ("schema_name", plan.schema.clone().into()),
                ("digest", plan.digest.clone().into()),
                ("plan_digest", plan.plan_digest.clone().into()),
                ("digest_text", plan.statement.clone().into()),
                ("plan", plan.plan.clone().into()),
                ("is_current", (*is_current).into()),
                ("first_seen", Value::Timestamp(*first_seen_us)),
                ("cut", (*is_cut).into()),
            ]);
        }
        table.snapshot()
    }
}
