/**
 * `quorate member`: lists and changes the members of a running cluster.
 *
 * A change runs to completion even across leader changes and reconnects. After an interruption, the command reads the membership
 * again, and either waits for the change in progress or resubmits it. Transient rejections are retried until the timeout.
 */

import { printable } from "@quorate/raft/internal";
import type { ChangeProgress, MembersView, WantedMemberChange } from "../../server/http/members/protocol.js";
import { noEndpoint } from "../calls/channels.js";
import { findNode, NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import { printableJson } from "../output/table.js";
import { MemberAccess } from "./access.js";
import { replaceInAllGroups } from "./all-groups.js";
import type { RunChange } from "./group-replacement.js";
import { nodeRequests } from "./node-requests.js";
import { rebuild } from "./rebuild.js";
import { addressesIn, type ChangeEnd, type Found, type MemberRequests, storeRequests } from "./requests.js";
import { retire } from "./retire.js";
import type { MemberSettings } from "./settings.js";
import { isDone, type Output, obstaclesIn, renderDone, renderMembers, renderProgress, stageOf } from "./view.js";

export interface MemberHost extends Output {
  readonly nowMs: () => number;
}

const STATUS_TIMEOUT_MS = 3000;
const PAUSE_MS = 200;
/** Error codes of transient rejections. */
const TRANSIENT: ReadonlySet<string> = new Set(["termNotCommitted", "changePending", "transferring", "notLeader"]);

export async function memberCommand(settings: MemberSettings, { print, redraw, nowMs }: MemberHost): Promise<ExitCode> {
  const { change, json = false } = settings;
  // Members choose their own names, which must not control the terminal.
  const host: MemberHost = {
    print: (line) => print(printable(line)),
    redraw: redraw && ((line) => redraw(printable(line))),
    nowMs,
  };
  if (settings.retirement !== undefined) return retire(settings, settings.retirement, host);
  if (settings.rebuild !== undefined) return rebuild(settings, settings.rebuild, host.print);
  if (settings.allGroups === true && change?.kind === "replace") {
    const quiet = { print: () => {}, redraw: null, nowMs };
    const run: RunChange = (wanted, requests) => new ChangeRun(settings, wanted, quiet, requests).run();
    return replaceInAllGroups(settings, change, host, run, nowMs);
  }
  const requests = await requestsFor(settings);
  if (change !== null) return new ChangeRun(settings, change, host, requests).run();
  const found = await requests.find(settings.endpoints, settings.timeoutMs);
  if ("why" in found) throw noEndpoint(settings, found.why);
  for (const line of json ? [printableJson(found.view)] : await listMembers(settings, found.view)) host.print(line);
  return 0;
}

/** A host without a replica knows no members of the group, or outdated ones, so it says where the group runs instead. */
async function listMembers(settings: MemberSettings, view: MembersView): Promise<string[]> {
  if (settings.group === undefined || view.state !== "joining") return renderMembers(view);
  const location = await new NodeClient(settings.directory ?? "", settings.group).whereElse(settings.timeoutMs);
  return location === null ? renderMembers(view) : [location];
}

async function requestsFor(settings: MemberSettings): Promise<MemberRequests> {
  const { directory = "", force = false } = settings;
  const node = await findNode(settings);
  return node === null ? storeRequests(new MemberAccess(settings), force === true) : nodeRequests(node, directory, { force });
}

const NOTHING_HEARD = "no response yet";

class ChangeRun {
  readonly #settings: MemberSettings;
  readonly #wanted: WantedMemberChange;
  readonly #host: MemberHost;
  readonly #printEnd: (line: string) => void;
  readonly #ends: number;
  /**
   * The endpoints from the command line, plus those learned from the cluster, because the change may remove the original ones.
   */
  readonly #endpoints: Set<string>;
  readonly #requests: MemberRequests;
  /** True once a node may have received the request. */
  #asked = false;
  #reached = false;
  /** Why the change is not complete, and whether it may continue without this command. */
  #why = NOTHING_HEARD;
  #continues = false;
  #stage = "";
  #warnings: readonly string[] | undefined;
  /** The members that the current change will make voters. */
  #staged: ReadonlySet<string> = new Set();

  constructor(settings: MemberSettings, wanted: WantedMemberChange, host: MemberHost, requests: MemberRequests) {
    this.#settings = settings;
    this.#wanted = wanted;
    this.#host = settings.json === true ? { ...host, print: () => {}, redraw: null } : host;
    this.#printEnd = host.print;
    this.#ends = host.nowMs() + settings.timeoutMs;
    this.#endpoints = new Set(settings.endpoints);
    this.#requests = requests;
  }

  async run(): Promise<ExitCode> {
    for (;;) {
      const left = this.#ends - this.#host.nowMs();
      if (left <= 0) throw this.#tooLate();
      const found = await this.#requests.find([...this.#endpoints], Math.min(left, STATUS_TIMEOUT_MS));
      if ("why" in found) {
        if (!this.#reached) throw noEndpoint(this.#settings, found.why);
        await this.#pause(`no node is reachable (${found.why})`);
        continue;
      }
      this.#learn(found);
      if (this.#asked && isDone(found.view, this.#wanted)) return this.#done(found);
      if (await this.#ask(found)) return this.#done(found);
    }
  }

  /** Submits the change or waits for it. Returns true if it is complete. */
  async #ask({ endpoint, view }: Found): Promise<boolean> {
    // If the earlier request is in progress, wait for it. A second request would be rejected.
    const follow = this.#asked && (view.configuration.staged !== null || view.configuration.joint);
    const change: WantedMemberChange = follow ? { kind: "wait" } : this.#wanted;
    const end = await this.#requests.change(endpoint, change, Math.max(1, this.#ends - this.#host.nowMs()), (progress) =>
      this.#show(progress),
    );
    if ("done" in end) this.#warnings = end.done.warnings;
    if ("done" in end) return !follow || this.#wanted.kind === "wait";
    await this.#continueSending(end, view);
    return false;
  }

  async #continueSending(end: Exclude<ChangeEnd, { readonly done: unknown }>, view: MembersView): Promise<void> {
    if ("refused" in end) throw this.#failure(end.refused);
    if ("broken" in end) {
      this.#asked ||= end.arrived;
      return this.#pause(end.broken);
    }
    const { code, message, outcome, retry } = end.error;
    if (code === "timeout") throw this.#tooLate();
    if (outcome === "unknown" || code === "removed") this.#asked = true;
    else if (retry === "never" && !TRANSIENT.has(code))
      throw this.#failure(refusalSentence(this.#wanted, code, message, view, this.#settings));
    return this.#pause(inCommandWords(code, message, view, this.#settings));
  }

  #learn({ endpoint, view }: Found): void {
    this.#reached = true;
    if (view.configuration.staged !== null) this.#staged = new Set(view.configuration.staged.promote);
    this.#endpoints.add(endpoint);
    for (const { clientUrls } of view.members) for (const address of addressesIn(clientUrls)) this.#endpoints.add(address);
  }

  async #pause(why: string): Promise<void> {
    this.#continues = this.#asked;
    // An attempt that the deadline interrupted is less informative than the previous one, so keep the previous reason.
    if (this.#why !== NOTHING_HEARD && this.#host.nowMs() >= this.#ends - 1) throw this.#tooLate();
    if (why !== this.#why && this.#host.redraw === null) this.#host.print(`not yet: ${why}`);
    this.#host.redraw?.(`not yet: ${why}`);
    this.#why = why;
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }

  #show(progress: ChangeProgress): void {
    const { redraw, print } = this.#host;
    const { howToJoin } = this.#requests;
    // If the leader is waiting for members or is in joint consensus, the change is in its log and continues without this command.
    const { waitingFor, catchingUp, joint } = progress;
    if (this.#wanted.kind === "cancel") return;
    if (waitingFor.length + catchingUp.length > 0 || joint) {
      this.#why = renderProgress(progress, false, howToJoin);
      this.#continues = true;
    }
    if (redraw !== null) return redraw(renderProgress(progress, true, howToJoin));
    const stage = stageOf(progress);
    if (stage === this.#stage || (waitingFor.length + catchingUp.length === 0 && !joint)) return;
    this.#stage = stage;
    print(renderProgress(progress, false, howToJoin));
  }

  async #done(found: Found): Promise<ExitCode> {
    const newest = await this.#requests.find([...this.#endpoints], STATUS_TIMEOUT_MS);
    const view = "why" in newest ? found.view : newest.view;
    if (this.#wanted.kind === "cancel") {
      const neverCame = view.members.filter(({ name, started }) => !started && this.#staged.has(name)).map(({ name }) => name);
      if (neverCame.length > 0) return this.#takeOff(neverCame);
    }
    this.#host.redraw?.("");
    // A member that has removed itself may have stopped, which leaves only its view from before the change.
    const summary = "why" in newest && !isDone(view, this.#wanted) ? "done" : renderDone(view);
    const warnings = this.#warnings;
    for (const warning of warnings ?? []) this.#host.print(`warning: ${warning}`);
    this.#printEnd(this.#settings.json === true ? printableJson({ ...view, warnings }) : summary);
    return 0;
  }

  /** Removes the members of a canceled change that never started. */
  #takeOff(names: readonly string[]): Promise<ExitCode> {
    const settings = { ...this.#settings, endpoints: [...this.#endpoints] };
    return new ChangeRun(settings, { kind: "remove", names }, { ...this.#host, print: this.#printEnd }, this.#requests).run();
  }

  #failure(sentence: string): CommandFailure {
    this.#host.redraw?.("");
    return new CommandFailure(sentence);
  }

  #tooLate(): CommandFailure {
    const { timeoutMs } = this.#settings;
    return this.#failure(
      this.#continues
        ? `timed out after ${timeoutMs} ms: ${this.#why}; the change may still be in progress: run ${command("wait", this.#settings)} to wait for it, or ${command("cancel", this.#settings)} to cancel it`
        : `timed out after ${timeoutMs} ms: ${this.#why}`,
    );
  }
}

/** Without `--group`, a command on a host would concern the hosts instead of the group. */
function command(verb: string, { group, allGroups }: MemberSettings): string {
  const name = allGroups === true ? "NAME" : group;
  return `quorate member ${verb}${name === undefined ? "" : ` --group ${name}`}`;
}

/** Rephrases the node's generic error for the requested change. */
function refusalSentence(
  wanted: WantedMemberChange,
  code: string,
  message: string,
  { members }: MembersView,
  settings: MemberSettings,
): string {
  if (code === "unknownMember" && ("names" in wanted || wanted.kind === "replace")) {
    const named = wanted.kind === "replace" ? wanted.remove : wanted.names;
    const unknown = named.filter((name) => !members.some((member) => member.name === name));
    const who = unknown.length > 1 ? `${unknown.join(", ")} are not members` : `${unknown[0] ?? oneOf(named)} is not a member`;
    return `${who}: run ${command("list", settings)} to see the members`;
  }
  if (code === "nothingToDo" && wanted.kind === "cancel")
    return "no membership change is in progress, so there is nothing to cancel";
  if (code === "nothingToDo" && wanted.kind === "promote") return `${oneOf(wanted.names)} is already a voter`;
  if (code === "nothingToDo" && wanted.kind === "demote") return `${oneOf(wanted.names)} is already a learner`;
  return message;
}

function oneOf(names: readonly string[]): string {
  return names.length === 1 ? (names[0] ?? "") : `one of ${names.join(", ")}`;
}

/** The library's message for a pending change names its methods, and not the commands. */
function inCommandWords(code: string, message: string, { members }: MembersView, settings: MemberSettings): string {
  if (code !== "changePending") return message;
  const pending = `another membership change is in progress: wait for it (${command("wait", settings)}) or cancel it (${command("cancel", settings)})`;
  return [pending, ...obstaclesIn(members)].join("; ");
}
