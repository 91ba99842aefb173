//! The rules of feature levels 1 to 4 that level 5 has replaced. They stay for replay, and for clusters that have not
//! finalized. Never change them.
//!
//! - `change`: starting a change, its reports, and `RESET CONFIG`.
//! - `type_values`: a type's values, which these rules store in the details of one target.
//! - `in_memory`: their inheritance, which copies them to the node.
//! - `conversion`: the step to level 5.

mod change;
mod conversion;
mod in_memory;
mod type_values;

use unum_proto::model::FeatureLevel;

pub(crate) use self::type_values::HeldTypeValues;
use crate::State;

impl State {
    pub(crate) fn has_level_4_rules(&self) -> bool {
        self.level() < FeatureLevel::V5
    }
}
