/** Checks a certificate's dates and names, to predict whether peers will accept it and to warn before it expires. */
import type { X509Certificate } from "node:crypto";
import type { FileOption, TlsMaterial } from "./files.js";
import { otherNames } from "./server-identity.js";

/** A warning about a file. `clause` completes the sentence "the file …, ". */
export interface Remark {
  readonly option: FileOption;
  readonly clause: string;
}

/** A reason why peers would reject a certificate. `kind` is used to compare the faults of two certificates. */
export interface Fault extends Remark {
  readonly kind: "early" | "ended" | "name" | "unfit";
}

const DAY_MS = 86_400_000;
/** The final fraction of a certificate's lifetime, in which warnings start. Automatic renewal should have happened by then. */
const NOTICE_FRACTION = 1 / 10;
/** Caps the warning period, because a tenth of a CA's lifetime can be a year or more. */
const MAX_NOTICE_MS = 60 * DAY_MS;
const REPLACE = "replace the file and its key; they are reloaded without a restart";

/** `host` is the host that others use to reach this side, or undefined if it is unknown or this side is only a client. */
export function faultsOf({ chain, unfit }: TlsMaterial, host: string | undefined): readonly Fault[] {
  const [own] = chain;
  if (own === undefined) return [];
  const faults: Fault[] = [];
  const add = (kind: Fault["kind"], what: string): void => {
    faults.push({ kind, option: "certFile", clause: `whose certificate ${what}` });
  };
  if (unfit !== null) add("unfit", unfit);
  const now = Date.now();
  const early = chain.find((each) => now < Date.parse(each.validFrom));
  if (early !== undefined) add("early", `is not valid until ${dateOf(early.validFrom)}: check this machine's clock`);
  const ended = chain.find((each) => now >= Date.parse(each.validTo));
  if (ended !== undefined) add("ended", `expired on ${dateOf(ended.validTo)}: ${REPLACE}`);
  const names = host === undefined ? null : otherNames(host, own);
  if (names !== null) add("name", `${names}, which peers use to reach this node`);
  return faults;
}

/** Returns a warning about a certificate or CA that expires soon, or null. */
export function expiringSoon({ chain, authorities }: TlsMaterial): Remark | null {
  const own = byEnd(chain)[0];
  if (own !== undefined && isNearItsEnd(own))
    return { option: "certFile", clause: `whose certificate expires on ${dateOf(own.validTo)}: ${REPLACE}` };
  // Check only the CA that expires last, because the file may contain both an expiring CA and its successor.
  const last = byEnd(authorities).at(-1);
  if (last === undefined || !isNearItsEnd(last)) return null;
  const remedy = "add the new CA certificate to the file, and reissue the certificates that the old CA signed";
  return { option: "trustedCaFile", clause: `whose CA certificate expires on ${dateOf(last.validTo)}: ${remedy}` };
}

function byEnd(certificates: readonly X509Certificate[]): readonly X509Certificate[] {
  return certificates.toSorted((one, other) => Date.parse(one.validTo) - Date.parse(other.validTo));
}

function isNearItsEnd({ validFrom, validTo }: X509Certificate): boolean {
  const [from, to] = [Date.parse(validFrom), Date.parse(validTo)];
  return Date.now() >= to - Math.min((to - from) * NOTICE_FRACTION, MAX_NOTICE_MS);
}

function dateOf(text: string): string {
  return new Date(text).toISOString();
}
