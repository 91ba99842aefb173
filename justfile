# Run the gate, or all tests of some areas, without modifying any source file. Needs root on Debian.
verify *areas:
    bash .ci/run {{areas}}

# Run the gate's checks and the tests of all areas.
long: (verify "all")

# Also run every trial case, including planted bugs.
verify-all: long
    cargo build --workspace --exclude unum-fuzz --bins
    trial="${CARGO_TARGET_DIR:-target}/debug/unum-trial"; \
        for name in $($trial list | grep -oE '^\S+'); do $trial run "$name" || exit 1; done

# Apply rustfmt and clippy fixes.
fix:
    cargo fmt --all
    cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged

# Start three replicas and a SQL shell.
demo:
    cargo run --bin unumd -- demo

# Run the throughput benchmarks of docs/reference/PERFORMANCE.md.
bench:
    cargo build --release --workspace --exclude unum-fuzz --bins
    chaos-tests/bench/run compare

# Fuzz one target for an hour. Targets are listed in server/fuzz/src/lib.rs.
fuzz target:
    server/fuzz/run {{target}} 3600

# Inject faults for ten minutes. Network and disk faults need root.
chaos:
    cargo build --release --workspace --exclude unum-fuzz --bins
    "${CARGO_TARGET_DIR:-target}/release/unum-chaos" run --scenario all --minutes 10 --seed 7
