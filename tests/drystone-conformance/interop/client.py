"""grpc-core. See the script `run`."""

import pathlib
import queue
import sys

import grpc

address, *files = sys.argv[1:]
if files:
    authority, certificate, key = (pathlib.Path(name).read_bytes() for name in files)
    channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(authority, key, certificate))
else:
    channel = grpc.insecure_channel(address)


def stream(method):
    requests = queue.SimpleQueue()
    return requests, channel.stream_stream("/etcdserverpb." + method)(iter(requests.get, None))


watch, events = stream("Watch/Watch")
watch.put(b"\x0a\x03\x0a\x01k")
next(events)
renew, renewals = stream("Lease/LeaseKeepAlive")
for length, varint in [(5, b"\x05"), (20_000, b"\xa0\x9c\x01"), (1_000_000, b"\xc0\x84\x3d")]:
    value = b"p" * length
    channel.unary_unary("/etcdserverpb.KV/Put")(b"\x0a\x01k\x12" + varint + value, timeout=10)
    assert varint + value in channel.unary_unary("/etcdserverpb.KV/Range")(b"\x0a\x01k")
    assert next(events).endswith(varint + value)
    renew.put(b"\x08\x07")
    assert next(renewals).endswith(b"\x10\x07\x18\x64")
channel.close()
