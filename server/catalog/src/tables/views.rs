//! View definitions.
//!
//! The catalog does not parse SQL. The serving replica validates a definition and lists the tables that it names;
//! `apply` enforces the rules that concurrent statements could otherwise break. The limits are part of the data format.

use std::collections::BTreeMap;

use prost::Message;
use unum_proto::model::TableName;
use unum_proto::stored::{CreateView, DropViews, View};

use crate::access::{Denied, Privilege, Rights};
use crate::encoding::codec::Text;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;
use crate::{Hashed, State};

record_map! {
    /// The views by name.
    pub(crate) struct Views(RecordMap<b'v', TableName, View, Text>);
}

/// The schema that contains all views.
pub const SCHEMA: &str = "unum";

/// Maximum number of views in a catalog.
pub const VIEWS_MAX: usize = 1_000;

/// The maximum length of a view's SELECT statement.
pub const DEFINITION_BYTES_MAX: usize = 16 * 1024;

/// The maximum size of a stored view, including the column lists of the view and of the tables that it reads.
const RECORD_BYTES_MAX: usize = 64 * 1024;

/// The maximum nesting depth of views.
pub const NESTING_MAX: usize = 8;

/// Checks that a user may create and drop views.
///
/// # Errors
/// Names the missing privilege.
pub fn permit(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::NodeAdmin, "create or drop views")
}

impl State {
    /// The view with this lowercase name.
    pub fn view(&self, name: &str) -> Option<&Hashed<View>> {
        // Fast path, because every table lookup first checks for a view.
        if self.views.is_empty() {
            return None;
        }
        self.views.get(&TableName::of_record(name).ok()?).map(AsRef::as_ref)
    }

    /// All views, by name.
    pub fn views(&self) -> impl Iterator<Item = (&TableName, &Hashed<View>)> {
        self.views.iter().map(|(name, view)| (name, view.as_ref()))
    }
}

/// The length of the longest chain of views that starts at `name`. `known` has `None` for the views being visited.
fn depth<'a>(views: &'a Views, name: &'a str, known: &mut BTreeMap<&'a str, Option<usize>>) -> Result<usize, String> {
    let Some(view) = TableName::of_record(name).ok().and_then(|name| views.get(&name)) else { return Ok(0) };
    if let Some(depth) = known.get(name) {
        return depth.ok_or_else(|| format!("view {name} would read itself; remove the cycle from the definition"));
    }
    known.insert(name, None);
    let mut deepest = 0;
    for read in view.reads.iter().filter(|read| read.schema == SCHEMA) {
        deepest = deepest.max(depth(views, &read.table, known)?);
    }
    if deepest == NESTING_MAX {
        return Err(format!("view {name} would nest more than {NESTING_MAX} views; read the tables directly"));
    }
    known.insert(name, Some(deepest + 1));
    Ok(deepest + 1)
}

impl Transition<'_> {
    pub(crate) fn create_view(&mut self, create: CreateView) -> Result<(), String> {
        let name: TableName = create.name.parse().map_err(|invalid| format!("{invalid}"))?;
        let view = create.view.ok_or("the view has no definition")?;
        let exists = self.state.views.contains_key(&name);
        if exists && !create.or_replace {
            return Err(format!("view {name} already exists; use CREATE OR REPLACE VIEW"));
        }
        if !exists && self.state.tables.contains_key(&name) {
            return Err(format!("table {name} already exists; choose another name for the view"));
        }
        if !exists && self.state.views.len() >= VIEWS_MAX {
            return Err(format!("the cluster has reached the limit of {VIEWS_MAX} views; drop one first"));
        }
        if view.definition.len() > DEFINITION_BYTES_MAX {
            let bytes = view.definition.len();
            return Err(format!("the view's SELECT has {bytes} bytes; the limit is {DEFINITION_BYTES_MAX}"));
        }
        if view.encoded_len() > RECORD_BYTES_MAX {
            return Err(format!(
                "the view and the column names of its tables exceed {RECORD_BYTES_MAX} bytes; split it into several views"
            ));
        }
        let mut views = self.state.views.clone();
        views.put(name.clone(), Some(view));
        // Replacing a view also changes the depth of those that read it.
        let mut known = BTreeMap::new();
        for name in std::iter::once(&name).chain(views.keys()) {
            depth(&views, name.as_str(), &mut known)?;
        }
        self.state.views = views;
        Ok(())
    }

    /// Drops all of the views or none. Views that read them stay, and fail until they are repaired.
    pub(crate) fn drop_views(&mut self, drop: &DropViews) -> Result<(), String> {
        if let Some(name) = drop.names.iter().find(|name| !drop.if_exists && self.state.view(name).is_none()) {
            return Err(format!("unknown view {name}; see SHOW FULL TABLES"));
        }
        for name in drop.names.iter().flat_map(|name| TableName::of_record(name)) {
            self.state.views.put(name, None);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::FeatureLevel;
    use unum_proto::stored::TableReference;
    use unum_proto::stored::change::Kind;

    use super::*;
    use crate::{Command, Outcome};

    fn level_2() -> State {
        let mut state = State::default();
        state.apply(1, Command::SetLevel { at_us: 0, level: FeatureLevel::V2 });
        state
    }

    fn apply(state: &mut State, change: Kind) -> Result<(), String> {
        let (revision, hash) = (state.revision + 1, state.hash());
        let command = Command::StoredChange { at_us: 0, change_key: revision.to_string(), change };
        match state.apply_entry(revision, &command.encode().unwrap()).unwrap().outcome {
            Outcome::Changed(Ok(_)) => Ok(()),
            Outcome::Changed(Err(why)) | Outcome::Illegal(why) => {
                assert_eq!(state.hash(), hash, "{why}");
                Err(why)
            }
            other => panic!("{other:?}"),
        }
    }

    fn create(name: &str, reads: &str) -> Kind {
        let reads = vec![TableReference { schema: SCHEMA.into(), table: reads.into(), columns: Vec::new() }];
        Kind::CreateView(CreateView {
            name: name.into(),
            view: Some(View { reads, ..View::default() }),
            or_replace: true,
        })
    }

    #[test]
    fn view_cycles_and_excessive_nesting_are_rejected_whichever_view_is_changed() {
        let mut state = level_2();
        for level in 1..=NESTING_MAX {
            apply(&mut state, create(&format!("v{level}"), &format!("v{}", level - 1))).unwrap();
        }
        for (name, reads, expected) in [
            ("v9", "v8", "view v9 would nest more than 8"),
            ("v0", "nodes", "view v8 would nest more than 8"),
            ("v1", "v3", "view v1 would read itself"),
            ("w", "w", "view w would read itself"),
        ] {
            let why = apply(&mut state, create(name, reads)).unwrap_err();
            assert!(why.contains(expected), "{why}");
        }
        apply(&mut state, create("v1", "nodes")).unwrap();
        apply(&mut state, Kind::DropViews(DropViews { names: vec!["v2".into(), "x".into()], if_exists: false }))
            .unwrap_err();
        apply(&mut state, Kind::DropViews(DropViews { names: vec!["v3".into(), "x".into()], if_exists: true }))
            .unwrap();
        let restored = state.restored();
        assert_eq!((restored.hash(), restored.views().count()), (state.hash(), NESTING_MAX - 1));
    }

    #[test]
    fn the_number_of_views_is_limited() {
        let mut state = level_2();
        for number in 0..VIEWS_MAX {
            let name = format!("v{number}").parse().unwrap();
            state.views.put(name, Some(View::default()));
        }
        assert!(apply(&mut state, create("more", "t")).unwrap_err().contains("limit of 1000 views"));
        apply(&mut state, create("v0", "t")).unwrap();
    }

    #[test]
    fn feature_level_1_rejects_a_view() {
        assert!(apply(&mut State::default(), create("v", "t")).unwrap_err().contains("unum upgrade finalize"));
    }
}
