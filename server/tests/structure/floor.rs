//! The live server knows only the floor and higher feature levels. Earlier ones exist to replay and decode stored data.

use std::path::Path;

use unum_proto::model::FeatureLevel;

use crate::product_code;

/// Where a level up to the floor may be named, relative to the repository.
const ALLOWED: [&str; 7] = [
    "server/catalog/src/replay/",
    // The encoders of commands, snapshots, data directories and history files.
    "server/catalog/src/command/encoding.rs",
    "server/catalog/src/command/level.rs",
    "server/raft/src/snapshot/format.rs",
    "server/storage/src/format.rs",
    "server/storage/src/known_format.rs",
    "server/history/src/writer.rs",
];

fn names_an_old_level(code: &str) -> bool {
    (0..=FeatureLevel::FLOOR.get()).any(|level| {
        let spellings = [format!("FeatureLevel::V{level}"), format!("FeatureLevel::new({level})")];
        spellings.iter().any(|spelling| code.contains(spelling))
    })
}

#[test]
fn only_replay_and_the_encoders_name_a_level_up_to_the_floor() -> std::io::Result<()> {
    let mut found = Vec::new();
    for dir in ["client", "proto", "server"] {
        // Tests run in the package's directory.
        let files = product_code(&Path::new("..").join(dir))?;
        found.extend(files.into_iter().filter(|(_, code)| names_an_old_level(code)).map(|(path, _)| path));
    }

    let is_in = |path: &Path, allowed: &str| path.starts_with(Path::new("..").join(allowed));
    for allowed in ALLOWED {
        assert!(found.iter().any(|path| is_in(path, allowed)), "{allowed} is listed needlessly");
    }
    found.retain(|path| !ALLOWED.iter().any(|allowed| is_in(path, allowed)));
    assert!(found.is_empty(), "delete what serves a level below the floor, or name the rule in replay/: {found:?}");
    Ok(())
}
