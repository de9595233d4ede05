/** Which traffic on a connection counts as progress for a waiting call. */
import { expect, test, vi } from "vitest";
import { ConnectionProgress } from "../../src/client/transport/http2/progress.js";

function setUp() {
  const markers: (() => void)[] = [];
  const progress = new ConnectionProgress((acknowledged) => markers.push(acknowledged));
  const tick = (count: number, isLinkMoving = true): void => {
    for (let done = 0; done < count; done += 1) progress.tick(isLinkMoving);
  };
  return { progress, markers, tick };
}

test("a call progresses only while the link moves and its marker is overdue", () => {
  const { progress, markers, tick } = setUp();
  const { progressed } = progress.open(false, vi.fn());
  tick(1);
  expect(markers).toHaveLength(0);
  tick(1);
  tick(5, false);
  expect(progressed).not.toHaveBeenCalled();
  tick(3);
  markers[0]?.();
  tick(5);
  expect(progressed).toHaveBeenCalledTimes(3);
  expect(markers).toHaveLength(1);
});

test("a stuck stream gains nothing from its own further messages, or from the markers of later calls", () => {
  const { progress, markers, tick } = setUp();
  const stuck = progress.open(false, vi.fn());
  tick(2);
  markers[0]?.();
  progress.sent(stuck);
  const later = progress.open(false, vi.fn());
  tick(5);
  expect(later.progressed).toHaveBeenCalled();
  expect(stuck.progressed).not.toHaveBeenCalled();
});

test("a slow write that succeeds is progress for later writes, and for nothing else", () => {
  const { progress, markers, tick } = setUp();
  const open = (isWrite: boolean) => progress.open(isWrite, vi.fn());
  const [quick, failed, earlier, slow, later, read] = [open(true), open(true), open(true), open(true), open(true), open(false)];
  progress.close(quick, true);
  tick(2);
  markers[0]?.();
  progress.close(failed, false);
  progress.close(slow, true);
  tick(5);
  expect(later.progressed).toHaveBeenCalledTimes(1);
  expect(earlier.progressed).not.toHaveBeenCalled();
  expect(read.progressed).not.toHaveBeenCalled();
});
