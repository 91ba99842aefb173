//! `unumd`, which runs one replica of a cluster.

/// Queries make many small, short-lived allocations across threads. With the system allocator, these take a third of a
/// small query's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub(crate) fn main() -> std::process::ExitCode {
    unum_server::main()
}
