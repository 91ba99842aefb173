//! Resource usage of a database process, from its own metrics or, if it runs locally, from `/proc`.

mod cpu;
mod facts;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(not(target_os = "linux"))]
mod other;
mod watch;

pub use self::cpu::CpuMeter;
pub use self::facts::{ProcessFacts, ProcessSelector};
#[cfg(not(target_os = "linux"))]
use self::other as linux;
pub(crate) use self::watch::ProcessInspector;
pub use self::watch::ProcessWatch;
