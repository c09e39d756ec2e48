//! Frames are compared with those of a plain builder, which shares no code with `frame`.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const CLIENT: [u8; 6] = [2, 0, 0, 0, 0, 1];
const SERVER: [u8; 6] = [2, 0, 0, 0, 0, 2];

fn checksum(bytes: &[u8]) -> u16 {
    let word = |pair: &[u8]| u32::from(pair[0]) * 256 + u32::from(*pair.get(1).unwrap_or(&0));
    let sum = bytes.chunks(2).map(word).fold(0, |sum, word| (sum + word) % 0xffff);
    // Of the two forms of zero, this gives the one that UDP sends.
    (0xffff - sum) as u16
}

fn octets(address: SocketAddr) -> Vec<u8> {
    match address.ip() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

fn build(link: [[u8; 6]; 2], tags: usize, [from, to]: [SocketAddr; 2], payload: &[u8]) -> Vec<u8> {
    let length = (8 + payload.len() as u16).to_be_bytes();
    let addresses = [octets(from), octets(to)].concat();
    let ports = [from.port().to_be_bytes(), to.port().to_be_bytes()].concat();
    let sum = checksum(&[&addresses[..], &[0, 17], &length, &ports, &length, payload].concat());
    let sum = sum.to_be_bytes();
    let header = if from.is_ipv4() {
        let total = (28 + payload.len() as u16).to_be_bytes();
        let start = [&[0x45, 0][..], &total, &sum, &[0, 0, 64, 17]].concat();
        let own = checksum(&[&start[..], &addresses].concat()) % 0xffff;
        [&[8, 0][..], &start, &own.to_be_bytes()].concat()
    } else {
        [&[0x86, 0xdd, 0x60, 0, 0, 0][..], &length, &[17, 64]].concat()
    };
    let tags = &[0x88, 0xa8, 0, 9, 0x88, 0xa8, 0, 5, 0x81, 0, 0x20, 7][12 - 4 * tags..];
    [&link.concat()[..], tags, &header, &addresses, &ports, &length, &sum, payload].concat()
}

fn ends(v6: bool) -> [SocketAddr; 2] {
    let v4 = ["192.0.2.7:4000", "192.0.2.1:53"];
    let ends = if v6 { ["[2001:db8::7]:4000", "[2001:db8::1]:53"] } else { v4 };
    ends.map(|end| end.parse().expect("an address"))
}

fn query(v6: bool, tags: usize, payload: &[u8]) -> Vec<u8> {
    build([SERVER, CLIENT], tags, ends(v6), payload)
}

proptest! {
    #[test]
    fn a_reply_is_the_frame_that_goes_the_other_way(
        v6: bool,
        tags in 0..=2_usize,
        asked in vec(any::<u8>(), 0..300),
        answer in vec(any::<u8>(), 0..1232),
    ) {
        let mut frame = query(v6, tags, &asked);
        // What follows the packet is padding.
        frame.resize(1792, 0x55);
        let datagram = Datagram::read(&frame).expect("it is sound");
        let [from, to] = ends(v6);
        prop_assert_eq!((datagram.from, datagram.to), (from, to));
        prop_assert_eq!(datagram.payload(&frame), &asked[..]);
        let length = datagram.reply(&mut frame, &answer, 1280).expect("it fits");
        prop_assert_eq!(&frame[..length], &build([CLIENT, SERVER], tags, [to, from], &answer)[..]);
    }

    #[test]
    fn no_bytes_make_it_panic(
        v6: bool,
        tags in 0..=3_usize,
        changes in vec((0..90_usize, any::<u8>()), 0..4),
        length in 0..120_usize,
    ) {
        let mut frame = query(v6, tags, &[7; 30]);
        frame.resize(120, 0);
        for (place, byte) in changes {
            frame[place] = byte;
        }
        frame.truncate(length);
        if let Some(datagram) = Datagram::read(&frame) {
            let payload = datagram.payload(&frame).to_vec();
            prop_assert!(datagram.reply(&mut frame, &payload, 1500).is_some());
        }
    }
}

#[test]
fn a_cut_or_damaged_frame_is_refused() {
    for v6 in [false, true] {
        let frame = query(v6, 0, b"a question");
        assert!((0..frame.len()).all(|length| Datagram::read(&frame[..length]).is_none()));
        // No checksum covers the class, the flow and the hop limit of IPv6.
        for place in (12..frame.len()).filter(|place| !v6 || ![14, 15, 16, 17, 21].contains(place))
        {
            let mut damaged = frame.clone();
            damaged[place] ^= 4;
            assert_eq!(Datagram::read(&damaged), None, "{v6} {place}");
        }
        assert_eq!(Datagram::read(&query(v6, 3, b"a question")), None);
    }
}

#[test]
fn a_checksum_may_be_left_to_hardware_and_only_ipv4_may_have_none() {
    for v6 in [false, true] {
        let mut frame = query(v6, 0, b"ab");
        let (field, [from, to]) = (frame.len() - 4, ends(v6));
        let partial = !checksum(&[octets(from), octets(to), vec![0, 17, 0, 10]].concat());
        for (value, taken) in [(partial, true), (partial + 1, false), (0, !v6)] {
            frame[field..field + 2].copy_from_slice(&value.to_be_bytes());
            assert_eq!(Datagram::read(&frame).is_some(), taken, "{v6} {value}");
        }
    }
}

#[test]
fn senders_that_cannot_be_on_a_wire_are_refused() {
    for from in ["127.0.0.1:9", "192.0.2.1:9", "[::1]:9", "[::ffff:192.0.2.7]:9"] {
        let from: SocketAddr = from.parse().expect("an address");
        let frame = build([SERVER, CLIENT], 0, [from, ends(from.is_ipv6())[1]], b"ab");
        assert_eq!(Datagram::read(&frame), None, "{from}");
    }
    assert_eq!(Datagram::read(&build([SERVER, [0xff; 6]], 0, ends(false), b"ab")), None);
}

#[test]
fn a_reply_above_the_mtu_or_the_room_is_left_to_the_socket() {
    let mut frame = query(false, 1, b"ab");
    frame.resize(700, 0);
    let (datagram, before) = (Datagram::read(&frame).expect("it is sound"), frame.clone());
    assert_eq!(datagram.reply(&mut frame, &[0; 549], 576), None);
    assert_eq!(datagram.reply(&mut frame, &[0; 655], 1500), None);
    assert_eq!(frame, before);
    assert_eq!(datagram.reply(&mut frame, &[0; 548], 576), Some(18 + 576));
}
