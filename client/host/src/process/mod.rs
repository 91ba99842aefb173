//! Resource usage of a database process, from its own metrics or, if it runs locally, from `/proc`.

mod cpu;
mod facts;
#[cfg(all(feature = "full", target_os = "linux"))]
mod linux;
#[cfg(all(feature = "full", not(target_os = "linux")))]
mod other;
#[cfg(feature = "full")]
mod pace;
#[cfg(feature = "full")]
mod watch;

pub use self::cpu::CpuMeter;
pub use self::facts::{ProcessFacts, ProcessSelector};
#[cfg(all(feature = "full", not(target_os = "linux")))]
use self::other as linux;
#[cfg(feature = "full")]
pub(crate) use self::pace::scan_pause;
#[cfg(feature = "full")]
pub(crate) use self::watch::ProcessInspector;
#[cfg(feature = "full")]
pub use self::watch::ProcessWatch;
