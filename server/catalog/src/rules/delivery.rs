//! The progress of each alert destination, from which another replica continues after a failover.

use std::sync::Arc;

use prost::Message;
use unum_proto::stored::{Delivered, Delivery};

use super::{RuleKey, RuleRecord, Rules};
use crate::transition::Transition;

/// The maximum number of delivery records. Beyond this, the least recently updated record is deleted, which cleans up
/// after removed destinations.
const DELIVERIES_MAX: usize = 256;

const DELIVERY_BYTES_MAX: usize = 128 * 1024;

impl Rules {
    /// What a destination has received. Absent before its first delivery, and below feature level 3.
    pub fn delivery(&self, destination: u64) -> Option<&Delivery> {
        self.deliveries.get(&destination).map(AsRef::as_ref)
    }
}

impl Transition<'_> {
    /// Stores a destination's delivery progress. A late record from a former sender can overwrite a newer record, which
    /// only causes alerts to be sent again.
    pub(super) fn record_delivery(&mut self, delivered: Delivered) -> Result<(), String> {
        let delivery = Delivery { revision: self.state.revision, ..delivered.delivery.unwrap_or_default() };
        if delivery.encoded_len() > DELIVERY_BYTES_MAX {
            return Err(format!("the delivery record exceeds {DELIVERY_BYTES_MAX} bytes"));
        }
        if self.state.rules.counters().alert_cluster_id == 0 {
            self.count(|counters| counters.alert_cluster_id = delivered.cluster_id);
        }
        self.state.rules.put(RuleKey::Delivery(delivered.destination), Some(RuleRecord::Delivery(Arc::new(delivery))));
        let all = &self.state.rules.deliveries;
        if all.len() > DELIVERIES_MAX
            && let Some((&oldest, _)) = all.iter().min_by_key(|(_, delivery)| delivery.revision)
        {
            self.state.rules.put(RuleKey::Delivery(oldest), None);
        }
        Ok(())
    }
}
