import { render } from "preact";
import { keepFocus } from "../ui/focus.js";
import { loadFromUrl, openFile, step, togglePlaying } from "./state.js";
import { App } from "./views/app.js";

const SHORTCUTS: Readonly<Record<string, () => void>> = {
  " ": togglePlaying,
  ArrowLeft: () => step(-1),
  ArrowRight: () => step(1),
};

addEventListener("keydown", (event) => {
  const shortcut = SHORTCUTS[event.key];
  if (shortcut === undefined || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return;
  // Controls keep the keys that they use themselves.
  const users = event.key === " " ? "input, select, button, summary" : "input, select";
  if (event.target instanceof Element && event.target.closest(users) !== null) return;
  event.preventDefault();
  shortcut();
});
addEventListener("dragover", (event) => event.preventDefault());
addEventListener("drop", (event) => {
  const file = event.dataTransfer?.files[0];
  if (file === undefined) return;
  event.preventDefault();
  openFile(file);
});
// The event arrives a moment after the change, by which time playback may have overwritten the address.
addEventListener("hashchange", ({ newURL }) => loadFromUrl(newURL));

keepFocus();
loadFromUrl();
render(<App />, document.body);
