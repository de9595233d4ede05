/** The output of `quorate user`, `role` and `auth`. */
import { printable } from "@quorate/raft/internal";
import { type Permission, Permission_Type } from "../../protocol/gen/authpb_pb.js";
import { bytesJson } from "../kv/view.js";
import { printableJson } from "../output/table.js";
import { ACCESS_TYPES, type AccessType, type KeyRange } from "./settings.js";

export interface Report {
  readonly lines: readonly string[];
  readonly json: object;
}

export const PERMISSION_TYPES: Readonly<Record<AccessType, Permission_Type>> = {
  read: Permission_Type.READ,
  write: Permission_Type.WRITE,
  readwrite: Permission_Type.READWRITE,
};

export function render({ lines, json }: Report, asJson: boolean): string {
  return asJson ? `${printableJson(json)}\n` : lines.map((line) => `${printable(line)}\n`).join("");
}

export function roleReport(role: string, permissions: readonly Permission[]): Report {
  const allowing = (excluded: Permission_Type): string[] => {
    const ranges = role === "root" ? ["all keys"] : permissions.filter(({ permType }) => permType !== excluded).map(rangeText);
    return ranges.map((range) => `  ${range}`);
  };
  return {
    lines: [`Role ${role}`, "KV Read:", ...allowing(Permission_Type.WRITE), "KV Write:", ...allowing(Permission_Type.READ)],
    json: {
      role,
      permissions: permissions.map((each) => ({
        type: ACCESS_TYPES.find((type) => PERMISSION_TYPES[type] === each.permType),
        ...rangeJson(each),
      })),
    },
  };
}

export function rangeJson({ key, rangeEnd }: KeyRange): object {
  return { key: bytesJson(key), ...(rangeEnd.length > 0 && { rangeEnd: bytesJson(rangeEnd) }) };
}

export function rangeText({ key, rangeEnd }: KeyRange): string {
  const [start, end] = [Buffer.from(key), Buffer.from(rangeEnd)];
  if (end.length === 0) return start.toString();
  if (isZero(end)) return isZero(start) ? "all keys" : `[${start.toString()}, <open ended>`;
  const isPrefix = start.subarray(0, -1).equals(end.subarray(0, -1)) && end.at(-1) === (start.at(-1) ?? 0) + 1;
  return `[${start.toString()}, ${end.toString()})${isPrefix ? ` (prefix ${start.toString()})` : ""}`;
}

function isZero(bytes: Uint8Array): boolean {
  return bytes.length === 1 && bytes[0] === 0;
}
