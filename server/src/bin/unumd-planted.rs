//! `unumd` with one injected bug, selected by `UNUM_PLANTED_BUG`. See `unum_common::fault_injection`.

#[path = "../main.rs"]
mod unumd;

fn main() -> std::process::ExitCode {
    unumd::main()
}
