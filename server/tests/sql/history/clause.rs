//! Seeded property tests of the `AS OF` parser.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use unum_sql::Error;

use super::three_samples;

#[tokio::test]
async fn case_comments_and_aliases_do_not_change_the_result() {
    let (mut replica, mut random) = (three_samples(), SmallRng::seed_from_u64(1));
    for _ in 0..60 {
        let &(clause, expected) = [
            ("AS OF SAMPLE 1", "6"),
            ("AS OF SAMPLE ( 1 + 1 )", "14"),
            ("AS OF SAMPLE 5 - 2", "10"),
            ("AS OF TIMESTAMP '2026-01-01' + INTERVAL 1 MINUTE", "14"),
        ]
        .choose(&mut random)
        .unwrap();
        let table = ["cluster_jobs", "unum.cluster_jobs", "`cluster_jobs`"].choose(&mut random).unwrap();
        let alias = ["", "j", "AS j", "AS `of`"].choose(&mut random).unwrap();
        let rest = ["", "WHERE depth > 0", "LIMIT 1", ", ( SELECT 1 ) one", "LOCK IN SHARE MODE", ";"];
        let (first, second) = if random.random() { (clause, *alias) } else { (*alias, clause) };
        let words = format!("SELECT SUM(depth) FROM {table} {first} {second} {}", rest.choose(&mut random).unwrap());
        let mut sql = String::new();
        for word in words.split_whitespace() {
            sql += &if random.random() { word.to_lowercase() } else { word.to_uppercase() };
            sql += [" ", "\n", " /* AS OF SAMPLE 9 */ ", " -- AS OF\n"].choose(&mut random).unwrap();
        }
        replica.check(&sql, expected).await;
    }
}

#[tokio::test]
async fn damaged_statement_with_an_as_of_clause_never_returns_current_rows() {
    const WORDS: [&str; 14] =
        ["AS", "OF", "SAMPLE", "TIMESTAMP", "REVISION", "1", "(", ")", ",", "j", "cluster_jobs", "''", ";", "-"];
    let (mut replica, mut random) = (three_samples(), SmallRng::seed_from_u64(2));
    let mut answered = 0;
    for _ in 0..600 {
        let mut words: Vec<&str> = "cluster_jobs AS OF SAMPLE 1".split(' ').collect();
        for _ in 0..random.random_range(1..4) {
            let (at, word) = (random.random_range(0..words.len()), *WORDS.choose(&mut random).unwrap());
            match random.random_range(0..3) {
                0 => words.push(word),
                1 => words.insert(at, word),
                _ => words[at] = word,
            }
        }
        let sql = format!("SELECT MAX(depth) FROM {}", words.join(" "));
        match replica.try_query(&sql, &[]).await {
            Ok(depth) if sql.contains(" AS OF SAMPLE ") => {
                assert_ne!(depth, "99", "{sql}");
                answered += 1;
            }
            Err(Error::Internal(why)) => panic!("{sql}: {why}"),
            Ok(_) | Err(_) => {}
        }
    }
    assert!(answered > 5, "only {answered} statements were valid");
}
