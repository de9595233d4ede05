/** The state of the page, and everything that changes it. The views only read these signals and call these functions. */
import { batch, computed, signal } from "@preact/signals";
import { reducedMotion } from "../ui/theme.js";
import type { ActionKind } from "./model/actions.js";
import type { Command, Frame, History, MessageFrame, Response } from "./model/frame.js";
import { InputError } from "./model/limits.js";
import { DEFAULT_LINK, formatLink, type Link, parseLink } from "./model/link.js";
import { WorkerClient } from "./worker-client.js";

/** What one second of playback covers at speed 1. */
const MICROS_PER_SECOND = 30_000;
const RECORDS_PER_SECOND = 15;
/** A longer gap between animation frames, as in a background tab, does not advance the run. */
const MAX_TICK_MS = 100;
/** Browsers throttle pages that change their URL too often. */
const URL_DELAY_MS = 400;

export const frame = signal<Frame | null>(null);
export const history = signal<History | null>(null);
/** Increases whenever another run or file is loaded. */
export const runNumber = signal(0);
export const horizon = signal(0);
export const isPlaying = signal(false);
export const speed = signal(1);
export const showsMinor = signal(false);
/** True while the worker executes anything other than playback. */
export const isBusy = signal(false);
/** A rejected link, file or action. A rejected link stays in the address bar, where the user can correct it. */
export const problem = signal<{ readonly title: string; readonly text: string; readonly isInUrl?: true } | null>(null);
/** Why the worker is not running. */
export const failure = signal<string | null>(null);
export const selectedMessage = signal<MessageFrame | null>(null);
const chosenNode = signal("");

export const selectedNode = computed(() => {
  const nodes = frame.value?.nodes ?? [];
  return nodes.find(({ name }) => name === chosenNode.value) ?? nodes[0];
});
/** Null while a trace is open. */
export const link = computed(() => (history.value?.origin.kind === "simulation" ? history.value.origin.link : null));
/** The position of the current step of the scenario, or -1 before the first one. */
export const chapterIndex = computed(() => history.value?.chapters.findLastIndex(({ at }) => at <= (frame.value?.at ?? 0)) ?? -1);

let end = 0;
let animation = 0;
let urlTimer: ReturnType<typeof setTimeout> | null = null;
let playsWhenLoaded = false;

const worker = new WorkerClient({
  onResponse,
  onFailure(reason) {
    pause();
    isBusy.value = false;
    failure.value = reason;
  },
});

function onResponse(command: Command, response: Response): void {
  batch(() => {
    if (worker.isIdle) isBusy.value = false;
    if ("error" in response) {
      pause();
      const title = command.type === "open" ? `Cannot open ${command.file.name}` : "That did not work";
      problem.value = { title, text: response.error };
      return;
    }
    const culprit = response.frame.nodes.find(({ failedIndex }) => failedIndex !== undefined);
    if (culprit !== undefined) selectNode(culprit.name);
    frame.value = response.frame;
    horizon.value = response.horizon;
    end = response.end;
    if (response.history !== null) history.value = response.history;
    if (command.type === "load" || command.type === "open") {
      selectedMessage.value = null;
      runNumber.value += 1;
    }
    if (command.type === "load" && playsWhenLoaded) play();
    if (response.frame.violation !== null) pause();
    if (urlTimer === null) urlTimer = setTimeout(updateUrl, URL_DELAY_MS);
  });
}

function send(command: Command): void {
  isBusy.value = true;
  worker.send(command);
}

// ---- Runs and links ----

/** The URL of the moment on display. */
export function currentUrl(): string {
  const fragment = link.value === null ? "" : formatLink({ ...link.value, at: frame.value?.at ?? null });
  return `${location.href.split("#")[0]}${fragment}`;
}

/** A URL cannot describe a trace, so the history entry records the name of its file. */
function updateUrl(): void {
  urlTimer = null;
  const origin = history.value?.origin;
  const fileName = origin?.kind === "trace" ? origin.name : null;
  if (problem.value?.isInUrl !== true && !isBusy.value) window.history.replaceState(fileName, "", currentUrl());
}

export function dismissProblem(): void {
  problem.value = null;
  updateUrl();
}

export function load(next: Link, plays = false): void {
  pause();
  problem.value = null;
  failure.value = null;
  playsWhenLoaded = plays && !reducedMotion.value;
  send({ type: "load", link: next });
}

/** Loads the run that the URL describes. A shared link opens paused, and a plain visit starts playing. */
export function loadFromUrl(url = location.href): void {
  const { hash } = new URL(url);
  const fileName: unknown = window.history.state;
  try {
    load(parseLink(hash), hash === "");
    if (hash === "" && typeof fileName === "string")
      problem.value = {
        title: `${fileName} is no longer open`,
        text: "The page does not keep files, so open it again to continue. A new cluster is shown instead.",
      };
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    load(DEFAULT_LINK);
    problem.value = { title: "This link is invalid", text: `${error.message} A new cluster is shown instead.`, isInUrl: true };
  }
}

export function openFile(file: File): void {
  pause();
  problem.value = null;
  send({ type: "open", file });
}

// ---- Time ----

export function play(): void {
  if (isPlaying.value || frame.value === null) return;
  let start = frame.value.at;
  let clock = start;
  // A rewind or a load may still be in progress, and playback continues from wherever it ends.
  let isWaiting = isBusy.value;
  let previous = performance.now();
  const tick = (): void => {
    const now = performance.now();
    if (isWaiting) {
      start = frame.value?.at ?? 0;
      clock = start;
      previous = now;
      isWaiting = isBusy.value;
      animation = requestAnimationFrame(tick);
      return;
    }
    const rate = link.value === null ? RECORDS_PER_SECOND : MICROS_PER_SECOND;
    const stop = Math.min(end, history.value?.chapters.find(({ at }) => at > start)?.at ?? end);
    clock = Math.min(stop, clock + (Math.min(MAX_TICK_MS, now - previous) / 1000) * rate * speed.value);
    previous = now;
    worker.send({ type: "seek", to: clock });
    if (clock < stop) animation = requestAnimationFrame(tick);
    else pause();
  };
  isPlaying.value = true;
  animation = requestAnimationFrame(tick);
}

export function pause(): void {
  cancelAnimationFrame(animation);
  isPlaying.value = false;
  // A seek may still be in flight.
  if (!worker.isIdle) isBusy.value = true;
}

export function togglePlaying(): void {
  if (isPlaying.value) pause();
  else play();
}

export function seek(to: number): void {
  pause();
  send({ type: "seek", to });
}

export function step(direction: 1 | -1): void {
  pause();
  send({ type: "step", direction });
}

// ---- The cluster ----

export function act(kind: ActionKind, target = ""): void {
  problem.value = null;
  send({ type: "act", action: { kind, target } });
}

export function selectNode(name: string): void {
  chosenNode.value = name;
  selectedMessage.value = null;
}

export function selectMessage(id: number): void {
  pause();
  selectedMessage.value = frame.value?.messages.find((message) => message.id === id) ?? null;
}

export function setShowsMinor(value: boolean): void {
  showsMinor.value = value;
  send({ type: "detail", showsMinor: value });
}
