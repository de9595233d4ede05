/** The option `placement`. Earlier releases ignored that key, so an invalid value and a misspelled name only cause a warning. */
import { encodeUtf8 } from "../../../core/utf8.js";
import { isNear, shown } from "../../api/given-options.js";
import { ignoring, type OptionRule, readOption, wholeFrom } from "../../api/option-rules.js";
import { MAX_ZONE_BYTES } from "../../wire/payload.js";

/** Makes the cluster choose each group's hosts, and move groups when hosts are added, retired or removed. */
export interface PlacementOptions {
  /** The number of voters of every group: 1 to 15, usually 3 or 5. It takes effect once all hosts are connected and have the same number. */
  readonly replicas: number;
  /**
   * This host's failure domain, such as a rack or an availability zone: at most 64 bytes. Each group's voters are spread evenly across
   * the zones. Defaults to the host part of the address that this host had when the cluster first recorded it.
   */
  readonly zone?: string | undefined;
}

const IS_OFF = "placement is ignored";
const OBJECT: OptionRule = { values: "an object, such as { replicas: 3 }", accepts: (value) => typeof value === "object" };
const ZONE: OptionRule = {
  values: `a string of at most ${MAX_ZONE_BYTES} bytes, such as "rack-1"`,
  accepts: (value) => typeof value === "string" && (encodeUtf8(value)?.length ?? Number.POSITIVE_INFINITY) <= MAX_ZONE_BYTES,
};

/** Returns null if the option is not set, or is invalid. */
export function readPlacement(
  options: { readonly placement?: unknown },
  warn: (message: string) => void,
): PlacementOptions | null {
  const warnOfNearMiss = (given: object, option: string, path = ""): void => {
    if (Reflect.get(given, option) != null) return;
    for (const [name, value] of Object.entries(given))
      if (value != null && isNear(name, option))
        warn(
          `openRaftHost has no option ${path}${name} (it is ${shown(value)}), so it is ignored: did you mean ${path}${option}?`,
        );
  };
  warnOfNearMiss(options, "placement");
  const given = readOption("placement", ignoring(OBJECT), options.placement ?? null, warn) as Partial<PlacementOptions> | null;
  if (given == null) return null;
  warnOfNearMiss(given, "zone", "placement.");
  const replicas = readOption("placement.replicas", ignoring(wholeFrom(1, 15), IS_OFF), given.replicas ?? undefined, warn);
  const zone = readOption("placement.zone", ignoring(ZONE), given.zone ?? null, warn) as string | undefined;
  return typeof replicas === "number" ? { replicas, zone } : null;
}
