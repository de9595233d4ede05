// Compares a state machine with plain data, as a program or as a Jest test. run.mjs copies this file into a user's project.
/* oxlint-disable typescript/no-unsafe-argument, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return */
"use strict";
const assert = require("node:assert/strict");
const { mkdtempSync } = require("node:fs");
const { inspect } = require("node:util");
const { defineMachine, openRaftNode } = require("@quorate/raft");
const libraries = require("library-cases");

const NOW = Date.UTC(2030, 5, 15);
const TEXTS = ["Acme Constructors", "call the constructor", "constructor", "see __proto__"];

const orderOf = (id) => ({
  id,
  customer: { name: TEXTS[id], address: { city: "Oslo", zip: id } },
  lines: [0, 1].map((index) => ({ sku: `s${index}`, price: `${id}.1${index}`, quantity: 1 + index })),
  notes: { n0: "fragile" },
  placedAt: new Date(Date.UTC(2030, 0, 1 + id)),
  signature: Uint8Array.of(id, 1),
  labels: new Set(["l0"]),
  parcels: new Map([["p0", { grams: 1 }]]),
});

const shop = () => ({
  orders: [0, 1, 2].map(orderOf),
  byId: new Map([0, 1, 2].map((id) => [id, orderOf(id)])),
  queue: [0, 1, 2, 3, 4].map((id) => ({ id })),
  ledger: new Map([[0, { cents: 1 }]]),
  terms: { days: 30 },
  saved: {},
});

function merge(target, patch) {
  for (const [key, value] of Object.entries(patch))
    target[key] = target[key]?.constructor === Object && value?.constructor === Object ? merge(target[key], value) : value;
  return target;
}

const cases = [
  ...libraries.cases,
  {
    name: "the program's own merge",
    writes: true,
    run: (_state, order, { text }) => merge(order, { customer: { address: { city: text } } }),
  },
];

/** Shows the order of keys, but not the realm. */
const shown = (value) => inspect(value, { depth: null });

const call = (state, index, input) => cases[index].run(state, state.orders[1], input);
// Under Jest, structuredClone returns data from another realm.
const reset = (state) => void Object.assign(state, structuredClone(shop()));
const machine = defineMachine({ version: 1, initial: structuredClone(shop()), commands: { call, reset } });

async function compareCase(client, index, text) {
  const input = (saves = true) => ({ id: 1, given: orderOf(1), text, saves, swaps: TEXTS.indexOf(text) % 2 === 0, now: NOW });
  const model = shop();
  const expected = call(model, index, input());
  const expectedRead = cases[index].writes ? "refused" : call(shop(), index, input(false));
  const refused = (error) => (/is read-only/.test(error.message) ? "refused" : error);
  const actual = [
    await client.read((state) => call(state, index, input(false))).catch(refused),
    await client.call(index, structuredClone(input())),
    await client.read((state) => state),
  ];
  assert.equal(shown([cases[index].name, text, ...actual]), shown([cases[index].name, text, expectedRead, expected, model]));
  await client.reset();
}

async function compare() {
  const cluster = [{ name: "a", address: `127.0.0.1:${process.env.PORT}` }];
  const node = await openRaftNode({ id: "a", cluster, directory: mkdtempSync("data-"), stateMachine: machine });
  try {
    const client = machine.client(node, { timeoutMs: 60_000 });
    for (const index of cases.keys()) for (const text of TEXTS) await compareCase(client, index, text);
  } finally {
    await node.close();
  }
  process.stdout.write(`${cases.length} cases agree\n`);
}

if (globalThis.test === undefined) void compare();
else globalThis.test("a state machine gives the results of plain data", compare, 300_000);
