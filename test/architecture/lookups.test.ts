/**
 * Every outbound connection must resolve its host name with the shared resolver. Node.js runs only two lookups at a time, so one
 * caller that bypasses it can keep all members from reconnecting.
 */
import type { ESTree } from "rolldown/utils";
import { expect, test } from "vitest";
import { readSources } from "./layout.js";
import { lineOf, nodesOf } from "./scanner.js";

const NETWORK_MODULE = /^node:(net|tls|https?|http2|dgram|dns(\/promises)?)$|\/node-http\.js$/;
const MAY_LOOK_UP = new Set(["connect", "createConnection", "request", "get", "Socket", "createSocket", "lookup"]);
/** The options that replace Node's lookup, or make it unnecessary. */
const SAFE_OPTION = /^(lookup(: rotatingLookup\(|$)|createConnection\b|socket\b)/;

const EXEMPT = [
  // The resolver itself.
  "raft/src/platform/tcp/names.ts",
  // These connect to IP addresses.
  "raft/src/platform/discovery/dns-query.ts",
  "quorate/src/testing/free-ports.ts",
  // These use Unix sockets and file descriptors.
  "raft/src/platform/control/",
  "raft/src/platform/disk/",
  "quorate/src/server/listen.ts",
  "quorate/src/cli/output/standard-output.ts",
  "quorate/src/testing/node-thread.ts",
].map((path) => `packages/${path}`);

/** The lines that may look up a name without the shared resolver. */
function bypasses(source: string): number[] {
  const visits = nodesOf(source);
  const names = new Set(["fetch", "WebSocket"]);
  for (const { node } of visits) {
    if (node.type !== "ImportDeclaration" || node.importKind === "type" || !NETWORK_MODULE.test(node.source.value)) continue;
    for (const each of node.specifiers)
      if (
        each.type !== "ImportSpecifier" ||
        ("name" in each.imported && each.importKind !== "type" && MAY_LOOK_UP.has(each.imported.name))
      )
        names.add(each.local.name);
  }
  const isSafe = (options: ESTree.Node): boolean =>
    options.type === "ObjectExpression" &&
    options.properties.some(({ start, end }) => SAFE_OPTION.test(source.slice(start, end)));
  const safeCallees = visits.flatMap(({ node }) =>
    node.type === "CallExpression" && node.arguments.some(isSafe) ? node.callee : [],
  );
  return visits
    .filter(
      ({ node, field }) =>
        node.type === "Identifier" && names.has(node.name) && !/^(imported|local|key|property|typeName)$/.test(field),
    )
    .filter(({ node }) => !safeCallees.some(({ start, end }) => start <= node.start && node.end <= end))
    .map(({ node }) => lineOf(source, node));
}

test.each([
  ['import { connect } from "node:net"; connect({ host, port });', 1],
  ['import { connect as open } from "node:tls"; open({ host, lookup: dns.lookup });', 1],
  ['import { request } from "../http/node-http.js"; const send = request;', 1],
  ['import https from "node:https"; https.get(url);', 1],
  ['import { lookup } from "node:dns/promises"; await lookup(host);', 1],
  ["await fetch(url);", 1],
  ['import { connect } from "node:net"; connect({ host, lookup: rotatingLookup(0, 1) });', 0],
  ['import { connect } from "node:http2"; connect(url, { createConnection: () => socket });', 0],
  ['import { createServer } from "node:net"; createServer(); client.fetch(url);', 0],
])("`%s` counts as %i violation(s)", (source, count) => {
  expect(bypasses(source)).toHaveLength(count);
});

test("every outbound connection passes `lookup: rotatingLookup(…)`, or uses a socket that is already open", () => {
  const sources = [...readSources()];
  expect(EXEMPT.filter((prefix) => !sources.some(([path]) => path.startsWith(prefix)))).toEqual([]);
  const candidates = sources.filter(
    ([path, text]) => !EXEMPT.some((prefix) => path.startsWith(prefix)) && /node[:-]|\bfetch\(|WebSocket/.test(text),
  );
  expect(candidates.flatMap(([path, text]) => bypasses(text).map((line) => `${path}:${line}`))).toEqual([]);
});
