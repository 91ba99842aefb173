//! Seeded property tests of the `ROLLOUT` clause. The limits are those in `docs/reference/ROLLOUTS.md`.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::tests::parsed;
use super::{Canary, RolloutClause};
use crate::Error;

const CASES: usize = 2000;

const STATEMENTS: [&str; 3] = [
    "SET CONFIG t k = 4",
    "UPDATE cluster_config SET value = 'x' WHERE `key` = 'k'",
    "UPDATE cluster_config SET value = 4 WHERE `key` = 'k' AND node_id IN (SELECT id FROM nodes)",
];

/// A valid clause and its tokens.
fn generate(random: &mut SmallRng) -> (RolloutClause, Vec<String>) {
    let (mut text, mut sizes, mut size) = ("ROLLOUT".to_owned(), Vec::new(), 0_u32);
    for _ in 0..random.random_range(0..9) {
        size += random.random_range(1..=12_u32);
        let (stage, suffix) = if random.random() { (Canary::Percent(size), "%") } else { (Canary::Nodes(size), "") };
        text += &format!(" {size}{suffix} ,");
        sizes.push(stage);
    }
    text += " 100%";
    sizes.push(Canary::Percent(100));

    let mut bake_s = 600;
    if random.random() {
        let (unit, unit_s) = *[("s", 1_u64), ("m", 60), ("h", 3600)].choose(random).unwrap();
        let (count, quote) = (random.random_range(1..=86_400 / unit_s), *["", "'"].choose(random).unwrap());
        text += &format!(" bake {quote}{count}{unit}{quote}");
        bake_s = count * unit_s;
    }
    let mut guards = Vec::new();
    for index in 0..random.random_range(0..4) {
        let (written, name) = *[("Errors", "errors"), ("`a-b.c`", "a-b.c"), ("`wait`", "wait")].choose(random).unwrap();
        text += &format!(" {} {written}", if index == 0 { "GUARD" } else { "," });
        guards.push(name.to_owned());
    }
    let is_experiment = sizes.len() > 1 && random.random();
    if is_experiment {
        text += " experiment";
    }
    (
        RolloutClause { sizes, bake: Duration::from_secs(bake_s), guards, is_experiment },
        text.split(' ').map(str::to_owned).collect(),
    )
}

fn statement(random: &mut SmallRng, tokens: &[String]) -> String {
    let clause = tokens.join(*[" ", "\n\t", " /* , */ "].choose(random).unwrap());
    let end = *["", ";", " WAIT", " WAIT 5s ENFORCE", " DRY RUN"].choose(random).unwrap();
    format!("{} {clause}{end}", STATEMENTS.choose(random).unwrap())
}

fn clause_of(sql: &str) -> Result<RolloutClause, Error> {
    Ok(parsed(sql)?.and_then(|configure| configure.options.rollout).expect(sql))
}

#[test]
fn generated_clauses_parse_to_their_values() {
    let random = &mut SmallRng::seed_from_u64(1);
    for _ in 0..CASES {
        let (expected, tokens) = generate(random);
        let sql = statement(random, &tokens);
        assert_eq!(clause_of(&sql).expect(&sql), expected, "{sql}");
    }
}

#[test]
fn damaged_rollout_clauses_are_rejected_or_parse_to_values_within_the_limits() {
    let noise: Vec<_> =
        "0 0% 101% -1 1.5 4294967296 99999999999999999999s 0s 25h 97,98 % , '' é BAKE GUARD /**/".split(' ').collect();
    let random = &mut SmallRng::seed_from_u64(2);
    for _ in 0..CASES {
        let (_, mut tokens) = generate(random);
        let position = random.random_range(1..tokens.len());
        tokens[position] = (*noise.choose(random).unwrap()).to_owned();
        let sql = statement(random, &tokens);
        match clause_of(&sql) {
            Ok(RolloutClause { sizes, bake, .. }) => {
                assert!(sizes.len() <= 9 && sizes.ends_with(&[Canary::Percent(100)]), "{sql}");
                assert!(
                    sizes.iter().all(|size| matches!(size, Canary::Nodes(1..) | Canary::Percent(1..=100))),
                    "{sql}"
                );
                assert!((1..=86_400).contains(&bake.as_secs()), "{sql}");
            }
            Err(error) => assert!(!matches!(error, Error::Internal(_)), "{sql}: {error}"),
        }
    }
}

#[test]
fn second_rollout_clause_is_rejected() {
    let error = clause_of("SET CONFIG t k = 4 ROLLOUT 1, 100% GUARD a ROLLOUT 100%").unwrap_err().to_string();
    assert!(error.contains("ROLLOUT is specified twice"), "{error}");
}
