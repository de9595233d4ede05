#!/bin/sh
# Tests h2load, which has no cancellation or deadlines, and prints a line for each check that passes. Argument: the port.
set -eu
port=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
printf '\0\0\0\0\005hello' >"$work/hello"

# load METHOD REQUESTS WORDS...: all must succeed.
load() {
  method=$1
  requests=$2
  shift 2
  h2load --requests "$requests" --data "$work/hello" --header 'content-type: application/grpc' --header 'te: trailers' "$@" \
    "http://127.0.0.1:$port/test.Test/$method" | grep -q "$requests succeeded, 0 failed, 0 errored, 0 timeout"
}

load Echo 20000 --clients 10 --max-concurrent-streams 100
echo unary
load Exchange 20000 --clients 10 --max-concurrent-streams 100
echo stream
load Large 4 --clients 2 --max-concurrent-streams 2
echo 'large answer'
