/** What the tables about the shop share. */
import { cpuSecondsOf } from "../process-cpu.js";
import { HOSTS, type Member } from "./hosts.js";
import type { Share } from "./shop-calls.js";

export const SHOP = { machine: "shop", placement: { replicas: 3 } } as const;
export const CALLERS_PER_HOST = 200;

export type Shop = Readonly<Record<(typeof HOSTS)[number], Member>>;

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

export function onAll<Result>(shop: Shop, call: (member: Member) => Promise<Result>): Promise<Result[]> {
  return Promise.all(HOSTS.map((id) => call(shop[id])));
}

/** Gives each host a third of the carts. */
export function inShares<Result>(
  shop: Shop,
  { from, to, callers }: Share,
  call: (member: Member, share: Share) => Promise<Result>,
): Promise<Result[]> {
  const boundary = (index: number): number => from + Math.round(((to - from) * index) / HOSTS.length);
  return Promise.all(HOSTS.map((id, index) => call(shop[id], { from: boundary(index), to: boundary(index + 1), callers })));
}

/** Returns the CPU time of all hosts for each creation, in microseconds. */
export async function fill(shop: Shop, carts: Share): Promise<number> {
  const cpuSeconds = (): number => sum(HOSTS.map((id) => cpuSecondsOf(shop[id].pid)));
  const before = cpuSeconds();
  await inShares(shop, carts, (member, share) => member.call("fillCarts", share));
  return (1e6 * (cpuSeconds() - before)) / (carts.to - carts.from);
}

export async function updateRate(shop: Shop, carts: number, ms: number, hasKeys = false): Promise<number> {
  return (1000 * sum(await onAll(shop, (member) => member.call("updateCarts", carts, CALLERS_PER_HOST, ms, hasKeys)))) / ms;
}
