/** The color theme, which follows the system until the user chooses one, and the user's preference for less motion. */
import { computed, type ReadonlySignal, signal } from "@preact/signals";

export type Theme = "light" | "dark";

const KEY = "quorate-theme";

function media(query: string): ReadonlySignal<boolean> {
  const list = matchMedia(query);
  const matches = signal(list.matches);
  list.addEventListener("change", () => {
    matches.value = list.matches;
  });
  return matches;
}

const systemIsDark = media("(prefers-color-scheme: dark)");
const chosen = signal<Theme | null>(null);

export const reducedMotion = media("(prefers-reduced-motion: reduce)");
export const theme = computed<Theme>(() => chosen.value ?? (systemIsDark.value ? "dark" : "light"));

function apply(next: Theme): void {
  document.documentElement.dataset["theme"] = next;
  chosen.value = next;
}

export function chooseTheme(next: Theme): void {
  apply(next);
  try {
    localStorage.setItem(KEY, next);
  } catch {
    // Storage is disabled, so the choice lasts until the page is closed.
  }
}

try {
  const stored = localStorage.getItem(KEY);
  if (stored === "light" || stored === "dark") apply(stored);
} catch {
  // Storage is disabled, so the theme follows the system.
}

/** There is no red, which would look like an error. */
const HUES = [125, 252, 165, 305, 75, 210, 345, 50];

/** The style of an element with the class `term`. Consecutive terms get hues that are far apart, and term 0 is gray. */
export function termStyle(term: number): Record<string, string> {
  return { "--hue": String(HUES[term % HUES.length]), "--chroma": term === 0 ? "0" : "1" };
}
