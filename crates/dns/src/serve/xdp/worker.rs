//! Answers the frames of some queues on one thread, a batch from one view.
//!
//! It waits only for frames. A reply that needs fragments, or takes a while, leaves through the
//! socket of the address that was asked.

use std::net::{SocketAddr, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use metrics::{Counter, counter};
use rustix::event::{PollFd, PollFlags};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::frame::Datagram;
use super::kernel::Queue;
use super::shares::{Gate, Rounds};
use super::supervisor::XdpShared;
use crate::base::limits::{BATCH, MAX_UDP};
use crate::base::metric;
use crate::base::peer::{Peer, Transport};
use crate::reply::respond::Responder;
use crate::serve::udp_thread::{DRAIN, LONGEST_WAIT, outlive, wait_for};

/// The wait for replies that the interface has not sent yet, and for the last frames at a stop.
const SHORT_WAIT: Duration = Duration::from_millis(5);

/// A queue that is served. Dropping it leaves its frames to the kernel.
pub(super) struct Served {
    queue: Queue,
    gate: Gate,
    rounds: Rounds,
}

impl Served {
    pub(super) fn open((queue, gate): (Queue, Gate)) -> Self {
        let rounds = Rounds::new();
        gate.open(&rounds);
        Self { queue, gate, rounds }
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.gate.close();
    }
}

/// What a thread answers with.
pub(super) struct Worker<'a> {
    shared: &'a XdpShared,
    mtu: &'a AtomicU32,
    responder: Responder,
    datagrams: Vec<Option<Datagram>>,
    reply: Vec<u8>,
    frames: Counter,
    unsound: Counter,
    unsent: Counter,
}

impl<'a> Worker<'a> {
    pub(super) fn new(
        interface: &str,
        shared: &'a XdpShared,
        mtu: &'a AtomicU32,
        responder: Responder,
    ) -> Self {
        let transport = Transport::Udp.name();
        Self {
            shared,
            mtu,
            responder,
            datagrams: Vec::with_capacity(BATCH),
            reply: Vec::with_capacity(usize::from(MAX_UDP)),
            frames: counter!(metric::XDP_FRAMES, "interface" => interface.to_owned()),
            unsound: counter!(metric::DROPPED, "why" => "frame", "transport" => transport),
            unsent: counter!(metric::SOCKET_ERRORS, "transport" => transport, "operation" => "send"),
        }
    }

    /// Answers until `stop`, and then the frames that were redirected before.
    pub(super) fn run(mut self, mut queues: Vec<Served>, stop: &CancellationToken) {
        while !stop.is_cancelled() {
            let mut busy = false;
            for Served { queue, gate, rounds } in &mut queues {
                let taken = self.serve(queue);
                if rounds.took(taken, queue.waiting()) {
                    gate.open(rounds);
                }
                busy |= taken > 0;
            }
            if !busy {
                let settled = queues.iter().all(|served| served.queue.is_settled());
                let wake = PollFd::new(&self.shared.wake, PollFlags::IN);
                wait(&queues, Some(wake), if settled { LONGEST_WAIT } else { SHORT_WAIT });
            }
        }
        queues.iter().for_each(|served| served.gate.close());
        let end = Instant::now() + DRAIN;
        while Instant::now() < end {
            wait(&queues, None, SHORT_WAIT);
            if queues.iter_mut().map(|served| self.serve(&mut served.queue)).sum::<u32>() == 0 {
                break;
            }
        }
    }

    /// Answers a batch, and returns its size. A panic is counted, and costs the rest of the batch.
    fn serve(&mut self, queue: &mut Queue) -> u32 {
        let count = queue.take(BATCH);
        if count > 0 {
            self.frames.increment(count as u64);
            outlive(|| self.answer(queue, count));
        }
        let dropped = queue.flush();
        if dropped > 0 {
            self.unsent.increment(dropped);
        }
        count as u32
    }

    fn answer(&mut self, queue: &mut Queue, count: usize) {
        self.datagrams.clear();
        self.datagrams.extend((0..count).map(|place| Datagram::read(queue.frame(place))));
        self.responder.acquire();
        self.responder.look_ahead(self.datagrams.iter().enumerate().filter_map(|(place, read)| {
            read.map(|datagram| (datagram.payload(queue.frame(place)), datagram.from))
        }));
        let mtu = self.mtu.load(Ordering::Relaxed) as usize;
        for place in 0..count {
            let Some(datagram) = self.datagrams[place] else {
                self.unsound.increment(1);
                continue;
            };
            let peer = Peer { address: datagram.from, transport: Transport::Udp };
            let query = datagram.payload(queue.frame(place));
            if self.responder.respond(query, peer, &mut self.reply) {
                if !queue.reply(place, |frame| datagram.reply(frame, &self.reply, mtu)) {
                    self.send_by_socket(&datagram);
                }
            } else if let Some(messages) = self.responder.take_later()
                && let Some(socket) = self.socket_of(datagram.to)
            {
                self.shared.later.send(socket, datagram.from, messages);
            }
        }
        self.responder.release();
    }

    fn send_by_socket(&self, query: &Datagram) {
        let sent = self.socket_of(query.to).map(|socket| socket.send_to(&self.reply, query.from));
        if !matches!(sent, Some(Ok(_))) {
            self.unsent.increment(1);
        }
    }

    fn socket_of(&self, address: SocketAddr) -> Option<&'a UdpSocket> {
        let found = self.shared.sockets.iter().find(|(bound, _)| *bound == address);
        found.map(|(_, socket)| socket)
    }
}

/// Waits for a frame.
fn wait<'a>(queues: &'a [Served], wake: Option<PollFd<'a>>, most: Duration) {
    let readable =
        |served: &'a Served| PollFd::from_borrowed_fd(served.queue.as_fd(), PollFlags::IN);
    wait_for(&mut queues.iter().map(readable).chain(wake).collect::<Vec<_>>(), most);
}
