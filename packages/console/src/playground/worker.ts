/** The simulation runs here, so that a long replay never blocks the page. The page sends one command at a time. */
import { Session } from "./engine/session.js";
import type { Command } from "./model/frame.js";

const session = new Session();

self.addEventListener("message", ({ data }: MessageEvent<Command>) => {
  void session.handle(data).then((response) => self.postMessage(response));
});
