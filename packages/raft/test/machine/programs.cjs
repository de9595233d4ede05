// A seeded program that reads and changes any tree of plain data, and reports what it sees. This file is not in strict mode, like
// much of npm. The differential test also compiles it in strict mode.
// biome-ignore-all lint/suspicious/noAssignInExpressions: an operation returns the value of its assignment, as users' code does
const { createHash } = require("node:crypto");
const { inspect, isDeepStrictEqual } = require("node:util");
const { deserialize, serialize } = require("node:v8");
const _ = require("lodash");

const KEYS = ["a", "b", "c", "7", "2", "$", "k3", "k200"];
const LEAVES = [0, -0, 1.5, Number.NaN, "x", "\ud800", null, undefined, true, 2n ** 70n];

const isLeaf = (value) => typeof value !== "object" || value === null || value instanceof Date || value instanceof Uint8Array;
const isCollection = (value) => value instanceof Map || value instanceof Set;

/** Describes a value, including the order of its keys. It uses only ordinary reads, so it also shows what a function sees. */
function text(value) {
  if (value instanceof Uint8Array) return `bytes(${value.join()})`;
  if (value instanceof Date) return `date(${value.getTime()})`;
  if (isLeaf(value)) return Object.is(value, -0) ? "-0" : `${typeof value} ${value}`;
  if (isCollection(value)) return `${value instanceof Map ? "Map" : "Set"}(${Array.from(value, text)})`;
  if (Array.isArray(value)) return `[${Array.from(value, (each, index) => (index in value ? text(each) : "hole"))}]`;
  return `{${Object.keys(value).map((key) => `${key}: ${text(value[key])}`)}}`;
}

function digest(value) {
  const full = text(value);
  return full.length < 300 ? full : createHash("sha256").update(full).digest("hex");
}

/** Whether a value is small, and does not contain `target`. Storing it in `target` then creates no cycle. */
function fits(value, target, budget = { left: 20 }) {
  if (isLeaf(value)) return true;
  if (value === target || (value.size ?? value.length ?? 0) > budget.left) return false;
  const members = isCollection(value) ? [...value.values()] : Object.values(value);
  budget.left -= members.length;
  return budget.left >= 0 && members.every((member) => fits(member, target, budget));
}

/** The comparison of fast-deep-equal, dequal and many hand-written functions starts like this. */
const haveOneClass = (one, other) => one.constructor === other.constructor;
const rank = (value) => (isLeaf(value) ? String(value).length : Number(value.n ?? 0) || 0);

/** A partly consumed iterator goes on where it stopped. */
function resumed(iterator) {
  for (const _first of iterator) break;
  return iterator.next();
}

function arrayOperations({ target, value, index, other }) {
  const keeps = (each, position) => (rank(each) + position) % 5 !== index % 5;
  return {
    push: () => target.push(value),
    pop: () => target.pop(),
    shift: () => target.shift(),
    rotate: () => target.length > 0 && target.push(target.shift()),
    unshift: () => target.unshift(value, 1),
    splice: () => target.splice(index, 1, value, 2),
    cut: () => target.splice(index, 3),
    truncate: () => target.splice(-2),
    shorten: () => Reflect.set(target, "length", Math.max(0, target.length - 2)),
    overwrite: () => Reflect.set(target, index, value),
    swap: () => index < target.length && ([target[0], target[index]] = [target[index], target[0]]),
    duplicate: () => index < target.length && fits(target[index]) && target.push(target[index]),
    reverse: () => target.reverse().length,
    sort: () => target.sort((one, two) => rank(one) - rank(two)).length,
    fill: () => target.fill(3, index, index + 70).length,
    genericShift: () => Array.prototype.shift.call(target),
    remove: () => _.remove(target, (each, position) => !keeps(each, position)).length,
    pull: () => _.pull(target, 1, "x").length,
    search: () => [
      target.find((each) => rank(each) > 2),
      target.findIndex((each) => Object.is(each, other)),
      target.includes(value),
    ],
    test: () => [target.some((each) => rank(each) > 5), target.every(isLeaf), target.indexOf(target.at(-1))],
    derive: () => [target.slice(-2), target.concat([1]).length, target.flat().length, target.map(rank), target.filter(keeps)],
    reduce: () => target.reduce((sum, each) => sum + rank(each), 0),
    touchAll: () =>
      target.forEach((each) => {
        if (_.isPlainObject(each) && each.n === index) Object.assign(each, { n: 9 });
      }),
    resume: () => [resumed(target.values()), resumed(target.entries())],
    sortBy: () => _.sortBy(target, rank).slice(0, 3),
  };
}

function mapOperations({ target, value, key }) {
  return {
    set: () => target.set(key, value).size,
    keep: () => target.has(key) && target.set(key, target.get(key)).size,
    moveToEnd: () => target.has(key) && ((kept) => target.delete(key) && target.set(key, kept).size)(target.get(key)),
    delete: () => target.delete(key),
    clear: () => target.size < 9 && target.clear(),
    scan: () => Array.from(target.values(), (each) => (each === target.get(key) ? "same" : rank(each))),
    changeWhileScanning() {
      const seen = [];
      for (const each of target.values())
        if (seen.push(rank(each)) === 2) seen.push(target.delete(key), target.set("new", 1).size);
      return seen;
    },
    resume: () => [resumed(target.values()), resumed(target.keys()), resumed(target[Symbol.iterator]())],
    builtIn: () => Map.prototype.get.call(target, key),
    toObject: () => Object.fromEntries(target),
  };
}

function setOperations({ target, key }) {
  return {
    add: () => target.add(key).size,
    delete: () => target.delete(key),
    list: () => [target.size, target.has(key), ...target.entries()],
    resume: () => resumed(target.values()),
    union: () => target.union?.(new Set([key])),
  };
}

function objectOperations({ target, value, key, index }) {
  const list = Object.keys(target).find((each) => Array.isArray(target[each]));
  return {
    assign: () => (target[key] = value),
    moveToEnd: () => key in target && ((kept) => delete target[key] && (target[key] = kept))(target[key]),
    delete: () => delete target[key],
    spread: () => [key in target, { ...target }],
    descriptors: () => Object.values(Object.getOwnPropertyDescriptors(target)).map((each) => !isLeaf(each.value)),
    filter: () =>
      list && (target[list] = target[list].filter((each, position) => (rank(each) + position) % 7 !== index % 7)).length,
    prepend: () => list && (target[list] = [value, ...target[list]]).length,
    archive: () => list && ([target.old, target[list]] = [target[list], target[list].slice(1)]).length,
    lodashSet: () => _.set(target, ["made", `_${key}`], 1).made,
    unset: () => _.unset(target, key),
    merge: () => _.merge(target, { merged: { [key]: [1] } }).merged,
  };
}

const entriesOf = (container) => (isCollection(container) ? [...container.entries()] : Object.entries(container));

/** Returns a shallow copy with a few edits. Some of its members are copies too. */
function edited(original, scene, depth = 0) {
  const { below, pick } = scene;
  let entries = entriesOf(original);
  const isNested = ([, member]) => !isLeaf(member) && depth < 3;
  const copied = ([key, member]) => [key, edited(member, scene, depth + 1)];
  for (let count = below(4); count > 0; count -= 1) {
    const at = below(entries.length);
    const some = entries.slice(at, at + 1);
    const key = pick([...KEYS, "__proto__", "0", "4294967295", ...(isCollection(original) ? [7, Number.NaN] : [])]);
    // The long text makes a container large enough to be compared.
    const value = pick([scene.value, pick(LEAVES), "long ".repeat(30)]);
    pick([
      () => entries.push([key, value]),
      () => entries.unshift([key, value]),
      () => entries.splice(at, 1, ...some.map(([own]) => [own, value])),
      () => entries.splice(at, pick([1, 1, 3, entries.length])),
      () => entries.push(...entries.splice(at, 1)),
      () => entries.unshift(...entries.splice(at, 1)),
      () => entries.reverse(),
      () => entries.push(...some.filter(([, member]) => fits(member)).map(([, member]) => [key, member])),
      () => fits(original) && entries.push([key, original]),
      () => entries.splice(at, 1, ...some.map((entry) => (isNested(entry) ? copied(entry) : entry))),
      () => entries.splice(at, 0, ...some.filter((entry) => isNested(entry) && fits(entry[1])).map(copied)),
      () => (entries = entries.map((entry, index) => (isNested(entry) && index < 70 ? copied(entry) : entry))),
    ])();
  }
  if (original instanceof Set) return new Set(entries.map(([key]) => key));
  if (original instanceof Map) return new Map(entries);
  return Array.isArray(original) ? entries.map(([, member]) => member) : Object.fromEntries(entries);
}

/** Changes a container in place, and one somewhere inside it. */
function touch(container, { pick }) {
  const inner = pick(entriesOf(container))?.[1];
  if (!isLeaf(inner)) touch(inner, { pick });
  if (Array.isArray(container)) container.push(1);
  else if (container instanceof Map) container.set(pick(KEYS), 1);
  else if (container instanceof Set) container.add(pick(KEYS));
  else container[pick(KEYS)] = 1;
}

/** These replace a member of the target with a copy of that member. */
function copyOperations(scene) {
  const { target, pick } = scene;
  const [key, member] = pick(entriesOf(target).filter(([, each]) => !isLeaf(each))) ?? [];
  if (member === undefined) return { nothingToCopy: () => null };
  const store = (at, value) => (target instanceof Map ? target.set(at, value) : (target[at] = value)) && value;
  const spare = Array.isArray(target) ? target.length : "old";
  const replace = (original = member) => store(key, edited(original, scene));
  return {
    copy: () => replace(),
    copyTwice: () => replace(replace()),
    copyChanged: () => [touch(member, scene), replace()],
    changeOriginal: () => [replace(), touch(member, scene), member],
    changeCopy: () => [touch(replace(), scene), member],
    keepOriginal: () => [replace(), fits(member) && store(spare, member)],
    shareCopy: () => ((copy) => fits(copy) && store(spare, copy))(replace()),
    deepCopy: () => replace(structuredClone(member)),
  };
}

function libraryOperations({ target, other, key }) {
  const store = (copy) => (fits(target) && target instanceof Map ? target.set(key, copy).size : copy);
  return {
    cloneDeep: () => store(_.cloneDeep(target)),
    structuredClone: () => store(structuredClone(target)),
    clone: () => [_.cloneDeep(target), structuredClone(target)],
    serialize: () => deserialize(serialize(target)),
    isEqual: () => [_.isEqual(target, other), _.isEqual(target, _.cloneDeep(target))],
    isDeepStrictEqual: () => [isDeepStrictEqual(target, other), isDeepStrictEqual(_.cloneDeep(target), target)],
    classes: () => [haveOneClass(target, other), haveOneClass(target, {}), target.constructor.name],
    measure: () => [_.size(target), _.isEmpty(target), _.isPlainObject(target), Object.prototype.toString.call(target)],
    json: () => JSON.stringify(target, (_key, each) => (typeof each === "bigint" ? String(each) : each)),
    inspect: () => inspect(target, { depth: 0 }).length > 0,
  };
}

/** A command that does one of these must fail. */
function unstorableOperations({ target, key }) {
  if (isCollection(target)) return { property: () => (target.extra = 1) };
  if (Array.isArray(target)) return { property: () => (target.extra = 1), hole: () => (target[target.length + 1] = 1) };
  return {
    newMapProperty: () => (target[key] = Object.assign(new Map(), { extra: 1 })).extra,
    symbol: () => (target[Symbol.iterator] = 1),
  };
}

/** The operations that change nothing. */
const READS = new Set(
  `search test derive reduce resume sortBy scan builtIn toObject list union spread descriptors serialize isEqual isDeepStrictEqual classes
  measure json inspect clone`.split(/\s+/),
);

/**
 * Returns what it has seen. In the mode "unstorable", its last operation makes the state one that cannot be replicated. In the mode
 * "reads", it changes nothing.
 */
exports.run = function run(state, seed, mode) {
  let random = seed;
  const below = (limit) => {
    random = (Math.imul(random, 1664525) + 1013904223) >>> 0;
    return Math.floor((random / 2 ** 32) * limit);
  };
  const pick = (items) => items[below(items.length)];
  const somewhere = (from) => {
    if (from instanceof Set || below(10) < (from === state ? 1 : 6)) return from;
    let member = Array.isArray(from) ? from[below(from.length)] : undefined;
    if (from instanceof Map) member = from.get(pick([...from.keys()]));
    else if (!Array.isArray(from)) member = from[pick(Object.keys(from))];
    if (mode === "reads" && isLeaf(member)) return from;
    if (member instanceof Date && below(3) === 0) member.setTime(seed);
    if (member instanceof Uint8Array && below(3) === 0) member[0] = seed;
    return isLeaf(member) ? from : somewhere(member);
  };
  const step = (operationsOf) => {
    const [target, other] = [somewhere(state), somewhere(state)];
    const shared = fits(other, target) ? other : 1;
    const value = pick([pick(LEAVES), {}, [1, { n: 2 }], new Map(), new Set(["a"]), new Date(5), shared, { shared }]);
    const index = below(2) === 0 || !Array.isArray(target) ? below(3) : below(target.length);
    const scene = {
      target,
      other,
      value,
      key: pick(KEYS),
      below,
      pick,
      index: Array.isArray(target) ? Math.min(index, target.length) : index,
    };
    const [name, operation] = pick(Object.entries(operationsOf(scene)).filter(([each]) => mode !== "reads" || READS.has(each)));
    return `${name}: ${digest(operation())}`;
  };
  const ordinary = (scene) => {
    const { target } = scene;
    if (below(4) === 0 && mode !== "reads") return copyOperations(scene);
    if (below(6) === 0) return libraryOperations(scene);
    if (isCollection(target)) return target instanceof Map ? mapOperations(scene) : setOperations(scene);
    return Array.isArray(target) ? arrayOperations(scene) : objectOperations(scene);
  };
  const seen = Array.from({ length: 1 + below(6) }, () => step(ordinary));
  return mode === "unstorable" ? [...seen, step(unstorableOperations)] : seen;
};

exports.text = text;

/** Whether a container is in two places. */
exports.isShared = function isShared(value, seen = new Set()) {
  if (isLeaf(value)) return false;
  return seen.has(value) || (seen.add(value) && entriesOf(value).some(([, member]) => isShared(member, seen)));
};
