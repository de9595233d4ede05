/** The option `placement`. */
import { checkOptionNames } from "../../api/given-options.js";
import { readOption, wholeFrom } from "../../api/option-rules.js";
import { ZONE } from "../../api/options.js";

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

/** Returns null if the option is not set. */
export function readPlacement(given: PlacementOptions | null | undefined): PlacementOptions | null {
  if (given === undefined || given === null) return null;
  checkOptionNames("placement", given, ["replicas", "zone"], "{ replicas: 3 }");
  const replicas = readOption("placement.replicas", wholeFrom(1, 15), given.replicas);
  const zone = given.zone ?? undefined;
  return { replicas, zone: zone === undefined ? zone : readOption("placement.zone", ZONE, zone) };
}
