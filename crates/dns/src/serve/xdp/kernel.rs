//! All that the XDP path asks of the kernel by raw pointers: `bpf(2)`, facts of an interface, and
//! the memory that both share.
//!
//! # Safety argument
//!
//! - A system call gets pointers only to values that outlive it, together with their sizes.
//! - A [`Mapping`] is unmapped only when it is dropped. Each access checks bounds and alignment,
//!   and no reference outlives the mapping.
//! - Words that the kernel uses at the same time are only accessed as atomics: the indices and
//!   entries of rings, and the table of shares.
//! - A frame has one owner. It is the kernel's from its entry in the fill or transmit ring until it
//!   appears in the receive or completion ring. [`Queue`] makes references only to the frames of
//!   its batch, which it took from the receive ring. It gives them back only through `&mut self`,
//!   so no reference is alive then. The indices are stored with release and loaded with acquire.
//! - The kernel is trusted to hand out a frame once. The bytes of a frame are not trusted: only
//!   safe code reads them.
#![expect(unsafe_code, reason = "no dependency loads BPF programs or maps the rings of AF_XDP")]

use std::io;
use std::mem;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};
use std::ptr;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU32, AtomicU64};

/// The frames of a queue, and the entries of each of its rings. So no ring of ours overflows.
pub(super) const FRAMES: u32 = 4096;
/// The bytes of a frame. The kernel keeps the first 256 for itself.
const FRAME: usize = 2048;

/// Commands and constants of `linux/bpf.h`.
const MAP_CREATE: u32 = 0;
const MAP_UPDATE_ELEM: u32 = 2;
const PROG_LOAD: u32 = 5;
const LINK_CREATE: u32 = 28;
const MAP_TYPE_ARRAY: u32 = 2;
const MAP_TYPE_XSKMAP: u32 = 17;
const F_MMAPABLE: u32 = 1 << 10;
const PROG_TYPE_XDP: u32 = 6;
const ATTACH_TYPE_XDP: u32 = 37;
/// Commands and a flag of `linux/ethtool.h`.
const ETHTOOL_GFLAGS: u32 = 0x25;
const ETHTOOL_GCHANNELS: u32 = 0x3c;
const ETH_FLAG_RXVLAN: u32 = 1 << 8;

fn checked(result: impl Into<i64>) -> io::Result<i64> {
    let result = result.into();
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Two 32-bit fields that follow each other in `union bpf_attr`.
fn pair(first: u32, second: u32) -> u64 {
    let (first, second) = (u64::from(first), u64::from(second));
    if cfg!(target_endian = "little") { second << 32 | first } else { first << 32 | second }
}

fn address_of<T: ?Sized>(value: &T) -> u64 {
    ptr::from_ref(value).cast::<u8>().expose_provenance() as u64
}

fn number_of(descriptor: BorrowedFd<'_>) -> u32 {
    descriptor.as_raw_fd().cast_unsigned()
}

/// # Safety
///
/// Each address among the attributes is valid for what the command does with it.
unsafe fn bpf(command: u32, attributes: &[u64]) -> io::Result<i64> {
    // SAFETY: the kernel reads only so many bytes, and the commands used here write none of them.
    checked(unsafe {
        libc::syscall(libc::SYS_bpf, command, attributes.as_ptr(), size_of_val(attributes))
    })
}

/// # Safety
///
/// As for [`bpf`], and the command returns a new descriptor.
unsafe fn bpf_object(command: u32, attributes: &[u64]) -> io::Result<OwnedFd> {
    // SAFETY: the caller's promise. Nobody else owns a new descriptor.
    unsafe { Ok(OwnedFd::from_raw_fd(bpf(command, attributes)? as i32)) }
}

/// Makes the map from the number of a queue to its socket.
pub(super) fn socket_map(queues: &[Queue]) -> io::Result<OwnedFd> {
    let attributes = [pair(MAP_TYPE_XSKMAP, 4), pair(4, queues.len() as u32)];
    // SAFETY: there is no address among the attributes.
    let map = unsafe { bpf_object(MAP_CREATE, &attributes) }?;
    for (key, queue) in (0_u32..).zip(queues) {
        let value = number_of(queue.as_fd());
        let attributes = [pair(number_of(map.as_fd()), 0), address_of(&key), address_of(&value)];
        // SAFETY: key and value are alive, and have the 4 bytes that the map was made with.
        unsafe { bpf(MAP_UPDATE_ELEM, &attributes) }?;
    }
    Ok(map)
}

/// Makes an array of zeros that a program and this process share. `bytes` is a multiple of 8.
pub(super) fn shared_array(entries: u32, bytes: u32) -> io::Result<(OwnedFd, Mapping)> {
    let attributes = [pair(MAP_TYPE_ARRAY, 4), pair(bytes, entries), pair(F_MMAPABLE, 0)];
    // SAFETY: there is no address among the attributes.
    let map = unsafe { bpf_object(MAP_CREATE, &attributes) }?;
    let mapping = Mapping::new(Some((map.as_fd(), 0)), entries as usize * bytes as usize)?;
    Ok((map, mapping))
}

/// Has the kernel verify and load a program.
pub(super) fn load(instructions: &[[u8; 8]]) -> io::Result<OwnedFd> {
    let kind = pair(PROG_TYPE_XDP, instructions.len() as u32);
    // The program calls no helper that asks for a licence.
    let (code, licence) = (address_of(instructions), address_of(c""));
    let name = u64::from_ne_bytes(*b"holdfast");
    // SAFETY: the instructions have the stated number, and the licence ends with a zero.
    unsafe { bpf_object(PROG_LOAD, &[kind, code, licence, 0, 0, 0, name, 0]) }
}

/// Where the program runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// In the kernel's general code, behind any driver.
    Generic = 2,
    /// In the driver.
    Native = 4,
}

/// Attaches a program until the returned link is closed. It never replaces another program.
pub(super) fn attach(program: BorrowedFd<'_>, interface: u32, mode: Mode) -> io::Result<OwnedFd> {
    let attributes = [pair(number_of(program), interface), pair(ATTACH_TYPE_XDP, mode as u32)];
    // SAFETY: there is no address among the attributes.
    unsafe { bpf_object(LINK_CREATE, &attributes) }
}

/// The facts of an interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Interface {
    pub(super) index: u32,
    /// Its Ethernet address; `None` for another kind of link.
    pub(super) address: Option<[u8; 6]>,
    pub(super) mtu: u32,
    /// The number of its receive queues.
    pub(super) queues: u32,
    /// Whether it removes VLAN tags before a program sees the frame.
    pub(super) strips_tags: bool,
}

impl Interface {
    /// Asks for the facts, in the network namespace of any `socket`.
    pub(super) fn named(socket: BorrowedFd<'_>, name: &str) -> io::Result<Self> {
        if name.len() >= libc::IFNAMSIZ || name.contains('\0') {
            return Err(io::Error::from_raw_os_error(libc::ENODEV));
        }
        // `data` has room for the largest answer of ethtool that is asked for here.
        let ask = |command: libc::c_ulong, data: &mut [u32; 9]| {
            // SAFETY: the structure consists of integers and a pointer, for which zero is a value.
            let mut request: libc::ifreq = unsafe { mem::zeroed() };
            for (place, byte) in request.ifr_name.iter_mut().zip(name.bytes()) {
                *place = byte as libc::c_char;
            }
            request.ifr_ifru.ifru_data = data.as_mut_ptr().cast();
            // SAFETY: the commands below write only into the request and into `data`.
            checked(unsafe { libc::ioctl(socket.as_raw_fd(), command as _, &raw mut request) })?;
            Ok::<_, io::Error>(request.ifr_ifru)
        };
        let ethtool = |command: u32| {
            let mut data = [command, 0, 0, 0, 0, 0, 0, 0, 0];
            ask(libc::SIOCETHTOOL, &mut data).map_or([0; 9], |_| data)
        };
        let index = ask(libc::SIOCGIFINDEX, &mut [0; 9])?;
        let mtu = ask(libc::SIOCGIFMTU, &mut [0; 9])?;
        let link = ask(libc::SIOCGIFHWADDR, &mut [0; 9])?;
        // SAFETY: each command has written this member, which consists of integers.
        let (index, mtu, link) = unsafe { (index.ifru_ifindex, mtu.ifru_mtu, link.ifru_hwaddr) };
        let address = std::array::from_fn(|place| link.sa_data[place].to_ne_bytes()[0]);
        let [.., receiving, _, _, combined] = ethtool(ETHTOOL_GCHANNELS);
        Ok(Self {
            index: index.cast_unsigned(),
            address: (link.sa_family == libc::ARPHRD_ETHER).then_some(address),
            mtu: mtu.cast_unsigned(),
            queues: receiving.saturating_add(combined).max(1),
            strips_tags: ethtool(ETHTOOL_GFLAGS)[1] & ETH_FLAG_RXVLAN != 0,
        })
    }
}

/// Memory that the kernel uses too.
#[derive(Debug)]
pub(super) struct Mapping {
    start: *mut u8,
    length: usize,
}

// SAFETY: a mapping belongs to no thread.
unsafe impl Send for Mapping {}
// SAFETY: its methods give out only atomics. `Queue` alone reaches other bytes, of its own mapping.
unsafe impl Sync for Mapping {}

impl Mapping {
    /// Maps an object of the kernel from an offset, or new memory.
    fn new(object: Option<(BorrowedFd<'_>, u64)>, length: usize) -> io::Result<Self> {
        let (flags, descriptor, offset) = match object {
            Some((object, offset)) => (libc::MAP_SHARED, object.as_raw_fd(), offset),
            None => (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, -1, 0),
        };
        let offset = libc::off_t::try_from(offset).map_err(io::Error::other)?;
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the kernel chooses the place, so nothing that exists is replaced.
        let start =
            unsafe { libc::mmap(ptr::null_mut(), length, access, flags, descriptor, offset) };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { start: start.cast(), length })
    }

    /// The address of `bytes` bytes at an offset. Panics unless they are inside and aligned.
    fn at(&self, offset: usize, bytes: usize, alignment: usize) -> *mut u8 {
        assert!(bytes <= self.length && offset <= self.length - bytes);
        assert!(offset.is_multiple_of(alignment));
        self.start.wrapping_add(offset)
    }

    pub(super) fn word(&self, offset: usize) -> &AtomicU32 {
        // SAFETY: it is inside and aligned, as the mapping begins with a page, and lives as long.
        unsafe { AtomicU32::from_ptr(self.at(offset, 4, 4).cast()) }
    }

    pub(super) fn long_word(&self, offset: usize) -> &AtomicU64 {
        // SAFETY: as above.
        unsafe { AtomicU64::from_ptr(self.at(offset, 8, 8).cast()) }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: this is what was mapped, and each reference into it has borrowed `self`.
        unsafe { libc::munmap(self.start.cast(), self.length) };
    }
}

/// One side of a ring. An entry begins with the offset of a frame; a long one has its length too.
#[derive(Debug)]
struct Ring {
    memory: Mapping,
    producer: usize,
    consumer: usize,
    entries: usize,
    entry_bytes: usize,
    /// The index of the next entry that this side reads or writes.
    next: u32,
}

impl Ring {
    fn map(
        socket: BorrowedFd<'_>,
        page: u64,
        offsets: libc::xdp_ring_offset,
        entry_bytes: usize,
    ) -> io::Result<Self> {
        let [producer, consumer, entries] =
            [offsets.producer, offsets.consumer, offsets.desc].map(|offset| offset as usize);
        let memory = Mapping::new(Some((socket, page)), entries + FRAMES as usize * entry_bytes)?;
        Ok(Self { memory, producer, consumer, entries, entry_bytes, next: 0 })
    }

    /// Steps over the next entry, and returns its offset.
    fn step(&mut self) -> usize {
        let entry = self.entries + (self.next % FRAMES) as usize * self.entry_bytes;
        self.next = self.next.wrapping_add(1);
        entry
    }

    /// The number of entries that the kernel has written and this side has not read.
    fn readable(&self) -> u32 {
        self.memory.word(self.producer).load(Acquire).wrapping_sub(self.next)
    }

    /// The number of entries that this side has written and the kernel has not read.
    fn unread(&self) -> u32 {
        self.next.wrapping_sub(self.memory.word(self.consumer).load(Acquire))
    }

    /// Writes the offset of a frame, and returns the offset of its entry.
    fn push(&mut self, frame: u64) -> usize {
        let entry = self.step();
        self.memory.long_word(entry).store(frame, Relaxed);
        entry
    }

    fn publish_written(&self) {
        self.memory.word(self.producer).store(self.next, Release);
    }

    fn publish_read(&self) {
        self.memory.word(self.consumer).store(self.next, Release);
    }
}

/// A frame of the batch.
#[derive(Debug, Clone, Copy)]
struct Held {
    offset: usize,
    length: usize,
    /// The length of the reply in its place; 0 without one.
    reply: usize,
}

/// The socket of one receive queue, with its frames and rings.
///
/// ```text
/// fill ─▶ kernel ─▶ receive ─▶ batch ─┬─▶ transmit ─▶ kernel ─▶ completion ─┐
///   ▲                                 └─ no reply ──────────────────────────┤
///   └───────────────────────────────────────────────────────────────────────┘
/// ```
#[derive(Debug)]
pub(super) struct Queue {
    socket: OwnedFd,
    frames: Mapping,
    fill: Ring,
    receive: Ring,
    transmit: Ring,
    completion: Ring,
    batch: Vec<Held>,
}

impl AsFd for Queue {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl Queue {
    /// Opens a socket that is not bound yet. This needs privileges, and binding does not.
    pub(super) fn open() -> io::Result<Self> {
        let kind = libc::SOCK_RAW | libc::SOCK_CLOEXEC;
        // SAFETY: the call takes no pointer, and nobody else owns a new descriptor.
        let socket =
            unsafe { OwnedFd::from_raw_fd(checked(libc::socket(libc::AF_XDP, kind, 0))? as i32) };
        let (at, frames) = (socket.as_fd(), Mapping::new(None, FRAMES as usize * FRAME)?);
        let start = frames.start.expose_provenance() as u64;
        // The kernel pins these pages, so it never writes to what is mapped there later.
        let registration = [start, frames.length as u64, pair(FRAME as u32, 0)];
        set_option(at, libc::XDP_UMEM_REG, &registration)?;
        let (fill, completion) = (libc::XDP_UMEM_FILL_RING, libc::XDP_UMEM_COMPLETION_RING);
        for ring in [fill, completion, libc::XDP_RX_RING, libc::XDP_TX_RING] {
            set_option(at, ring, &FRAMES)?;
        }
        let told: [u64; 16] = option(at, libc::XDP_MMAP_OFFSETS)?;
        let ring = |place: usize, page: u64, entry_bytes: usize| {
            let [producer, consumer, desc, flags] = std::array::from_fn(|n| told[4 * place + n]);
            let offsets = libc::xdp_ring_offset { producer, consumer, desc, flags };
            Ring::map(at, page, offsets, entry_bytes)
        };
        let receive = ring(0, libc::XDP_PGOFF_RX_RING as u64, 16)?;
        let transmit = ring(1, libc::XDP_PGOFF_TX_RING as u64, 16)?;
        let mut fill = ring(2, libc::XDP_UMEM_PGOFF_FILL_RING, 8)?;
        let completion = ring(3, libc::XDP_UMEM_PGOFF_COMPLETION_RING, 8)?;
        for frame in 0..u64::from(FRAMES) {
            fill.push(frame * FRAME as u64);
        }
        fill.publish_written();
        Ok(Self { socket, frames, fill, receive, transmit, completion, batch: Vec::new() })
    }

    /// Binds it to a queue of an interface. The kernel copies frames, which works with any driver.
    pub(super) fn bind(&self, interface: u32, queue: u32) -> io::Result<()> {
        let address = libc::sockaddr_xdp {
            sxdp_family: libc::AF_XDP as u16,
            sxdp_flags: libc::XDP_COPY,
            sxdp_ifindex: interface,
            sxdp_queue_id: queue,
            sxdp_shared_umem_fd: 0,
        };
        let (socket, length) = (self.socket.as_raw_fd(), size_of_val(&address) as libc::socklen_t);
        // SAFETY: the kernel reads the bytes of an address that is alive.
        checked(unsafe { libc::bind(socket, (&raw const address).cast(), length) }).map(drop)
    }

    /// The number of frames that wait behind the batch.
    pub(super) fn waiting(&self) -> u32 {
        self.receive.readable()
    }

    /// Takes waiting frames until the batch has `most`, and returns its size.
    pub(super) fn take(&mut self, most: usize) -> usize {
        let count = most.saturating_sub(self.batch.len()).min(self.waiting() as usize);
        for _ in 0..count {
            let entry = self.receive.step();
            let offset = self.receive.memory.long_word(entry).load(Relaxed) as usize;
            let length = self.receive.memory.word(entry + 8).load(Relaxed) as usize;
            self.batch.push(Held { offset, length: length.min(room(offset)), reply: 0 });
        }
        self.receive.publish_read();
        self.batch.len()
    }

    /// The bytes of a frame of the batch.
    pub(super) fn frame(&self, place: usize) -> &[u8] {
        let Held { offset, length, .. } = self.batch[place];
        // SAFETY: the bytes are inside one frame of the batch, so the kernel leaves them alone.
        unsafe { std::slice::from_raw_parts(self.frames.at(offset, length, 1), length) }
    }

    /// Lets `write` turn a frame of the batch into its reply. It gets the frame with the room
    /// behind it, and returns the length of the reply. False if it made none.
    pub(super) fn reply(
        &mut self,
        place: usize,
        write: impl FnOnce(&mut [u8]) -> Option<usize>,
    ) -> bool {
        let held = &mut self.batch[place];
        let room = room(held.offset);
        // SAFETY: as in `frame`, and `&mut self` excludes every other reference.
        let bytes =
            unsafe { std::slice::from_raw_parts_mut(self.frames.at(held.offset, room, 1), room) };
        held.reply = write(bytes).filter(|length| *length <= room).unwrap_or(0);
        held.reply > 0
    }

    /// Ends the batch: sends its replies, and gives all free frames back. It never waits.
    ///
    /// Returns how many replies the interface dropped. Those that it does not take yet stay
    /// [`unsent`](Self::unsent).
    pub(super) fn flush(&mut self) -> u64 {
        for Held { offset, reply, .. } in self.batch.drain(..) {
            if reply == 0 {
                self.fill.push(offset as u64);
            } else {
                let entry = self.transmit.push(offset as u64);
                self.transmit.memory.word(entry + 8).store(reply as u32, Relaxed);
            }
        }
        self.transmit.publish_written();
        let (mut unsent, mut dropped) = (self.unsent(), 0);
        // One call sends some dozens. Each turn but the last lessens what is unsent.
        while unsent > 0 {
            // SAFETY: no byte is read, as the length is 0.
            let sent =
                unsafe { libc::send(self.socket.as_raw_fd(), ptr::null(), 0, libc::MSG_DONTWAIT) };
            let error = checked(sent as i64).err().and_then(|error| error.raw_os_error());
            dropped += u64::from(error == Some(libc::EBUSY));
            let before = mem::replace(&mut unsent, self.unsent());
            if unsent >= before {
                break;
            }
        }
        for _ in 0..self.completion.readable() {
            let entry = self.completion.step();
            self.fill.push(self.completion.memory.long_word(entry).load(Relaxed));
        }
        self.completion.publish_read();
        self.fill.publish_written();
        dropped
    }

    /// The number of replies that wait for the interface.
    pub(super) fn unsent(&self) -> u32 {
        self.transmit.unread()
    }

    /// Whether the kernel has all frames for receiving, or has filled them.
    pub(super) fn is_settled(&self) -> bool {
        self.completion.next == self.transmit.next
    }
}

/// How many frames the kernel has dropped so far, because the socket of a queue had no room.
pub(super) fn overflows(socket: BorrowedFd<'_>) -> io::Result<u64> {
    let [no_frame, _, _, ring_full] = option(socket, libc::XDP_STATISTICS)?;
    Ok(no_frame.wrapping_add(ring_full))
}

/// The bytes from an offset to the end of its frame.
fn room(offset: usize) -> usize {
    FRAME - offset % FRAME
}

fn set_option<T>(socket: BorrowedFd<'_>, name: libc::c_int, value: &T) -> io::Result<()> {
    let (value, length) = (ptr::from_ref(value).cast(), size_of::<T>() as libc::socklen_t);
    // SAFETY: the kernel reads the bytes of a value that is alive.
    checked(unsafe { libc::setsockopt(socket.as_raw_fd(), libc::SOL_XDP, name, value, length) })
        .map(drop)
}

/// Reads an option that consists of 64-bit numbers. For statistics the kernel wants room for six.
fn option<const N: usize>(socket: BorrowedFd<'_>, name: libc::c_int) -> io::Result<[u64; N]> {
    let mut value = [0_u64; 16];
    let mut length = size_of_val(&value) as libc::socklen_t;
    let (socket, place) = (socket.as_raw_fd(), value.as_mut_ptr().cast());
    // SAFETY: the kernel writes at most `length` bytes into integers that are alive.
    checked(unsafe { libc::getsockopt(socket, libc::SOL_XDP, name, place, &raw mut length) })?;
    if (length as usize) < size_of::<[u64; N]>() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(std::array::from_fn(|place| value[place]))
}
