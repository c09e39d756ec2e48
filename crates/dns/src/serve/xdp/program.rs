//! Assembles the program that the kernel runs for each frame of an interface.
//!
//! ```text
//! to the interface's Ethernet address, at most 1,522 bytes, at most two VLAN tags?  ─ no ─▶ pass
//! UDP right behind a plain IPv4 or IPv6 header, and no fragment?                    ─ no ─▶ pass
//! to an address and port of DNS?                                                    ─ no ─▶ pass
//! does a thread serve this queue?                                                   ─ no ─▶ pass
//! has the sender's network some of its share left?                                  ─ no ─▶ drop
//! redirect to the queue's socket
//! ```
//!
//! Addresses are compared whole, so a router's foreign traffic to port 53 passes. All offsets into
//! the frame are constants, which the verifier accepts without `CAP_PERFMON`.

use std::net::{IpAddr, SocketAddr};

use super::frame::{IPV4, IPV6, MOST_TAGS, TAGS, UDP};
use super::shares::{BUCKET_BITS, BUCKETS_AT, ROUND_AT, SHARE_AT, SHED_AT};

/// The longest frame that is redirected: 1,500 bytes behind a header with two tags.
const LONGEST: i32 = 1522;

/// Registers. A call takes its arguments from 1, returns in 0, and keeps those from 6.
const R0: u8 = 0;
const R1: u8 = 1;
const R2: u8 = 2;
const R3: u8 = 3;
const R4: u8 = 4;
const CONTEXT: u8 = 6;
const NETWORK: u8 = 7;
const FRAME: u8 = 8;
const END: u8 = 9;
const STACK: u8 = 10;

/// Operation codes (RFC 9669). Jumps with a constant compare 32 bits, unless they say otherwise.
const LOAD_8: u8 = 0x71;
const LOAD_16: u8 = 0x69;
const LOAD_32: u8 = 0x61;
const LOAD_64: u8 = 0x79;
const LOAD_WIDE: u8 = 0x18;
const STORE_32: u8 = 0x63;
const STORE_64: u8 = 0x7b;
const SET: u8 = 0xb7;
const COPY: u8 = 0xbf;
const ADD: u8 = 0x07;
const ADD_REGISTER: u8 = 0x0f;
const AND_REGISTER: u8 = 0x5f;
const MULTIPLY_REGISTER: u8 = 0x2f;
const SHIFT_LEFT: u8 = 0x67;
const SHIFT_RIGHT: u8 = 0x77;
const ALWAYS: u8 = 0x05;
const IF_EQUAL: u8 = 0x16;
const IF_EQUAL_64: u8 = 0x15;
const IF_UNEQUAL: u8 = 0x56;
const IF_ANY_BIT: u8 = 0x46;
const IF_EQUAL_REGISTER: u8 = 0x1d;
const IF_ABOVE_REGISTER: u8 = 0x2d;
const IF_AT_MOST_REGISTER: u8 = 0xbd;
const CALL: u8 = 0x85;
const EXIT: u8 = 0x95;

/// Helpers, verdicts and the fields of `struct xdp_md`, from `linux/bpf.h`.
const MAP_LOOKUP_ELEM: i32 = 1;
const REDIRECT_MAP: i32 = 51;
const PSEUDO_MAP_FD: u8 = 1;
const DROP: i32 = 1;
const PASS: i32 = 2;
const DATA: i16 = 0;
const DATA_END: i16 = 4;
const QUEUE: i16 = 16;

/// What a program is made for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wanted<'a> {
    /// The Ethernet address of the interface.
    pub(super) station: [u8; 6],
    /// The addresses of DNS; 1 to 64.
    pub(super) listeners: &'a [SocketAddr],
    /// The descriptor of the map of sockets.
    pub(super) sockets: i32,
    /// The descriptor of the table of shares.
    pub(super) shares: i32,
    /// The secret that assigns networks to buckets.
    pub(super) key: u64,
}

/// Returns the instructions.
pub(super) fn assemble(wanted: &Wanted<'_>) -> Vec<[u8; 8]> {
    let mut code = Code::default();
    let [pass, v4, v6, ours] = [(); 4].map(|()| code.label());
    code.ethernet(wanted.station, [pass, v4, v6]);

    code.place(v4);
    code.need(14 + 20 + 8, pass);
    code.expect(14, &[0x45], pass);
    code.expect(14 + 9, &[UDP], pass);
    code.emit(LOAD_16, R1, FRAME, 14 + 6, 0);
    // More fragments follow, or this one has an offset.
    code.jump(IF_ANY_BIT, R1, 0, number(&[0x3f, 0xff]), pass);
    code.network(14 + 12, [0xff, 0xff, 0xff, 0, 0, 0, 0, 0]);
    code.listeners(wanted.listeners.iter().filter(|one| one.is_ipv4()), [ours, pass]);

    code.place(v6);
    code.need(14 + 40 + 8, pass);
    code.expect(14 + 6, &[UDP], pass);
    code.network(14 + 8, [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0]);
    code.listeners(wanted.listeners.iter().filter(|one| one.is_ipv6()), [ours, pass]);

    code.place(ours);
    code.share(wanted, pass);
    code.wide(R1, PSEUDO_MAP_FD, wanted.sockets as u64);
    code.emit(LOAD_32, R2, CONTEXT, QUEUE, 0);
    // The verdict if the queue has no socket.
    code.emit(SET, R3, 0, 0, PASS);
    code.emit(CALL, 0, 0, 0, REDIRECT_MAP);
    code.emit(EXIT, 0, 0, 0, 0);

    code.place(pass);
    code.verdict(PASS);
    code.finish()
}

/// The value that a load of these 1, 2 or 4 bytes gives.
fn number(bytes: &[u8]) -> i32 {
    match *bytes {
        [a] => a.into(),
        [a, b] => u16::from_ne_bytes([a, b]).into(),
        [a, b, c, d] => i32::from_ne_bytes([a, b, c, d]),
        _ => unreachable!("addresses and ports consist of such parts"),
    }
}

/// A place in the program to jump to.
#[derive(Debug, Clone, Copy)]
struct Label(usize);

/// A program in the making.
#[derive(Debug, Default)]
struct Code {
    instructions: Vec<[u8; 8]>,
    /// The instruction of each label.
    places: Vec<usize>,
    jumps: Vec<(usize, Label)>,
}

impl Code {
    /// Checks the Ethernet header, and moves `FRAME` on by the length of its tags.
    fn ethernet(&mut self, station: [u8; 6], [pass, v4, v6]: [Label; 3]) {
        self.emit(COPY, CONTEXT, R1, 0, 0);
        self.emit(LOAD_32, FRAME, CONTEXT, DATA, 0);
        self.emit(LOAD_32, END, CONTEXT, DATA_END, 0);
        self.emit(COPY, R1, FRAME, 0, 0);
        self.emit(ADD, R1, 0, 0, LONGEST + 1);
        self.jump(IF_AT_MOST_REGISTER, R1, END, 0, pass);
        self.need(14 + 20 + 8, pass);
        self.expect(0, &station, pass);
        for tags in 0..=MOST_TAGS {
            self.emit(LOAD_16, R1, FRAME, 12, 0);
            self.jump(IF_EQUAL, R1, 0, number(&IPV4), v4);
            self.jump(IF_EQUAL, R1, 0, number(&IPV6), v6);
            if tags < MOST_TAGS {
                let tagged = self.label();
                self.jump(IF_EQUAL, R1, 0, number(&TAGS[0]), tagged);
                self.jump(IF_UNEQUAL, R1, 0, number(&TAGS[1]), pass);
                self.place(tagged);
                self.emit(ADD, FRAME, 0, 0, 4);
            }
        }
        self.jump(ALWAYS, 0, 0, 0, pass);
    }

    /// Jumps to `ours` if the datagram goes to one of these addresses.
    fn listeners<'a>(
        &mut self,
        listeners: impl Iterator<Item = &'a SocketAddr>,
        [ours, pass]: [Label; 2],
    ) {
        for listener in listeners {
            let (next, port) = (self.label(), listener.port().to_be_bytes());
            let header = match listener.ip() {
                IpAddr::V4(ip) => {
                    self.expect(14 + 16, &ip.octets(), next);
                    14 + 20
                }
                IpAddr::V6(ip) => {
                    self.expect(14 + 24, &ip.octets(), next);
                    14 + 40
                }
            };
            self.emit(LOAD_16, R1, FRAME, header + 2, 0);
            self.jump(IF_EQUAL, R1, 0, number(&port), ours);
            self.place(next);
        }
        self.jump(ALWAYS, 0, 0, 0, pass);
    }

    /// Loads the sender's network from its address.
    fn network(&mut self, offset: i16, mask: [u8; 8]) {
        self.emit(LOAD_64, NETWORK, FRAME, offset, 0);
        self.wide(R1, 0, u64::from_ne_bytes(mask));
        self.emit(AND_REGISTER, NETWORK, R1, 0, 0);
    }

    /// Counts the frame in the bucket of its network, or drops it (see `shares`).
    fn share(&mut self, wanted: &Wanted<'_>, pass: Label) {
        let [counted, within] = [(); 2].map(|()| self.label());
        self.emit(LOAD_32, R1, CONTEXT, QUEUE, 0);
        self.emit(STORE_32, STACK, R1, -4, 0);
        self.wide(R1, PSEUDO_MAP_FD, wanted.shares as u64);
        self.emit(COPY, R2, STACK, 0, 0);
        self.emit(ADD, R2, 0, 0, -4);
        self.emit(CALL, 0, 0, 0, MAP_LOOKUP_ELEM);
        self.jump(IF_EQUAL_64, R0, 0, 0, pass);
        self.emit(LOAD_32, R4, R0, SHARE_AT, 0);
        self.jump(IF_EQUAL, R4, 0, 0, pass);
        // The top bits of the product with a random odd number are a universal hash.
        self.wide(R1, 0, wanted.key | 1);
        self.emit(MULTIPLY_REGISTER, NETWORK, R1, 0, 0);
        self.emit(SHIFT_RIGHT, NETWORK, 0, 0, 64 - BUCKET_BITS);
        self.emit(SHIFT_LEFT, NETWORK, 0, 0, 3);
        self.emit(COPY, R3, R0, 0, 0);
        self.emit(ADD_REGISTER, R3, NETWORK, 0, 0);
        // A bucket holds a round, and its frames in that round.
        self.emit(LOAD_32, R1, R0, ROUND_AT, 0);
        self.emit(LOAD_32, R2, R3, BUCKETS_AT, 0);
        self.jump(IF_EQUAL_REGISTER, R1, R2, 0, counted);
        self.emit(STORE_32, R3, R1, BUCKETS_AT, 0);
        self.emit(SET, R1, 0, 0, 0);
        self.emit(STORE_32, R3, R1, BUCKETS_AT + 4, 0);
        self.place(counted);
        self.emit(LOAD_32, R1, R3, BUCKETS_AT + 4, 0);
        self.jump(IF_ABOVE_REGISTER, R4, R1, 0, within);
        self.emit(LOAD_64, R1, R0, SHED_AT, 0);
        self.emit(ADD, R1, 0, 0, 1);
        self.emit(STORE_64, R0, R1, SHED_AT, 0);
        self.verdict(DROP);
        self.place(within);
        self.emit(ADD, R1, 0, 0, 1);
        self.emit(STORE_32, R3, R1, BUCKETS_AT + 4, 0);
    }

    /// Jumps away unless the frame has so many bytes.
    fn need(&mut self, bytes: i32, otherwise: Label) {
        self.emit(COPY, R1, FRAME, 0, 0);
        self.emit(ADD, R1, 0, 0, bytes);
        self.jump(IF_ABOVE_REGISTER, R1, END, 0, otherwise);
    }

    /// Jumps away unless the frame has these bytes at an offset.
    fn expect(&mut self, offset: i16, bytes: &[u8], otherwise: Label) {
        for (offset, part) in (offset..).step_by(4).zip(bytes.chunks(4)) {
            let load = [LOAD_8, LOAD_16, LOAD_32][part.len() / 2];
            self.emit(load, R1, FRAME, offset, 0);
            self.jump(IF_UNEQUAL, R1, 0, number(part), otherwise);
        }
    }

    fn verdict(&mut self, verdict: i32) {
        self.emit(SET, R0, 0, 0, verdict);
        self.emit(EXIT, 0, 0, 0, 0);
    }

    /// Loads 64 bits, which takes two instructions.
    fn wide(&mut self, target: u8, kind: u8, value: u64) {
        self.emit(LOAD_WIDE, target, kind, 0, value as i32);
        self.emit(0, 0, 0, 0, (value >> 32) as i32);
    }

    fn jump(&mut self, operation: u8, left: u8, right: u8, constant: i32, to: Label) {
        self.jumps.push((self.instructions.len(), to));
        self.emit(operation, left, right, 0, constant);
    }

    fn emit(&mut self, operation: u8, target: u8, source: u8, offset: i16, constant: i32) {
        let little = cfg!(target_endian = "little");
        let registers = if little { source << 4 | target } else { target << 4 | source };
        let ([a, b], [c, d, e, f]) = (offset.to_ne_bytes(), constant.to_ne_bytes());
        self.instructions.push([operation, registers, a, b, c, d, e, f]);
    }

    fn label(&mut self) -> Label {
        self.places.push(0);
        Label(self.places.len() - 1)
    }

    fn place(&mut self, label: Label) {
        self.places[label.0] = self.instructions.len();
    }

    fn finish(mut self) -> Vec<[u8; 8]> {
        for (from, Label(to)) in self.jumps {
            // All jumps go forward, and 64 listeners take less than 1,000 instructions.
            let offset = (self.places[to] - from - 1) as i16;
            self.instructions[from][2..4].copy_from_slice(&offset.to_ne_bytes());
        }
        self.instructions
    }
}
