//! Reads the CPU and memory usage of processes, and prints latencies.

use std::net::SocketAddr;
use std::time::Duration;

use hdrhistogram::Histogram;

use super::client::Request;
use super::cluster::Cluster;

/// Latencies in microseconds, up to a minute.
pub(crate) fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000, 3).expect("good bounds")
}

/// Displays the requests per second and the latency quantiles.
pub(crate) struct Rate<'a>(pub(crate) &'a Histogram<u64>, pub(crate) Duration);

impl std::fmt::Display for Rate<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.0}/s, {}", float(self.0.len()) / self.1.as_secs_f64(), Quantiles(self.0))
    }
}

pub(crate) struct Quantiles<'a>(pub(crate) &'a Histogram<u64>);

impl std::fmt::Display for Quantiles<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let at = |quantile| float(self.0.value_at_quantile(quantile)) / 1e3;
        write!(f, "p50 {:.2} ms, p99 {:.2} ms, max {:.2} ms", at(0.5), at(0.99), at(1.0))
    }
}

/// The memory of each running node, largest first.
pub(crate) fn mebibytes(cluster: &Cluster) -> String {
    let mut each: Vec<_> =
        cluster.up().filter_map(|node| Some(resident(node.pid()?) >> 20)).collect();
    each.sort_unstable_by(|a, b| b.cmp(a));
    each.iter().map(u64::to_string).collect::<Vec<_>>().join(" ")
}

/// The resident memory of a process, in bytes.
pub(crate) fn resident(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a process");
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).expect("its memory");
    let kibibytes = line.split_whitespace().nth(1).and_then(|number| number.parse::<u64>().ok());
    kibibytes.expect("a number") << 10
}

/// The processor time that a process has used. Linux reports it in hundredths of a second.
pub(crate) fn processor_time(pid: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("a process");
    let (_, fields) = stat.rsplit_once(')').expect("a name");
    let ticks = fields.split_whitespace().skip(11).take(2);
    Duration::from_millis(10 * ticks.map(|ticks| ticks.parse::<u64>().expect("ticks")).sum::<u64>())
}

/// The processor time that the main thread of a process has used. While the thread runs, Linux
/// updates this time only at each timer tick, usually every 4 ms.
pub(crate) fn main_thread_time(pid: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/schedstat")).expect("a process");
    let nanos = stat.split_whitespace().next().and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.expect("nanoseconds"))
}

/// Converts `count` to a float without rounding. A count above `u32::MAX` becomes infinity.
pub(crate) fn float(count: u64) -> f64 {
    u32::try_from(count).map_or(f64::INFINITY, f64::from)
}

pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// The value of a metric in `/metrics`.
pub(crate) fn metric(addr: SocketAddr, name: &str) -> u64 {
    let text = Request::get("/metrics").ask(addr).text();
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.and_then(|value| value.parse().ok()).expect("a metric")
}
