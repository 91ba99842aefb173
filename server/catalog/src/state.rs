//! The replicated state as one immutable value, and the registry of its kinds of records.
//!
//! The maps are persistent (structurally shared), so a clone copies a few pointers, and a reader sees a single revision
//! for as long as it holds an `Arc<State>`.

use crate::encoding::records::{Records, ensure};
use crate::encoding::state_hash::Part;
use crate::{access, apply, history, nodes, rules, settings, tables};

/// Defines [`State`], whose fields must implement [`Records`].
macro_rules! registry {
    ($($(#[$doc:meta])* $visibility:vis $field:ident: $records:ty,)*) => {
        /// The whole replicated catalog at one revision. Only the area that defines a field's type can change it.
        #[derive(Debug, Clone, Default)]
        pub struct State {
            /// The index of the last applied log entry; 0 before the first.
            pub revision: u64,
            $($(#[$doc])* $visibility $field: $records,)*
        }

        impl State {
            fn fields(&self) -> impl Iterator<Item = &(dyn Records + Sync)> {
                [$(&self.$field as &(dyn Records + Sync)),*].into_iter()
            }

            fn fields_mut(&mut self) -> Vec<&mut dyn Records> {
                vec![$(&mut self.$field),*]
            }

            /// The hash and size of all records.
            pub(crate) fn part(&self) -> Part {
                let mut whole = Part::default();
                $(whole += self.$field.part();)*
                whole
            }
        }
    };
}

// Raft snapshots have the records in this order. Add new kinds at the end: release 0.5.0 reads the kinds with capital
// letters only after all others.
registry! {
    /// All nodes by name.
    pub nodes: nodes::records::NodeRecords,
    /// All pushed tables by name.
    pub tables: tables::records::TableRecords,
    /// Configuration changes, desired values and past values.
    pub config: settings::store::ConfigRecords,
    pub(crate) target_details: settings::details::Details,
    /// The idempotency keys of recent catalog changes.
    pub change_keys: apply::change_keys::ChangeKeys,
    /// The lease on each registered node name.
    pub publishers: nodes::publisher::Publishers,
    pub(crate) publisher_identities: nodes::publisher_identity::Identities,
    pub(crate) unused: tables::unused::UnusedMarks,
    /// Users and roles.
    pub accounts: access::change::Accounts,
    pub(crate) revoked: access::revocation::Revocations,
    /// Enrollment tokens.
    pub tokens: access::enrollment::Tokens,
    pub(crate) level: apply::level::LevelRecord,
    pub(crate) refusals: nodes::refusal::NodeRefusals,
    pub(crate) views: tables::views::Views,
    pub(crate) kills: tables::kills::Kills,
    pub(crate) history: history::History,
    pub(crate) rules: rules::Rules,
    pub(crate) rollouts: settings::rollout::Rollouts,
    pub(crate) collectors: tables::collectors::Collectors,
    pub(crate) type_values: settings::type_values::TypeValues,
    pub(crate) declarations: settings::declarations::Services,
    pub(crate) omitted_columns: tables::omitted_columns::Omissions,
    pub(crate) fences: nodes::fences::Fences,
    pub(crate) table_options: tables::table_options::Options,
    pub(crate) producers: tables::producers::Producers,
    pub(crate) ended: tables::producers::Ended,
    pub(crate) pace: nodes::pace::PaceRecord,
    pub(crate) declared_types: tables::declared_types::TypeDeclarations,
    pub(crate) appended: tables::rows::AppendedMarks,
    pub(crate) presences: nodes::presence::Presences,
    pub(crate) operator_tables: tables::operator::Definitions,
    pub(crate) receipts: tables::operator::Receipts,
    pub(crate) milestones: nodes::milestones::MilestoneRecords,
}

impl State {
    /// The state hash: equal on all replicas at equal revision.
    pub fn hash(&self) -> u64 {
        self.part().hash
    }

    /// The estimated size in memory: the encoded records plus a fixed overhead per row.
    pub fn bytes(&self) -> u64 {
        self.part().bytes
    }

    /// The key and value of every record, in an order that [`State::decode`] accepts.
    pub fn encoded_records(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        self.fields().flat_map(|field| field.encode())
    }

    /// Rebuilds a state from the output of [`State::encoded_records`].
    ///
    /// # Errors
    /// If a record is corrupt, duplicated or inconsistent with the others.
    pub fn decode<B: AsRef<[u8]>>(revision: u64, records: impl IntoIterator<Item = (B, B)>) -> Result<Self, String> {
        let mut state = Self { revision, ..Self::default() };
        let mut fields = state.fields_mut();
        for (key, value) in records {
            let restored = restore_record(&mut fields, key.as_ref(), value.as_ref());
            restored.map_err(|why| format!("record {} does not decode: {why}", key.as_ref().escape_ascii()))?;
        }
        state.finish_restore()
    }

    pub(crate) fn finish_restore(mut self) -> Result<Self, String> {
        self.fields_mut().into_iter().try_for_each(|field| field.finish_restore())?;
        self.tables.check_owners(|node| self.nodes.contains_key(node))?;
        Ok(self)
    }

    /// Checks what must hold after every log entry. It rebuilds the state from its records, so it is for tests.
    ///
    /// # Errors
    /// Names the first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), String> {
        let rebuilt = Self::decode(self.revision, self.encoded_records())?;
        for (field, copy) in self.fields().zip(rebuilt.fields()) {
            let kinds = field.kinds().escape_ascii();
            ensure(
                field.part() == copy.part(),
                &format!("the hash and size of the kinds {kinds} match their records"),
            )?;
            field.check_invariants(self, &rebuilt)?;
        }
        Ok(())
    }
}

#[cfg(test)]
impl State {
    /// Checks the invariants, and returns the state of a replica that has installed a Raft snapshot of this one.
    pub(crate) fn restored(&self) -> Self {
        self.check_invariants().unwrap();
        Self::decode(self.revision, self.encoded_records()).unwrap()
    }

    /// The encoded value of the record with this key.
    pub(crate) fn record(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.encoded_records().find(|(own, _)| own == key).map(|(_, value)| value)
    }
}

fn restore_record(fields: &mut [&mut dyn Records], key: &[u8], value: &[u8]) -> Result<(), String> {
    if let [kind, b'/', name @ ..] = key
        && let Some(field) = fields.iter_mut().find(|field| field.kinds().contains(kind))
    {
        return field.restore(*kind, name, value);
    }
    Err("unknown record kind".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_letter_has_one_kind() {
        let mut letters: Vec<u8> = State::default().fields().flat_map(|field| field.kinds()).copied().collect();
        letters.sort_unstable();
        assert!(letters.windows(2).all(|pair| pair[0] != pair[1]), "{}", letters.escape_ascii());
    }

    #[test]
    fn invalid_record_error_gives_the_key_and_cause() {
        for (key, value, part) in [
            (&b"k/1"[..], &[2, 1, b'x'][..], "record k/1 does not decode: its key has no revision"),
            (b"y/1", &[2], "unknown record kind"),
            (b"", &[2], "unknown record kind"),
            (b"t/tikv/1", &[2], "invalid node or table name"),
            (b"n/tikv/1", &[], "it is empty"),
            (b"n/tikv/1", &[2, 3], "record n/tikv/1 does not decode"),
            (b"n/tikv/1", &[9, 3], "has format version 9, but this unumd supports 2; run the version that wrote it"),
        ] {
            let error = State::decode(1, [(key, value)]).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }
}
