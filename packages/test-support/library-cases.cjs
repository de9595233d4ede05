// Ordinary uses of real libraries on a shop's orders. A case is called with the state, one of its orders, and an input:
//   id       the order's ID, under which `state.byId` has a copy of the initial order
//   given    an order from the caller, which equals the first or differs in one nested value
//   text     a text from the caller
//   saves    whether to store what the case has made
//   swaps    whether to swap the operands of a comparison
//   now      the time, or undefined to read the clock
/* oxlint-disable typescript/no-unsafe-argument, typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return */
"use strict";
const { inspect, isDeepStrictEqual } = require("node:util");
const Ajv = require("ajv");
const Big = require("big.js");
const dateFns = require("date-fns");
const dayjs = require("dayjs");
const Decimal = require("decimal.js");
const deepmerge = require("deepmerge");
const { dequal } = require("dequal");
const toolkit = require("es-toolkit");
const fastCopy = require("fast-copy");
const fastDeepEqual = require("fast-deep-equal");
const fastDeepEqualEs6 = require("fast-deep-equal/es6");
const fastEquals = require("fast-equals");
const stableStringify = require("fast-json-stable-stringify");
const { enableMapSet, Immer } = require("immer");
const { klona } = require("klona");
const { klona: klonaFull } = require("klona/full");
const _ = require("lodash");
const { DateTime } = require("luxon");
const objectHash = require("object-hash");
const ohash = require("ohash");
const R = require("ramda");
const rfdc = require("rfdc");
const superjson = require("superjson");
const v = require("valibot");
const { z } = require("zod");

/** The library asks for `Symbol.toStringTag`. That may repeat a call only if the orders contain a Map or a Set. */
const READS_TAGS = { readsTags: true };
/** The runtime refuses a proxy, which repeats the call. */
const REFUSES_PROXIES = { refusesProxies: true };
/** The case changes the state even without `saves`, which a query must not do. */
const WRITES = { writes: true };

const cases = [];
const add = (name, run, traits) => cases.push({ name, run, ...traits });

function save(state, input, value) {
  if (input.saves) state.saved[input.text] = value;
  return value;
}

/** For a value that shares objects with the state. */
const saveCopy = (state, input, value) => save(state, input, input.saves ? toolkit.cloneDeep(value) : value);

/** A few orders around one, for algorithms that compare every pair. */
const neighbors = (state, order) => state.orders.slice(Math.max(0, order.id - 4), order.id + 4);

// ---- Equality ----

for (const [name, isEqual, traits] of [
  ["fast-deep-equal", fastDeepEqual],
  ["fast-deep-equal/es6", fastDeepEqualEs6],
  ["dequal", dequal],
  ["fast-equals", fastEquals.deepEqual],
  ["lodash", _.isEqual, READS_TAGS],
  ["node:util", isDeepStrictEqual, READS_TAGS],
  ["ramda", R.equals, READS_TAGS],
  ["es-toolkit", toolkit.isEqual, READS_TAGS],
  ["ohash", ohash.isEqual, READS_TAGS],
]) {
  const run = (state, order, input) => {
    // A library may inspect only one operand, so one call uses only one order of operands.
    const equal = input.swaps ? (one, other) => isEqual(other, one) : isEqual;
    const duplicate = state.orders.findIndex((each) => each.id === input.given.id && equal(each, input.given));
    if (duplicate === -1) save(state, input, input.given);
    return [
      duplicate,
      equal(order, input.given),
      equal(order, state.byId.get(input.id)),
      equal(order.placedAt, new Date(order.placedAt.getTime())),
      state.orders.filter((each) => equal(each.customer, input.given.customer)).length,
    ];
  };
  add(`${name} finds a duplicate`, run, traits);
}

// ---- Copies ----

function edit(copy, text) {
  copy.customer.name = text;
  copy.lines.push({ sku: text, price: "0.10", quantity: 1 });
  copy.lines[0].quantity += 1;
  copy.placedAt.setUTCFullYear(2031);
  copy.signature[0] += 1;
  copy.labels?.add(text);
  copy.parcels?.set(text, { grams: 1 });
}

const isPlain = (value) => Array.isArray(value) || Object.getPrototypeOf(value ?? 0) === Object.prototype;

for (const [name, copyOf, traits] of [
  ["rfdc", rfdc()],
  ["rfdc, created in the function,", (value) => rfdc()(value)],
  ["rfdc with proto and circles", rfdc({ proto: true, circles: true })],
  ["klona", klona, READS_TAGS],
  ["klona/full", klonaFull, READS_TAGS],
  ["fast-copy", fastCopy.copy, READS_TAGS],
  ["lodash", _.cloneDeep, READS_TAGS],
  ["es-toolkit", toolkit.cloneDeep],
  ["superjson", (value) => superjson.parse(superjson.stringify(value)), READS_TAGS],
  ["structuredClone", structuredClone, REFUSES_PROXIES],
]) {
  const run = (state, order, input) => {
    const copy = copyOf(order);
    edit(copy, input.text);
    return [save(state, input, copy), order, copyOf(state.byId.get(input.id))];
  };
  add(`${name} copies an order to edit`, run, traits);
}

add("deepmerge applies a patch", (state, order, input) => {
  const patch = { customer: { name: input.text }, lines: input.given.lines.slice(0, 1) };
  return saveCopy(state, input, deepmerge(order, patch, { isMergeableObject: isPlain }));
});
add("deepmerge applies defaults", (state, order, input) =>
  save(
    state,
    input,
    deepmerge.all([{ notes: { gift: "no" } }, _.pick(order, "notes", "placedAt"), { customer: order.customer }]),
  ),
);

// ---- Hashes and serialization ----

for (const [name, keyOf, traits] of [
  ["object-hash", objectHash, READS_TAGS],
  ["ohash", ohash.hash, READS_TAGS],
  ["fast-json-stable-stringify", stableStringify],
  ["superjson", superjson.stringify, READS_TAGS],
  ["JSON", JSON.stringify],
]) {
  const run = (state, order, input) =>
    save(
      state,
      input,
      [order, state.byId.get(input.id), input.given].map((each) => keyOf(each)),
    );
  add(`${name} makes an idempotency key`, run, traits);
}

add("node:util formats a customer", (_state, order) => inspect(order.customer, { depth: null }));

// ---- Validation ----

const isValidForAjv = new Ajv({ allErrors: true }).compile({
  type: "array",
  uniqueItems: true,
  items: {
    type: "object",
    required: ["id", "customer", "lines"],
    properties: {
      customer: {
        type: "object",
        properties: {
          address: {
            enum: [
              { city: "Oslo", zip: 0 },
              { city: "Lima", zip: 1 },
            ],
          },
        },
      },
      lines: { type: "array", minItems: 1, items: { type: "object", properties: { quantity: { type: "integer", maximum: 4 } } } },
    },
  },
});
add("ajv checks that orders are unique", (state, order, input) => [
  isValidForAjv([...neighbors(state, order), input.given]),
  isValidForAjv.errors?.map(({ instancePath, message }) => `${instancePath} ${message}`),
]);

const zodOrder = z.object({
  customer: z.strictObject({ name: z.string(), address: z.looseObject({ city: z.string() }) }),
  lines: z.array(z.object({ sku: z.string(), quantity: z.int().positive() })),
  notes: z.record(z.string(), z.string()),
  placedAt: z.date(),
  signature: z.instanceof(Uint8Array),
  labels: z.set(z.string()).optional(),
  parcels: z.map(z.string(), z.object({ grams: z.number() })).optional(),
});
add("zod parses orders", (state, order, input) => [
  save(state, input, zodOrder.parse(order)),
  z.map(z.number(), zodOrder).parse(state.byId).size,
  zodOrder.safeParse({ ...order, placedAt: order.customer, notes: order.lines }).error.issues.map(({ message }) => message),
]);

const valibotOrder = v.object({
  customer: v.strictObject({ name: v.string(), address: v.looseObject({ city: v.string() }) }),
  lines: v.array(v.object({ sku: v.string(), quantity: v.pipe(v.number(), v.integer()) })),
  notes: v.record(v.string(), v.string()),
  placedAt: v.date(),
  signature: v.instance(Uint8Array),
  labels: v.optional(v.set(v.string())),
  parcels: v.optional(v.map(v.string(), v.object({ grams: v.number() }))),
});
add("valibot parses orders", (state, order, input) => [
  save(state, input, v.parse(valibotOrder, order)),
  v.parse(v.map(v.number(), valibotOrder), state.byId).size,
  v.safeParse(valibotOrder, { ...order, placedAt: order.customer, lines: order.placedAt }).issues.map(({ message }) => message),
]);

// ---- Decimals and dates ----

for (const [name, Amount] of [
  ["big.js", Big],
  ["decimal.js", Decimal],
])
  add(`${name} sums prices`, (state, _order, input) => {
    const lines = state.orders.flatMap((each) => each.lines);
    const total = lines.reduce((sum, line) => sum.plus(new Amount(line.price).times(line.quantity)), new Amount(0));
    return save(state, input, total.div(3).toFixed(2));
  });

add("date-fns computes a due date", (state, order, input) => [
  save(state, input, dateFns.addBusinessDays(order.placedAt, 10)),
  dateFns.max(state.orders.map((each) => each.placedAt)),
  dateFns.differenceInDays(input.now ?? new Date(), order.placedAt),
  input.now === undefined ? dateFns.startOfToday() : dateFns.startOfDay(input.now),
  input.now === undefined ? dateFns.constructNow(order.placedAt) : new Date(input.now),
  dateFns.isDate(order.placedAt) && dateFns.format(order.placedAt, "yyyy-MM-dd"),
]);
add("dayjs computes a due date", (state, order, input) => [
  save(state, input, dayjs(order.placedAt).add(1, "month").toDate()),
  state.orders.filter((each) => dayjs(each.placedAt).isBefore(order.placedAt, "week")).length,
  dayjs(input.now).diff(order.placedAt, "hour"),
  dayjs(input.now).toDate(),
]);
add("luxon computes a due date", (state, order, input) => {
  const placedAt = DateTime.fromJSDate(order.placedAt, { zone: "utc" });
  const now = input.now === undefined ? DateTime.now() : DateTime.fromMillis(input.now);
  return [save(state, input, placedAt.plus(state.terms).toJSDate()), now.diff(placedAt, "hours").toObject(), now.toJSDate()];
});

// ---- Utilities ----

add("lodash groups and sorts", (state, order, input) => [
  save(state, input, _.countBy(state.orders, "customer.address.city")),
  _.mapValues(_.groupBy(state.orders, "customer.name"), (orders) => _.sumBy(orders, "lines[0].quantity")),
  _.map(_.orderBy(state.orders, ["placedAt", "id"], ["desc", "asc"]), "id"),
  _.filter(state.orders, { customer: { address: order.customer.address } }).length,
  _.without(state.orders, order).length,
  [
    _.isPlainObject(order),
    _.isDate(order.placedAt),
    _.isTypedArray(order.signature),
    _.isEmpty(order.notes),
    _.size(order.notes),
  ],
]);
add(
  "lodash removes duplicates",
  (state, order, input) => _.uniqWith([...neighbors(state, order), input.given], _.isEqual),
  READS_TAGS,
);
add(
  "lodash omits a nested field",
  (state, order, input) => saveCopy(state, input, _.omit(order, "customer.address.zip")),
  READS_TAGS,
);
add(
  "lodash edits an order in place",
  (_state, order, input) => {
    _.merge(order, { customer: { name: input.text }, lines: [{ quantity: 2 }] });
    _.set(order, ["notes", input.text], "set");
    _.unset(order, "notes.n1");
    return _.defaultsDeep(order, { notes: { gift: "no" } });
  },
  WRITES,
);
add(
  "lodash removes from a queue",
  (state, order) => {
    state.queue.push(..._.remove(state.queue, (job) => job.id < 9 && job.id % 3 === order.id % 3));
    return _.map(_.reverse(state.queue), "id");
  },
  WRITES,
);
add(
  "ramda sorts a queue",
  (state, order) => {
    const sorted = R.sortWith([R.ascend((job) => (job.id * 7 + order.id) % 11), R.descend(R.prop("id"))], state.queue);
    for (const [index, job] of sorted.entries()) state.queue[index] = job;
    return R.pluck("id", state.queue);
  },
  WRITES,
);
add(
  "ramda updates and groups",
  (state, order, input) => [
    saveCopy(
      state,
      input,
      R.mergeDeepRight(R.assocPath(["lines", 0, "sku"], input.text, order), { customer: { name: input.text } }),
    ),
    R.map(R.length, R.groupBy(R.path(["customer", "address", "city"]), state.orders)),
    R.uniq(R.pluck("customer", neighbors(state, order))),
    R.clone(order),
  ],
  READS_TAGS,
);
add("es-toolkit merges and groups", (state, order, input) => [
  save(state, input, toolkit.toMerged(order, { customer: { name: input.text } })),
  toolkit.countBy(state.orders, (each) => each.customer.address.city),
  toolkit.difference(neighbors(state, order), [order]).map((each) => each.id),
  toolkit.flattenObject(toolkit.pick(order, ["customer", "placedAt"])),
]);
add(
  "es-toolkit edits an order in place",
  (_state, order, input) => toolkit.merge(order, { customer: { name: input.text }, notes: { gift: "yes" } }),
  WRITES,
);

enableMapSet();
const revise = (immer, order, text) =>
  immer.produce(order, (draft) => {
    draft.customer.name = text;
    draft.lines[0].quantity += 1;
    draft.labels?.add(text);
    draft.parcels?.set(text, { grams: 1 });
  });
add("immer revises an order", (state, order, input) => {
  const revised = revise(new Immer({ autoFreeze: false }), order, input.text);
  if (input.saves) state.orders[order.id] = revised;
  return [revised, order, revised.notes === order.notes];
});

exports.cases = cases;
exports.reviseAndFreeze = (order, text) => revise(new Immer(), order, text);
