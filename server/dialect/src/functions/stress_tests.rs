//! Stress test: every function, given large and unusual arguments, must return soon after its deadline.
//!
//! Run it with `cargo test --workspace --lib every_function_returns -- --ignored --nocapture`. `UNUM_SEED` sets the
//! random seed and `UNUM_CALLS` the number of calls per function.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use tokio_util::sync::CancellationToken;

use super::all::all;
use super::definition::{Argument, Call};
use crate::running::{Running, scope};
use crate::types::Type;
use crate::value::Value;

/// The statement timeout.
const TIME: Duration = Duration::from_secs(2);

/// How long a function may keep running after the timeout.
const GRACE: Duration = Duration::from_secs(1);

/// The size of the large test strings, which is close to the maximum size of a function result.
const BYTES: usize = 1_000_000;

/// Maximum number of arguments passed to a variadic function.
const ARGUMENTS_MAX: usize = 5;

fn texts() -> Vec<Value<'static>> {
    let repeated = |part: &str| Value::text(part.repeat(BYTES / part.len()));
    let mut texts: Vec<Value<'static>> = [
        "a",
        "ab",
        "a,",
        "a%",
        "%a_",
        "\\",
        "'",
        " ",
        "ß",
        "9",
        "0.1",
        "1 ",
        "[",
        "[1,",
        "{\"a\":",
        "(a*)*",
        "%Y",
        "2024-01-01 ",
        "\u{0}",
        "(",
        "::",
    ]
    .map(repeated)
    .into();
    let json =
        ["[1,2.5,null,\"a\"]", "{\"a\":[{\"b\":1}]}"].map(|value| format!("[{}]", vec![value; BYTES / 20].join(",")));
    texts.extend(json.map(Value::text));
    let one = format!("{}b", "a".repeat(BYTES / 2));
    texts.push(Value::text(one));
    texts.extend(
        ["", "a", "b", ",", "$", "$[*]", "$**.b", "all", "one", "(a|a)*b", "2024-02-30", "12:61", "x'"]
            .map(|text| Value::text(text.to_owned())),
    );
    texts
}

fn numbers() -> Vec<Value<'static>> {
    let whole = [0, 1, -1, 2, 36, 1_000, 1_000_000, -1_000_000, i64::MAX, i64::MIN].map(Value::Int);
    let doubles = [f64::MAX, f64::MIN_POSITIVE, -0.5, 1e300].map(Value::Double);
    whole.into_iter().chain(doubles).chain([Value::UInt(u64::MAX), Value::Null]).collect()
}

fn argument(value: &Value<'static>) -> Argument {
    let data_type = match value {
        Value::Int(_) => Type::Int,
        Value::UInt(_) => Type::UInt,
        Value::Double(_) => Type::Double,
        Value::Text(_) => Type::Text,
        _ => Type::Null,
    };
    Argument { data_type, constant: None }
}

#[test]
#[ignore = "area tier"]
fn every_function_returns_soon_after_its_deadline() {
    let variable = |name: &str, default: u64| std::env::var(name).map_or(default, |set| set.parse().unwrap());
    let mut random = SmallRng::seed_from_u64(variable("UNUM_SEED", 1));
    let (texts, numbers) = (texts(), numbers());
    let (mut late, mut longest) = (Vec::new(), Duration::ZERO);
    for definition in all() {
        for _ in 0..variable("UNUM_CALLS", 20) {
            let count =
                random.random_range(definition.least..=definition.most.min(definition.least.max(ARGUMENTS_MAX)));
            let pool = |random: &mut SmallRng| if random.random_bool(0.7) { &texts } else { &numbers };
            let args: Vec<Value<'static>> =
                (0..count).map(|_| pool(&mut random).choose(&mut random).unwrap().clone()).collect();
            let shown =
                args.iter().map(|arg| format!("{arg:?}").chars().take(24).collect::<String>()).collect::<Vec<_>>();
            let (back, is_back) = mpsc::channel();
            let started = Instant::now();
            std::thread::spawn(move || {
                let ended = CancellationToken::new();
                let over = ended.clone();
                let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
                std::thread::spawn(move || {
                    std::thread::sleep(TIME);
                    over.cancel();
                });
                let arguments: Vec<_> = args.iter().map(argument).collect();
                let call = Call { name: definition.name, args: &args, returns: (definition.returns)(&arguments) };
                drop(runtime.block_on(scope(Running::new(ended), async { (definition.eval)(&call) })));
                let _ = back.send(());
            });
            // A panicking thread prints its own message.
            match is_back.recv_timeout(TIME + GRACE) {
                Err(RecvTimeoutError::Timeout) => late.push(format!("{}({})", definition.name, shown.join(", "))),
                Err(RecvTimeoutError::Disconnected) => {
                    late.push(format!("{}({}) panicked", definition.name, shown.join(", ")))
                }
                Ok(()) => {}
            }
            longest = longest.max(started.elapsed());
        }
    }
    println!("the longest took {longest:?}");
    assert!(late.is_empty(), "{} calls:\n{}", late.len(), late.join("\n"));
}
