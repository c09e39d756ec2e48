"""The client of the story of XDP. It prints how many of its frames XDP must have taken.

Arguments: the interface, its network's number, the agent's Ethernet address, and the agent's process.
"""

import os
import random
import signal
import socket
import struct
import sys

interface, net, station, agent = sys.argv[1:]
V4, V6 = f"10.78.{net}.1", f"fd78:{net}::1"
CLIENT = f"10.78.{net}.2"
SOL_PACKET, PACKET_AUXDATA, SO_RCVBUFFORCE = 263, 8, 33
taken = 0


def query(name, kind, options=None, flags=0, klass=1):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    opt = b"" if options is None else struct.pack("!BHHIH", 0, 41, 1232, 0, len(options)) + options
    return struct.pack("!6H", 7, flags, 1, 0, 0, bool(opt)) + labels + struct.pack("!BHH", 0, kind, klass) + opt


PLAIN = query("www.plain.test", 1)


def connect(server, port=53, by_kernel=False):
    """An option in the IP header makes the program leave a datagram to the kernel."""
    one = socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM)
    if by_kernel and ":" in server:
        one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_DSTOPTS, bytes([0, 0, 1, 4, 0, 0, 0, 0]))
    elif by_kernel:
        one.setsockopt(socket.IPPROTO_IP, socket.IP_OPTIONS, bytes([1, 1, 1, 0]))
    one.settimeout(10)
    one.connect((server, port))
    return one


def ask(one, message):
    one.send(message)
    return one.recv(4096)


def both_ways_give_the_same_bytes():
    global taken
    cookie = struct.pack("!HH", 10, 8) + b"01234567"
    names = ["www.plain.test", "WwW.pLaIn.TeSt", "long.plain.test", "no.plain.test", "plain.test", "else.example"]
    queries = [
        query(name, kind, options)
        for name in names
        for kind in [1, 2, 6, 16, 28, 251, 252, 255]
        for options in [None, b"", cookie]
    ]
    queries += [query("plain.test", 6, flags=opcode << 11) for opcode in [2, 4, 5]]
    queries += [query("version.bind", 16, klass=3)]
    chance = random.Random(1)
    queries += [PLAIN[:12] + chance.randbytes(length) for length in range(40)]
    for server in [V4, V6]:
        xdp, kernel = connect(server), connect(server, by_kernel=True)
        for message in queries:
            # A cookie holds the second in which it was made.
            for _ in range(3):
                taken += 1
                replies = ask(xdp, message), ask(kernel, message)
                if replies[0] == replies[1]:
                    break
            assert replies[0] == replies[1], (server, message, replies)
        assert ask(kernel, PLAIN).endswith(bytes([192, 0, 2, 80]))


def the_rest_is_the_kernels():
    for server, port in [(V4, 54), (V6, 54), (f"10.78.{net}.3", 53), (f"fd78:{net}::3", 53)]:
        try:
            raise AssertionError((server, port, ask(connect(server, port), PLAIN)))
        except ConnectionRefusedError:
            pass
    padded = query("www.plain.test", 1, struct.pack("!HH", 12, 2000) + bytes(2000))
    for server in [V4, V6]:
        # In fragments, or in one long frame.
        assert bytes([192, 0, 2, 80]) in ask(connect(server), padded)
        with socket.create_connection((server, 53), 10) as stream:
            stream.sendall(struct.pack("!H", len(PLAIN)) + PLAIN)
            assert stream.recv(2)


def checksum(data):
    data += bytes(len(data) % 2)
    return struct.pack("!H", 0xFFFF - sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xFFFF)


wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
wire.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
wire.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
wire.settimeout(10)


def frame(source, port, tags=b"", to=station):
    addresses = socket.inet_aton(source) + socket.inet_aton(V4)
    udp = struct.pack("!3H", port, 53, 8 + len(PLAIN))
    udp += checksum(addresses + b"\0\x11" + udp[4:] + udp + PLAIN) + PLAIN
    ip = struct.pack("!2B3H2B", 0x45, 0, 20 + len(udp), 0, 0, 64, 17)
    ip += checksum(ip + addresses) + addresses
    return bytes.fromhex(to.replace(":", "") + "020000000002") + tags + b"\x08\x00" + ip + udp


def replies_until(last):
    """The port, the tags and the message of each reply to a crafted frame, up to that for the port `last`."""
    replies = []
    while not replies or replies[-1][0] != last:
        data, [(_, _, told)], _, _ = wire.recvmsg(2048, 64)
        if data[:6] != bytes.fromhex("020000000002"):
            continue
        # The kernel has moved the outer tag out of the frame.
        status, _, _, _, _, control, kind = struct.unpack("3I4H", told)
        tags = struct.pack("!HH", kind, control) if status & 16 else b""
        if data[12:14] == b"\x81\x00":
            tags, data = tags + data[12:16], data[:12] + data[16:]
        replies.append((int.from_bytes(data[36:38], "big"), tags, data[42:]))
    return replies


def crafted_frames():
    global taken
    answer = ask(connect(V4, by_kernel=True), PLAIN)
    tags = [b"", bytes.fromhex("81002007"), bytes.fromhex("88a8000581000007")]
    wire.send(frame(CLIENT, 1000, to="02:00:00:00:00:09"))
    wire.send(frame(CLIENT, 1001)[:-1] + b"\x03")
    wire.send(frame("127.0.0.1", 1002))
    for port, tag in enumerate(tags, 1003):
        wire.send(frame(CLIENT, port, tag))
    taken += 5
    replies = replies_until(1005)
    assert replies == [(port, tag, answer) for port, tag in enumerate(tags, 1003)], replies


def a_flood_is_limited_and_displaces_nobody():
    global taken
    flood = frame("198.51.100.1", 2000)
    os.kill(int(agent), signal.SIGSTOP)
    try:
        threads = [f"/proc/{agent}/task/{task}/stat" for task in os.listdir(f"/proc/{agent}/task")]
        while any(os.path.exists(stat) and open(stat).read().rsplit(") ")[-1][0] != "T" for stat in threads):
            os.sched_yield()
        # More than the ring holds. One share of them gets in.
        for _ in range(5000):
            wire.send(flood)
        wire.send(frame(CLIENT, 2001))
    finally:
        os.kill(int(agent), signal.SIGCONT)
    taken += 1024 + 1
    whole = [port for port, _, message in replies_until(2001) if not message[2] & 2]
    assert 1 < len(whole) < 100, len(whole)


# A queue keeps the order of its frames only if one processor delivers them.
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
both_ways_give_the_same_bytes()
the_rest_is_the_kernels()
wire.bind((interface, 3))
crafted_frames()
a_flood_is_limited_and_displaces_nobody()
print(taken)
