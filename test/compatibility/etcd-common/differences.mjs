// The cases of etcd's tests/common that Quorate is expected to fail. docs/reference/etcd-compatibility.md explains them.

/** @type {readonly { readonly cases: RegExp, readonly reason: string }[]} */
export const DIFFERENCES = [
  {
    // A failed case often makes the test program panic, which counts as a failure of the whole test.
    cases: /^TestAuthority(\/|$)/,
    reason: "searches the server's output for the debug lines of Go's HTTP/2 library (GODEBUG=http2debug=2)",
  },
];
