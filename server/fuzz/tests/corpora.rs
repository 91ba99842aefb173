//! Regression test that replays the fuzzing seeds and saved corpora.

use std::path::Path;

use rand::prelude::*;
use unum_fuzz::TARGETS;
use unum_fuzz::sql::{WRITES, is_applied};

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

#[test]
fn damaged_writes_run_or_are_refused() {
    let mut random = StdRng::seed_from_u64(1);
    let vocabulary: Vec<&str> = WRITES.iter().flat_map(|sql| sql.split(' ')).collect();
    for sql in WRITES {
        assert!(is_applied(sql), "{sql}");
        for _ in 0..150 {
            let mut tokens: Vec<&str> = sql.split(' ').collect();
            let start = random.random_range(0..tokens.len());
            let end = tokens.len().min(start + random.random_range(0..3));
            let count = random.random_range(0..2);
            tokens.splice(start..end, (0..count).map(|_| *vocabulary.choose(&mut random).unwrap()));
            is_applied(&tokens.join(" "));
        }
    }
}
