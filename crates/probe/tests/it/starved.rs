//! An observer that gets too little of its processor: others keep it busy while it probes.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use holdfast_failover::sample::{AbstentionKind, FailureKind, Finding};
use holdfast_probe::{AddressPolicy, NetProber};
use holdfast_types::spec::CheckKind;
use tokio::time::Instant;

use crate::fixture::{endpoint, http, is_late, ms, retry_while_late, running_clock, spec};

/// A server with a thread of its own, so that nothing but the observer is short of time.
fn server(answers: bool) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let at = listener.local_addr().expect("bound");
    std::thread::spawn(move || {
        let mut kept = Vec::new();
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            if answers {
                let read = stream.read(&mut [0; 1024]);
                let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
                // The observer may have given up.
                drop(read.and_then(|_| stream.write_all(answer)));
            }
            kept.push(stream);
        }
    });
    at
}

/// Takes the runtime's only thread for so long at a time.
async fn hog(turn: Duration) {
    loop {
        let until = Instant::now() + turn;
        while Instant::now() < until {
            std::hint::spin_loop();
        }
        tokio::task::yield_now().await;
    }
}

async fn probe(at: SocketAddr, timeout: Duration) -> Finding {
    let policy = AddressPolicy { allow_loopback: true, ..Default::default() };
    let prober = NetProber::new(policy, running_clock());
    prober
        .probe_debug(&spec(endpoint("a", at), CheckKind::Http(http()), timeout))
        .await
        .sample
        .finding
}

#[tokio::test]
async fn a_starved_observer_does_not_condemn_what_answers() {
    let at = server(true);
    tokio::spawn(hog(ms(60)));
    for timeout in [ms(20), ms(50), ms(100), ms(200)] {
        match probe(at, timeout).await {
            Finding::Pass => {}
            Finding::Abstain(why) => assert_eq!(why.kind, AbstentionKind::Late, "{why}"),
            Finding::Fail(failure) => panic!("{timeout:?}: {failure}"),
        }
    }
}

#[tokio::test]
async fn what_never_answers_is_found_in_spite_of_some_want_of_time() {
    let at = server(false);
    tokio::spawn(hog(ms(8)));
    let finding = retry_while_late(async || probe(at, ms(200)).await, is_late).await;
    let Finding::Fail(failure) = &finding else { panic!("{finding:?}") };
    assert_eq!(failure.kind, FailureKind::Timeout);
}
