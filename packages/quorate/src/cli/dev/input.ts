/** The commands that `quorate dev` reads while it runs. */

export type DevAction = "kill" | "restart" | "stop" | "cont";

export type DevCommand =
  | { readonly kind: "act"; readonly action: DevAction; readonly name: string }
  | { readonly kind: "quit" }
  | { readonly kind: "help" }
  | { readonly kind: "nothing" }
  | { readonly kind: "unknown"; readonly message: string };

const ACTIONS: Readonly<Record<string, DevAction>> = {
  kill: "kill",
  k: "kill",
  restart: "restart",
  r: "restart",
  stop: "stop",
  s: "stop",
  cont: "cont",
  c: "cont",
};

export const HELP: readonly string[] = [
  "kill a     kills node a, simulating a crash (SIGKILL)",
  "restart a  restarts node a, first stopping it gracefully if it is running",
  "stop a     pauses node a (SIGSTOP)",
  "cont a     resumes node a (SIGCONT)",
  "quit       stops all nodes gracefully; the data is kept",
];

export function parseDevCommand(line: string, names: readonly string[]): DevCommand {
  const args = line.trim().split(/\s+/);
  const [verb = "", name, ...rest] = args;
  if (verb === "") return { kind: "nothing" };
  if (name === undefined && ["quit", "exit", "q"].includes(verb)) return { kind: "quit" };
  if (name === undefined && ["help", "h", "?"].includes(verb)) return { kind: "help" };
  const action = Object.hasOwn(ACTIONS, verb) ? ACTIONS[verb] : undefined;
  if (action === undefined) return unknown(`unknown command ${quoted(verb)}: use kill, restart, stop, cont, help or quit`);
  if (name === undefined) return unknown(`${verb} needs a node: one of ${names.join(", ")}`);
  if (rest.length > 0) return unknown(`${verb} takes one node: remove ${quoted(rest.join(" "))}`);
  if (!names.includes(name)) return unknown(`unknown node ${quoted(name)}: the nodes are ${names.join(", ")}`);
  return { kind: "act", action, name };
}

function unknown(message: string): DevCommand {
  return { kind: "unknown", message };
}

function quoted(text: string): string {
  return `"${text.slice(0, 40)}"`;
}
