/** Refuses a test's fake timers, under which a member would never start. */
import { timersStayFrozen } from "@quorate/raft/internal";
import { invalid } from "../client/index.js";

/** Fake timers that advance by themselves work, and do so every 20 ms by default. */
const TIMEOUT_MS = 250;

export async function rejectIfTimersAreFrozen(): Promise<void> {
  if (!(await timersStayFrozen(TIMEOUT_MS))) return;
  throw invalid(
    'openStore cannot start, because the timers are faked and do not advance: in a unit test, use openMemoryStore from "quorate/testing". ' +
      "Otherwise use real timers",
  );
}
