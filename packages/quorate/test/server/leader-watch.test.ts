import { expect, onTestFinished, test, vi } from "vitest";
import { LeaderWatch } from "../../src/server/leader-watch.js";

test("losing the leader starts a timer, but not once the server is closing", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const watch = new LeaderWatch(1000);
  const loseLeader = () => watch.follow({ type: "leaderChanged", leader: null, term: 2 }, () => expect.unreachable());
  loseLeader();
  expect(vi.getTimerCount()).toBe(1);
  watch.stop();
  loseLeader();
  expect(vi.getTimerCount()).toBe(0);
});
