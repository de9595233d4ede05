/** A ref that scrolls its element into view. */
export const reveal = (element: HTMLElement | null): void => element?.scrollIntoView({ block: "nearest" });
