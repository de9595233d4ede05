/** Watches on keys, for code outside of `store`. Begin reading at hub.ts. */
export type { History, HistoryObserver } from "./history.js";
export { WatchHub } from "./hub.js";
export { type EventBatch, type Interest, rangeOf, type Watcher, type WatchListener } from "./watcher.js";
