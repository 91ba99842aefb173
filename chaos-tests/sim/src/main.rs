//! The program `unum-sim`.

fn main() -> anyhow::Result<std::process::ExitCode> {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    return unum_sim::main();
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    anyhow::bail!("the simulation needs Linux with glibc")
}
