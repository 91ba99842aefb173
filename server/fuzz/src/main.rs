//! The fuzzer's entry point.
//!
//! When built for libFuzzer, as by `server/fuzz/run`, it searches for failing inputs. Otherwise
//! `unum-fuzz TARGET FILE…` replays saved inputs.
#![cfg_attr(feature = "libfuzzer", no_main)]

use std::path::Path;

use unum_fuzz::Target;

fn named(name: &str) -> &'static Target {
    Target::named(name).unwrap_or_else(|| panic!("there is no target {name:?}"))
}

#[cfg(feature = "libfuzzer")]
mod fuzzer {
    use std::sync::LazyLock;

    use super::*;

    /// libFuzzer owns the command line, so the target and seed directory come from environment variables.
    static TARGET: LazyLock<&Target> = LazyLock::new(|| {
        let variable = |name: &str| std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"));
        let target = named(&variable("UNUM_FUZZ_TARGET"));
        let seeds = variable("UNUM_FUZZ_SEEDS");
        for (number, seed) in (target.seeds)().into_iter().enumerate() {
            std::fs::write(Path::new(&seeds).join(format!("seed-{number}")), seed).expect("the seeds are written");
        }
        target
    });

    libfuzzer_sys::fuzz_target!(
        init: {
            LazyLock::force(&TARGET);
        },
        |input: &[u8]| TARGET.run(input)
    );
}

#[cfg(not(feature = "libfuzzer"))]
fn main() {
    let mut arguments = std::env::args().skip(1);
    let Some(target) = arguments.next() else {
        eprintln!("usage: unum-fuzz TARGET FILE…; server/fuzz/run TARGET SECONDS looks for inputs");
        std::process::exit(2);
    };
    for file in arguments {
        println!("{file}");
        named(&target).run(&std::fs::read(Path::new(&file)).expect("a file that can be read"));
    }
}
