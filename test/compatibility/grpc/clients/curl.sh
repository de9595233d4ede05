#!/bin/sh
# Tests curl, and prints a line for each check that passes. Argument: the port.
set -eu
port=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# call METHOD FILE WORDS...: sends the file as the request's data, and writes the answer's.
call() {
  method=$1
  file=$2
  shift 2
  curl --silent --show-error --http2-prior-knowledge --header 'content-type: application/grpc' --header 'te: trailers' \
    --data-binary "@$file" "$@" "http://127.0.0.1:$port/test.Test/$method"
}

printf '\0\0\0\0\005hello' >"$work/hello"
call Echo "$work/hello" | cmp - "$work/hello"
echo unary

for _ in $(seq 1000); do cat "$work/hello"; done >"$work/many"
call Exchange "$work/many" | cmp - "$work/many"
echo stream

for _ in $(seq 20); do call Wait "$work/hello" --max-time 0.05 2>/dev/null && exit 1; done
call Echo "$work/hello" | cmp - "$work/hello"
echo cancellation

call Wait "$work/hello" --header 'grpc-timeout: 200m' --dump-header "$work/headers"
grep -q '^grpc-status: 4' "$work/headers"
echo deadline

[ "$(call Large "$work/hello" | wc -c)" -eq 100000005 ]
echo 'large answer'
