// Makes Node.js on Linux behave like Windows in the ways that matter to a data directory: `node --import ./like-windows.mjs`.
// This follows the documented behavior of Windows, and is no substitute for a test on Windows.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import threads from "node:worker_threads";

Object.defineProperty(process, "platform", { value: "win32" });

/** @param {string} code @param {string} why */
const failure = (code, why) => Object.assign(new Error(`${code}: ${why}`), { code });

/**
 * Replaces a method with a function that receives the original and the arguments.
 * @param {object} owner @param {string} name @param {(original: (...args: unknown[]) => unknown, args: unknown[]) => unknown} wrapper
 */
function wrap(owner, name, wrapper) {
  const original = /** @type {(...args: unknown[]) => unknown} */ (Reflect.get(owner, name));
  Reflect.set(
    owner,
    name,
    /** @this {unknown} @param {unknown[]} args */ function (...args) {
      return wrapper(original.bind(this), args);
    },
  );
}

// There are no Unix sockets. A named pipe is emulated by an abstract socket, which also has one owner and disappears with it.
const PIPE = "\\\\.\\pipe\\";
/** @param {unknown} target @returns {unknown} */
function withPipe(target) {
  const path = typeof target === "object" && target !== null && "path" in target ? target.path : target;
  if (typeof path !== "string") return target;
  if (!path.startsWith(PIPE)) throw failure("EACCES", `${path} is not a named pipe`);
  return { ...(typeof target === "object" && target), path: `\0${path.slice(PIPE.length)}` };
}
wrap(net.Server.prototype, "listen", (listen, [target, ...rest]) => listen(withPipe(target), ...rest));
wrap(net, "connect", (connect, [target, ...rest]) => connect(withPipe(target), ...rest));

/** The inode of each open file. @type {Map<unknown, number>} */
const openFiles = new Map();
const isOpen = (/** @type {unknown} */ path) =>
  [...openFiles.values()].includes(fs.statSync(String(path), { throwIfNoEntry: false })?.ino ?? -1);
const callbackOf = (/** @type {unknown[]} */ args) => /** @type {(...results: unknown[]) => void} */ (args.at(-1));
const refuse = (/** @type {unknown[]} */ args, /** @type {string} */ why) =>
  setImmediate(callbackOf(args), failure("EPERM", why));

wrap(fs, "open", (open, args) =>
  open(...args.slice(0, -1), (/** @type {unknown} */ error, /** @type {number} */ descriptor) => {
    if (error === null) openFiles.set(descriptor, fs.fstatSync(descriptor).ino);
    callbackOf(args)(error, descriptor);
  }),
);
wrap(fs, "close", (close, args) => {
  openFiles.delete(args[0]);
  return close(...args);
});
wrap(fs, "fsync", (fsync, args) =>
  fs.fstatSync(Number(args[0])).isDirectory() ? refuse(args, "a directory cannot be flushed") : fsync(...args),
);

// A virus scanner is in the way of every other attempt, and an open file can never be replaced.
const scanned = new Set();
const isBeingScanned = (/** @type {unknown} */ path) => !scanned.delete(path) && scanned.add(path).size > 0;
wrap(fs, "rename", (rename, args) =>
  isOpen(args[1]) || isBeingScanned(args[0]) ? refuse(args, "the file is in use") : rename(...args),
);
wrap(fs, "unlink", (unlink, args) => (isBeingScanned(args[0]) ? refuse(args, "the file is in use") : unlink(...args)));

// Quorate keeps preloaded modules out of its threads, but these need the emulation too.
threads.Worker = class extends threads.Worker {
  /** @param {string | URL} file @param {import("node:worker_threads").WorkerOptions} [options] */
  constructor(file, options = {}) {
    super(file, { ...options, execArgv: [...(options.execArgv ?? []), `--import=${import.meta.url}`] });
  }
};

syncBuiltinESMExports();
