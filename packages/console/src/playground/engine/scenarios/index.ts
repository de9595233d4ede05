import type { ScenarioId } from "../../model/scenarios.js";
import type { Script } from "../script.js";
import { firstElection, preVote, splitVote } from "./elections.js";
import { logRepair, oldTerms } from "./figures.js";
import { jointConsensus, staleReads, tornWrite } from "./operations.js";

export const SCRIPTS: Readonly<Record<ScenarioId, Script>> = {
  "first-election": firstElection,
  "split-vote": splitVote,
  "log-repair": logRepair,
  "old-terms": oldTerms,
  "pre-vote": preVote,
  "stale-reads": staleReads,
  "joint-consensus": jointConsensus,
  "torn-write": tornWrite,
};
