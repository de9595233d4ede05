// Runs the `quorate` command for an npm script, and stops it when npm is terminated.
//
// npm forwards SIGTERM only to the script's shell. Some shells, such as Debian's, then exit and leave their command running. `exec`
// would avoid that, but cmd.exe lacks it. So this process treats the loss of its parent as SIGTERM.

/** Well below the interval in which the command ignores a repeated signal, because the whole process group may have received one. */
const POLL_MS = 50;

const parent = process.ppid;
const timer = setInterval(() => {
  if (process.ppid === parent) return;
  clearInterval(timer);
  process.kill(process.pid, "SIGTERM");
}, POLL_MS).unref();
// A hangup also ends the shell, but a command that handles it must survive under nohup. Any other command still ends.
process.once("SIGHUP", () => {
  clearInterval(timer);
  if (process.listenerCount("SIGHUP") === 0) process.kill(process.pid, "SIGHUP");
});

await import(new URL("../packages/quorate/dist/cli/main.js", import.meta.url).href);
