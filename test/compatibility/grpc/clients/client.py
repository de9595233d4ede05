"""Tests Python's grpcio, and prints a line for each check that passes. Argument: the port."""

import sys
from threading import Event

import grpc

channel = grpc.insecure_channel(f"127.0.0.1:{sys.argv[1]}", options=[("grpc.max_receive_message_length", -1)])
echo = channel.unary_unary("/test.Test/Echo")
exchange = channel.stream_stream("/test.Test/Exchange")
wait = channel.unary_unary("/test.Test/Wait")
large = channel.unary_unary("/test.Test/Large")

calls = [echo.future(bytes([place % 256]) * place) for place in range(500)]
assert [call.result() for call in calls] == [bytes([place % 256]) * place for place in range(500)]
print("unary", flush=True)

messages = [bytes([place % 256]) * (place * 97) for place in range(1000)]
assert list(exchange(iter(messages))) == messages
print("stream", flush=True)

cancelled = [wait.future(b"") for _ in range(2000)]
for call in cancelled:
    call.cancel()
never_ending = Event()
streams = [exchange(iter(never_ending.wait, True)) for _ in range(10)]
for stream in streams:
    stream.cancel()
never_ending.set()
assert echo(b"after") == b"after"
print("cancellation", flush=True)

try:
    wait(b"", timeout=0.2)
    raise AssertionError("a call without an answer ends well")
except grpc.RpcError as error:
    assert error.code() == grpc.StatusCode.DEADLINE_EXCEEDED, error
assert echo(b"after") == b"after"
print("deadline", flush=True)

assert len(large(b"")) == 100_000_000
print("large answer", flush=True)
