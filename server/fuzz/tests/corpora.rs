//! Regression test that replays the fuzzing seeds and saved corpora.

use std::path::Path;

use unum_fuzz::TARGETS;

#[test]
fn fuzz_targets_pass_on_their_seeds_and_corpora() {
    for target in &TARGETS {
        for seed in (target.seeds)() {
            target.run(&seed);
        }
        let corpus = Path::new("corpus").join(target.name);
        // Most targets have found no failure, and so have no corpus directory.
        for file in std::fs::read_dir(corpus).into_iter().flatten() {
            let file = file.expect("a readable directory").path();
            target.run(&std::fs::read(&file).expect("a readable file"));
        }
    }
}
