/** Parses the options of `quorate member`. */
import { type PeerScheme, splitPeerUrl } from "../../api/cluster/peer-url.js";
import type { WantedMemberChange } from "../../server/http/members/protocol.js";
import { type Connection, type ConnectionArgs, connectionOf } from "../calls/connection.js";
import { usage } from "../failure.js";
import { checkPeerAddress, parseWhole, shown } from "../parsing/values.js";

export interface MemberArgs extends ConnectionArgs {
  readonly timeoutMs?: string;
  readonly force?: true;
  readonly forceGroup?: readonly string[];
  readonly allGroups?: true;
  readonly json?: true;
}

export interface AddArgs extends MemberArgs {
  readonly name?: string;
  readonly learner?: true;
}

export interface ReplaceArgs extends MemberArgs {
  readonly remove: string;
  readonly add?: string;
}

export interface RetireArgs extends MemberArgs {
  readonly cancel?: true;
}

export interface Retirement {
  readonly name: string;
  readonly cancels: boolean;
  /** Undefined if the command waits for as long as the groups need to move. */
  readonly timeoutMs: number | undefined;
}

export interface Rebuild {
  readonly group: string;
  readonly host: string;
  /** Undefined if the command waits for as long as the replica needs to catch up. */
  readonly timeoutMs: number | undefined;
}

export interface MemberSettings extends Connection {
  readonly timeoutMs: number;
  /** The requested change, or null to list the members. */
  readonly change: WantedMemberChange | null;
  /** Takes the place of `change`. */
  readonly retirement?: Retirement;
  /** Takes the place of `change`. */
  readonly rebuild?: Rebuild;
  readonly force?: true | readonly string[];
  readonly allGroups?: true;
  /** Print only the final member list, as JSON. */
  readonly json?: true;
}

const STATUS_TIMEOUT_MS = 3000;
const CHANGE_TIMEOUT_MS = 60_000;
const MAX_TIMEOUT_MS = 86_400_000;

export function memberSettings(args: MemberArgs, change: WantedMemberChange | null): MemberSettings {
  const usual = change === null ? STATUS_TIMEOUT_MS : CHANGE_TIMEOUT_MS;
  return {
    ...connectionOf(args),
    timeoutMs: args.timeoutMs === undefined ? usual : parseWhole("--timeout-ms", args.timeoutMs, 1, MAX_TIMEOUT_MS),
    change,
    // With both flags, the narrower one holds.
    ...((args.forceGroup ?? args.force) !== undefined && { force: args.forceGroup ?? true }),
    ...(args.allGroups === true && { allGroups: true }),
    ...(args.json === true && { json: true }),
  };
}

export function retireSettings(name: string, args: RetireArgs): MemberSettings {
  const settings = memberSettings(args, { kind: "wait" });
  const cancels = args.cancel === true;
  const timeoutMs = cancels || args.timeoutMs !== undefined ? settings.timeoutMs : undefined;
  return { ...settings, change: null, retirement: { name: checkName("the host's name", name), cancels, timeoutMs } };
}

export function rebuildSettings(group: string, host: string, args: MemberArgs): MemberSettings {
  const settings = memberSettings(args, null);
  const timeoutMs = args.timeoutMs === undefined ? undefined : settings.timeoutMs;
  return {
    ...settings,
    rebuild: { group: checkName("the group's name", group, 255), host: checkName("the host's name", host), timeoutMs },
  };
}

export function addChange(address: string, args: AddArgs): WantedMemberChange {
  const member = peerOf("the member's address", address);
  if (args.name !== undefined) checkName("--name", args.name);
  return {
    kind: "add",
    members: [args.name === undefined ? member : { ...member, name: args.name }],
    learner: args.learner === true,
  };
}

export function namesChange(kind: "remove" | "promote" | "demote", names: readonly string[]): WantedMemberChange {
  for (const name of names) checkName("a name", name);
  return { kind, names };
}

export function replaceChange(args: ReplaceArgs): WantedMemberChange {
  const remove = args.remove.split(",").map((name) => checkName("--remove", name.trim()));
  if (args.add === undefined && args.allGroups !== true)
    throw usage(
      "required option '--add <members>' not specified, unless you pass --all-groups; see quorate member replace --help",
    );
  const add = args.add?.split(",").map((part) => newMember(part.trim())) ?? [];
  return { kind: "replace", remove, add };
}

interface Peer {
  readonly address: string;
  readonly scheme?: PeerScheme;
}

/** The server checks the scheme, because only it knows whether the members use TLS. */
function peerOf(option: string, text: string): Peer {
  const { scheme } = splitPeerUrl(text);
  return { address: checkPeerAddress(option, text), ...(scheme !== null && { scheme }) };
}

/** `host:port` or a URL, optionally preceded by `name=`. */
function newMember(text: string): Peer & { readonly name?: string } {
  const equals = text.indexOf("=");
  const peer = peerOf("--add", text.slice(equals + 1));
  return equals < 0 ? peer : { name: checkName("--add", text.slice(0, equals)), ...peer };
}

function checkName(option: string, name: string, maxBytes = 64): string {
  const bytes = Buffer.byteLength(name, "utf8");
  if (bytes < 1 || bytes > maxBytes)
    throw usage(
      `${option} is ${shown(name)}: ${maxBytes === 64 ? "a member name" : "it"} must be 1 to ${maxBytes} bytes long, not ${bytes}`,
    );
  return name;
}
