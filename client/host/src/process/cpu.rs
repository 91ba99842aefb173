//! CPU utilization, computed from a process's cumulative CPU time.

use std::time::Instant;

/// Remembers the previous reading of a process's CPU time.
#[derive(Debug, Clone, Default)]
pub struct CpuMeter(Option<(f64, Instant)>);

impl CpuMeter {
    /// The usage since the previous call, in percent of one core. It is unknown after a missing reading or a restart.
    pub fn measure(&mut self, cpu_s: Option<f64>, now: Instant) -> Option<f64> {
        let (before, at) = std::mem::replace(&mut self.0, cpu_s.map(|seconds| (seconds, now)))?;
        let used = cpu_s? - before;
        (used >= 0.0 && now > at).then(|| (used / (now - at).as_secs_f64() * 1e4).round() / 100.0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn cpu_usage_spans_two_polls_and_is_unknown_after_a_failure_or_restart() {
        let (mut meter, start) = (CpuMeter::default(), Instant::now());
        let polls =
            [(0, Some(10.0)), (15, Some(13.0)), (30, Some(1.0)), (60, Some(31.0)), (75, None), (90, Some(40.0))];
        let usage = polls.map(|(at_s, cpu_s)| meter.measure(cpu_s, start + Duration::from_secs(at_s)));
        assert_eq!(usage, [None, Some(20.0), None, Some(100.0), None, None]);
    }
}
