//! Reads the datagram in an Ethernet frame, and turns that frame into its reply.
//!
//! It refuses what the kernel would refuse: wrong lengths, wrong checksums, and senders that cannot
//! be on a wire. A loopback source would otherwise be exempt from the rate limit.
//!
//! A virtual interface hands over frames whose UDP checksum was left to hardware. The field then
//! holds the sum of the pseudo-header, and XDP does not tell so. That one value is accepted too.
//!
//! Invariant: total on any bytes. A reply goes back the way that its query came, with its tags.

use std::net::{IpAddr, SocketAddr};

/// Types of Ethernet payloads, and those of VLAN tags (802.1Q, 802.1ad).
pub(super) const IPV4: [u8; 2] = [0x08, 0x00];
pub(super) const IPV6: [u8; 2] = [0x86, 0xdd];
pub(super) const TAGS: [[u8; 2]; 2] = [[0x81, 0x00], [0x88, 0xa8]];
pub(super) const MOST_TAGS: usize = 2;
/// The number of the protocol.
pub(super) const UDP: u8 = 17;
/// The hop limit of replies, which is Linux's default.
const HOPS: u8 = 64;

/// The datagram of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Datagram {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    /// The offsets of the IP header, of the UDP header, and of the end of the payload.
    ip: usize,
    udp: usize,
    end: usize,
}

impl Datagram {
    /// Reads a frame. `None` unless it holds a whole, sound datagram.
    pub(super) fn read(frame: &[u8]) -> Option<Self> {
        let mut ip = 14;
        while TAGS.contains(&bytes(frame, ip - 2)?) && ip < 14 + 4 * MOST_TAGS {
            ip += 4;
        }
        let (from, to, header, length) = match bytes(frame, ip - 2)? {
            IPV4 => read_v4(&bytes(frame, ip)?)?,
            IPV6 => read_v6(&bytes(frame, ip)?)?,
            _ => return None,
        };
        let udp = ip + header;
        let datagram = frame.get(udp..ip + length)?;
        let [source, target, length, checksum] = [0, 2, 4, 6].map(|at| number(datagram, at));
        let datagram = datagram.get(..usize::from(length?)).filter(|bytes| bytes.len() >= 8)?;
        let pseudo = pseudo_sum(&frame[ip..udp], length?);
        let sound = match checksum? {
            0 => from.is_ipv4(),
            checksum => checksum == fold(pseudo) || fold(pseudo + sum(datagram)) == 0xffff,
        };
        let from_group = frame[6] & 1 != 0;
        let possible = !from_group && from != to && !from.to_canonical().is_loopback();
        let (from, to) = (SocketAddr::new(from, source?), SocketAddr::new(to, target?));
        (sound && possible).then_some(Self { from, to, ip, udp, end: udp + datagram.len() })
    }

    /// The payload, in the frame that this was read from.
    pub(super) fn payload<'a>(&self, frame: &'a [u8]) -> &'a [u8] {
        &frame[self.udp + 8..self.end]
    }

    /// Overwrites the frame that this was read from with a reply, and returns its length.
    /// `None` if the reply passes the `mtu` or the room in `frame`, which is unchanged then.
    pub(super) fn reply(&self, frame: &mut [u8], payload: &[u8], mtu: usize) -> Option<usize> {
        let end = self.udp + 8 + payload.len();
        let packet = u16::try_from(end - self.ip).ok().filter(|_| end - self.ip <= mtu)?;
        let (link, rest) = frame.get_mut(..end)?.split_at_mut(self.ip);
        let (header, datagram) = rest.split_at_mut(self.udp - self.ip);
        let length = datagram.len() as u16;
        swap_halves(&mut link[..12]);
        if self.from.is_ipv4() {
            let [high, low] = packet.to_be_bytes();
            // Routers may fragment it, as they may a reply of the sockets. The checksum of the
            // datagram, which is set below, tells its fragments from those of other replies.
            header[..12].copy_from_slice(&[0x45, 0, high, low, 0, 0, 0, 0, HOPS, UDP, 0, 0]);
            swap_halves(&mut header[12..]);
        } else {
            let [high, low] = length.to_be_bytes();
            header[..8].copy_from_slice(&[0x60, 0, 0, 0, high, low, UDP, HOPS]);
            swap_halves(&mut header[8..]);
        }
        swap_halves(&mut datagram[..4]);
        datagram[4..6].copy_from_slice(&length.to_be_bytes());
        datagram[6..8].fill(0);
        datagram[8..].copy_from_slice(payload);
        let checksum = !fold(pseudo_sum(header, length) + sum(datagram));
        // Zero would say that there is none.
        let checksum = if checksum == 0 { 0xffff } else { checksum };
        datagram[6..8].copy_from_slice(&checksum.to_be_bytes());
        if self.from.is_ipv4() {
            header[4..6].copy_from_slice(&checksum.to_be_bytes());
            let checksum = !fold(sum(header));
            header[10..12].copy_from_slice(&checksum.to_be_bytes());
        }
        Some(end)
    }
}

/// The source, the destination, the length of the header, and that of the packet.
type Packet = (IpAddr, IpAddr, usize, usize);

fn read_v4(header: &[u8; 20]) -> Option<Packet> {
    let whole = number(header, 6)? & 0x3fff == 0;
    let sound = header[0] == 0x45 && whole && header[9] == UDP && fold(sum(header)) == 0xffff;
    let (from, to) = (bytes::<4>(header, 12)?, bytes::<4>(header, 16)?);
    sound.then_some((from.into(), to.into(), 20, usize::from(number(header, 2)?)))
}

fn read_v6(header: &[u8; 40]) -> Option<Packet> {
    let (from, to) = (IpAddr::from(bytes::<16>(header, 8)?), bytes::<16>(header, 24)?);
    // An IPv4 address in this form would be steered and limited as that address.
    let sound = header[0] >> 4 == 6 && header[6] == UDP && from.to_canonical().is_ipv6();
    sound.then_some((from, to.into(), 40, 40 + usize::from(number(header, 4)?)))
}

fn bytes<const N: usize>(from: &[u8], at: usize) -> Option<[u8; N]> {
    from.get(at..)?.first_chunk().copied()
}

fn number(from: &[u8], at: usize) -> Option<u16> {
    bytes(from, at).map(u16::from_be_bytes)
}

fn swap_halves(bytes: &mut [u8]) {
    let (first, second) = bytes.split_at_mut(bytes.len() / 2);
    first.swap_with_slice(second);
}

/// The sum of what UDP's checksum covers of an IP header.
fn pseudo_sum(header: &[u8], length: u16) -> u64 {
    let addresses = if header.len() == 20 { &header[12..] } else { &header[8..] };
    sum(addresses) + u64::from(UDP) + u64::from(length)
}

/// The sum of RFC 1071, before its carries are folded.
fn sum(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let last = std::array::from_fn(|place| rest.get(place).copied().unwrap_or(0));
    let value = |word: &[u8; 4]| u64::from(u32::from_be_bytes(*word));
    words.iter().map(value).sum::<u64>() + value(&last)
}

fn fold(mut sum: u64) -> u16 {
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    sum as u16
}

#[cfg(test)]
mod tests;
