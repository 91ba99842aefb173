//! Compares all history queries with a model of random pushes, across blocks and groups of nodes.

use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::Replica;

const NODES: usize = 35;
const SAMPLES: u64 = 125;
const LOST: [u64; 2] = [17, 61];

/// The counter of each node and key.
type Rows = BTreeMap<(String, u64), u64>;

struct Model {
    samples: BTreeMap<u64, Rows>,
    /// Each increment that really happened: the next sample, the node and the amount.
    ledger: Vec<(u64, String, u64)>,
}

fn simulate(replica: &mut Replica) -> Model {
    let mut random = SmallRng::seed_from_u64(59);
    let (mut model, mut rows) = (Model { samples: BTreeMap::new(), ledger: Vec::new() }, Rows::new());
    for sample in 1..=SAMPLES {
        for index in 0..NODES {
            let node = format!("n{index:02}");
            // Only every fifth node loses counts, so the totals of the others must be exact.
            let is_faulty = index % 5 == 4;
            if sample > 1 && random.random_bool(0.8) {
                continue;
            }
            if is_faulty && random.random_bool(0.15) {
                replica.fixture.change(&format!("DROP NODE IF EXISTS 'app/{node}'"));
                rows.retain(|(owner, _), _| *owner != node);
                continue;
            }
            for key in 0..3 {
                if is_faulty && random.random_bool(0.1) {
                    rows.remove(&(node.clone(), key));
                } else if sample == 1 || random.random() {
                    let amount = random.random_range(1..100);
                    *rows.entry((node.clone(), key)).or_default() += amount;
                    model.ledger.push((sample, node.clone(), amount));
                }
            }
            let own = rows.iter().filter(|((owner, _), _)| *owner == node);
            let text: String = own.map(|((_, key), count)| format!("{key},{count};")).collect();
            // A new column starts a new schema version in the middle of a block.
            match sample < 90 {
                true => replica.push(&format!("app/{node}"), "t(k uint, n uint)", &text),
                false => replica.push(&format!("app/{node}"), "t(k uint, n uint, more int)", &text.replace(';', ",;")),
            }
        }
        if LOST.contains(&sample) {
            replica.lose_sample();
        } else {
            replica.sample();
            model.samples.insert(sample, rows.clone());
        }
    }
    model
}

/// The rows that `rows` has and `others` lacks.
fn only_in<'a>(rows: &'a Rows, others: &'a Rows) -> impl Iterator<Item = String> + 'a {
    let only = rows.iter().filter(|(key, count)| others.get(key) != Some(count));
    only.map(|((node, key), count)| format!("{node},{key},{count}"))
}

fn joined(rows: impl Iterator<Item = String>) -> String {
    rows.collect::<Vec<_>>().join("; ")
}

#[tokio::test]
async fn history_queries_agree_with_a_reference_model() {
    let mut replica = Replica::new();
    let Model { samples, ledger } = simulate(&mut replica);
    let none = Rows::new();

    let all = samples.iter().flat_map(|(id, rows)| only_in(rows, &none).map(move |row| format!("{id},{row}")));
    replica.check("SELECT sample_id, node_id, k, n FROM history.t ORDER BY 1, 2, 3", &joined(all)).await;
    for id in [1, 60, 62, 90, 121, 125] {
        let sql = format!("SELECT node_id, k, n FROM cluster_t AS OF SAMPLE {id} ORDER BY 1, 2");
        replica.check(&sql, &joined(only_in(&samples[&id], &none))).await;
    }
    for (from, to) in [(1, 125), (59, 63), (100, 122)] {
        let mut changes = Vec::new();
        for ((_, before), (id, after)) in samples.range(from..to).zip(samples.range(from + 1..=to)) {
            changes.extend(only_in(after, before).map(|row| format!("{id},added,{row}")));
            changes.extend(only_in(before, after).map(|row| format!("{id},removed,{row}")));
        }
        let sql = format!("SELECT sample_id, change_type, node_id, k, n FROM changes('t', {from}, {to})");
        replica.check(&format!("{sql} ORDER BY 1, 2, 3, 4"), &changes.join("; ")).await;

        let (first, last) = (&samples[&from], &samples[&to]);
        for (column, expected) in [("old_n", only_in(first, last)), ("new_n", only_in(last, first))] {
            let sql = format!("SELECT node_id, k, {column} FROM diff('t', {from}, {to}, 'k') WHERE {column} > 0");
            replica.check(&format!("{sql} ORDER BY 1, 2"), &joined(expected)).await;
        }

        let sql = format!("SELECT COUNT(*), SUM(row_count) FROM readings('t', {from}, {to}) WHERE node_id = 'n33'");
        let count = samples.range(from..=to).count();
        replica.check(&sql, &format!("{count},{}", 3 * count)).await;

        let sql = format!(
            "SELECT node_id, COALESCE(SUM(n), 0), SUM(is_lower_bound) FROM deltas('t', {from}, {to}, 'k', 'n') GROUP BY 1"
        );
        let result = replica.query(&sql).await;
        let totals: BTreeMap<&str, (u64, bool)> = result
            .split("; ")
            .map(|row| row.split(',').collect::<Vec<_>>())
            .map(|row| (row[0], (row[1].parse().unwrap(), row[2] != "0")))
            .collect();
        for index in 0..NODES {
            let node = format!("n{index:02}");
            let inside = ledger.iter().filter(|(id, owner, ..)| (from + 1..=to).contains(id) && *owner == node);
            let truth: u64 = inside.map(|(.., amount)| amount).sum();
            let (total, is_lower_bound) = totals.get(node.as_str()).copied().unwrap_or_default();
            assert!(total <= truth, "{node} from {from} to {to}: {total} exceeds {truth}");
            assert!(index % 5 == 4 || (total, is_lower_bound) == (truth, false), "{node}: {total}, not {truth}");
        }
    }
}
