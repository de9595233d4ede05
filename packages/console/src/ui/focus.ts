/** Keyboard focus: moving it within a group of controls, and keeping it when a control disappears. */

/**
 * Handles Up and Down in a group whose buttons share one tab stop. The group gives `tabIndex` 0 to one of these buttons, and -1 to
 * the others.
 */
export function moveFocusByArrow(event: KeyboardEvent & { readonly currentTarget: HTMLElement }): void {
  const direction = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
  const buttons = [...event.currentTarget.querySelectorAll<HTMLElement>("button[tabindex]")];
  const position = buttons.indexOf(event.target as HTMLElement);
  if (direction === 0 || position < 0) return;
  event.preventDefault();
  buttons[position + direction]?.focus();
}

/** When the focused control is removed, focuses the heading of the nearest panel. Browsers would leave the focus nowhere. */
export function keepFocus(): void {
  /** The focused control, followed by its ancestors. */
  let path: Element[] = [];
  addEventListener("focusin", (event) => {
    path = event.composedPath().filter((target) => target instanceof Element);
  });
  new MutationObserver(() => {
    if (path[0]?.isConnected !== false || document.activeElement !== document.body) return;
    const survivor = path.find(({ isConnected }) => isConnected);
    path = [];
    (survivor?.closest(".panel") ?? survivor)?.querySelector("h2")?.focus({ preventScroll: true });
  }).observe(document.body, { childList: true, subtree: true });
}
