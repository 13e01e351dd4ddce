"""Attacks on a node by a host without credentials: PID CA USER PASSWORD SASL_SSL SASL_PLAINTEXT NODES HTTP (four addresses).

The attacks come from 127.0.0.2. Meanwhile a client at 127.0.0.1 sends requests over an open connection, and another one logs in and
asks for the node's health again and again. The test fails if one of them fails, or if the node's memory grows too much."""

import base64
import contextlib
import hashlib
import hmac
import resource
import socket
import ssl
import struct
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

PID, CA, USER, PASSWORD, TLS, BARE, NODES, HTTP = sys.argv[1:]
GOOD, ATTACKER = "127.0.0.1", "127.0.0.2"
GROWTH_MAX_MIB = 128
# Less than the ten seconds after which the node closes all connections without a login.
TIMEOUT = 8
CONTEXT = ssl.create_default_context(cafile=CA)
METADATA, HANDSHAKE, AUTHENTICATE = 3, 17, 36
IP_BIND_ADDRESS_NO_PORT = 24


def connect(address, source=ATTACKER):
    host, port = address.rsplit(":", 1)
    client = socket.socket()
    client.settimeout(TIMEOUT)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    client.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
    client.bind((source, 0))
    client.connect((host, int(port)))
    return client


def encrypted(source=ATTACKER):
    return CONTEXT.wrap_socket(connect(TLS, source), server_hostname=GOOD)


def frame(api, body):
    return struct.pack(">ihhih", 10 + len(body), api, 1, 0, -1) + body


def call(client, api, body):
    client.sendall(frame(api, body))
    with client.makefile("rb") as response:
        size = response.read(4)
        if not size:
            raise ConnectionError("the node has closed the connection")
        return response.read(int.from_bytes(size, "big"))[4:]


def choose(client, mechanism):
    assert call(client, HANDSHAKE, struct.pack(">h", len(mechanism)) + mechanism)[:2] == b"\0\0"
    return client


def sized(text):
    return struct.pack(">i", len(text.encode())) + text.encode()


def authenticate(client, message):
    """The reply of the node, or None if the login has failed."""
    response = call(client, AUTHENTICATE, sized(message))
    code, length = struct.unpack(">hh", response[:4])
    return None if code else response[8 + max(length, 0) : -8].decode()


def logged_in():
    client = choose(encrypted(GOOD), b"PLAIN")
    assert authenticate(client, f"\0{USER}\0{PASSWORD}") is not None
    return client


def visit():
    logged_in().close()
    with connect(HTTP, GOOD) as client:
        client.sendall(b"GET /health/ready HTTP/1.0\r\n\r\n")
        assert b" 200 " in client.recv(100)


def receive(client):
    """The next bytes; none if the node has closed the connection."""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        return client.recv(4096)
    return b""


def huge_frames():
    for size in [65537, 1 << 20, 100 << 20, 2**31 - 1, -1] * 10:
        with encrypted() as client:
            client.sendall(struct.pack(">i", size) + bytes(100))
            assert receive(client) == b"", size
    return "50 frames of more than 64 KiB are refused"


def renegotiation():
    command = ["openssl", "s_client", "-tls1_2", "-connect", TLS, "-CAfile", CA]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as client:
        client.stdin.write(b"R\n")
        client.stdin.flush()
        printed = client.stderr.read().decode()
    assert "no renegotiation" in printed, printed
    return "renegotiation is refused"


def replayed_login():
    first = f"n={USER},r=nonce"
    with choose(connect(BARE, GOOD), b"SCRAM-SHA-256") as client:
        reply = authenticate(client, "n,," + first)
        nonce, salt, iterations = (part[2:] for part in reply.split(","))
        salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), base64.b64decode(salt), int(iterations))
        key, last = hmac.digest(salted, b"Client Key", "sha256"), f"c=biws,r={nonce}"
        signature = hmac.digest(hashlib.sha256(key).digest(), f"{first},{reply},{last}".encode(), "sha256")
        last += ",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature))).decode()
        assert authenticate(client, last) is not None
    with choose(connect(BARE), b"SCRAM-SHA-256") as client:
        assert authenticate(client, "n,," + first) and authenticate(client, last) is None
    return "a recorded SCRAM login is refused"


def wrong_passwords():
    def guess(number):
        client = choose(connect(BARE), b"PLAIN")
        client.sendall(frame(AUTHENTICATE, sized(f"\0{USER}\0guess-{number}")))
        return client

    start = time.monotonic()
    with ThreadPoolExecutor(16) as pool:
        clients = list(pool.map(guess, range(2000)))
    seconds = time.monotonic() - start
    checked = sum(receive(client) != b"" for client in clients)
    assert 0 < checked <= 10 + seconds, checked
    return f"{len(clients) / seconds:,.0f} wrong passwords per second, of which {checked} of {len(clients):,} are checked"


def half_open_handshakes():
    hello = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        CONTEXT.wrap_bio(ssl.MemoryBIO(), hello, server_hostname=GOOD).do_handshake()
    hello, clients = hello.read(), [connect(TLS) for _ in range(400)]
    for client in clients:
        with contextlib.suppress(ConnectionError):
            client.sendall(hello)
    assert sum(receive(client) != b"" for client in clients) > 0
    return "400 handshakes at once that never finish"


def silent_connections():
    clients = []
    for address, count in [(HTTP, 1100), (NODES, 1100), (TLS, 5200)]:
        clients += [connect(address) for _ in range(count)]
        visit()
    for client in clients[1100:]:
        client.settimeout(30)
        assert receive(client) == b""
    return f"{len(clients):,} silent connections to three listeners"


def longest(action, pause, done):
    """Repeats an action until the attack is done. Returns the milliseconds that it took at most."""
    times = []
    while not times or not done.wait(pause):
        start = time.monotonic()
        action()
        times.append(time.monotonic() - start)
    return max(times) * 1000


def peak_mib():
    with open(f"/proc/{PID}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) >> 10


resource.setrlimit(resource.RLIMIT_NOFILE, (10_000, 10_000))
established, before = logged_in(), peak_mib()
print("| attack | slowest request | slowest login | peak memory |\n|---|---:|---:|---:|")
for attack in [huge_frames, renegotiation, replayed_login, wrong_passwords, half_open_handshakes, silent_connections]:
    done = threading.Event()
    with ThreadPoolExecutor() as good:
        request = good.submit(longest, lambda: call(established, METADATA, bytes(4)), 0.005, done)
        login = good.submit(longest, visit, 0.1, done)
        try:
            outcome = attack()
        finally:
            done.set()
    print(f"| {outcome} | {request.result():.0f} ms | {login.result():.0f} ms | {peak_mib()} MiB |", flush=True)
assert peak_mib() - before < GROWTH_MAX_MIB
