//! Several clients that change services of a large group at once, each as fast as it is answered.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::api::Api;
use crate::spec::{self, Probing};

/// How many clients write at once.
const WRITERS: usize = 6;

/// Has everybody write for this long; returns how many changes were acknowledged a second.
pub(super) async fn write(api: &Api, endpoints: [SocketAddr; 2], lasts: Duration) -> Result<f64> {
    let mut writers = JoinSet::new();
    let begun = Instant::now();
    for writer in 0..WRITERS {
        let api = api.clone();
        writers.spawn(async move {
            let mut written = 0_u32;
            while begun.elapsed() < lasts {
                api.apply_service(changed(writer, written, endpoints)).await?;
                written += 1;
            }
            anyhow::Ok(written)
        });
    }
    let mut written = 0;
    while let Some(writer) = writers.join_next().await {
        written += writer??;
    }
    Ok(f64::from(written) / begun.elapsed().as_secs_f64())
}

/// A service of this writer that differs from the one before. It is a declared one, since a full group takes no other.
fn changed(writer: usize, written: u32, [a, b]: [SocketAddr; 2]) -> holdfast_wire::pb::v1::Service {
    let probing = Probing {
        interval: Duration::from_secs(60),
        timeout: Duration::from_millis(500 + u64::from(written % 500)),
        confirm: Duration::from_secs(1),
        fall: 3,
    };
    spec::service(&format!("s{writer}"), spec::two_pools(a, b), spec::tcp(probing))
}
