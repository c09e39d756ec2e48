//! A TCP connection, optionally with a short exchange.

use holdfast_failover::sample::{FailureKind, Phase};
use holdfast_types::spec::{Endpoint, TcpCheck};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::connect::broken;
use crate::expect::{contains, excerpt};
use crate::prober::ProbeContext;
use crate::trace::{Step, failed};

/// How much is read in search of what is expected.
const READ_LIMIT: usize = 4096;

pub(crate) async fn probe(
    course: &mut ProbeContext<'_>,
    endpoint: &Endpoint,
    check: &TcpCheck,
) -> Step {
    let port = check.port.unwrap_or(endpoint.port);
    let mut stream = course.connect(&endpoint.address, port).await?;
    let trace = &mut *course.trace;
    if !check.send.is_empty() {
        trace.enter(Phase::Send);
        stream.write_all(&check.send).await.map_err(|error| broken(Phase::Send, &error))?;
    }
    if check.expect.is_empty() {
        return Ok(());
    }
    let mut phase = Phase::FirstByte;
    trace.enter(phase);
    let mut received = Vec::with_capacity(READ_LIMIT);
    let mut limited = stream.take(READ_LIMIT as u64);
    loop {
        let count = limited.read_buf(&mut received).await.map_err(|error| broken(phase, &error))?;
        if contains(&received, &check.expect) {
            trace.note(|| format!("received {}", excerpt(&received)));
            return Ok(());
        }
        let wanted =
            || format!("{} came instead of {}", excerpt(&received), excerpt(&check.expect));
        if count == 0 && received.is_empty() {
            return Err(failed(phase, FailureKind::Reset, "the peer closed without a byte"));
        }
        if count == 0 {
            return Err(failed(Phase::Assert, FailureKind::Content, wanted()));
        }
        if phase == Phase::FirstByte {
            phase = Phase::Body;
            trace.enter(phase);
        }
        trace.wait_for(wanted());
    }
}
