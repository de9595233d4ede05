import * as protocol from "../../src/protocol/index.js";
import * as store from "../../src/store/index.js";

export const UNCHANGED_STORE = { ...protocol, ...store };

/** The code of the store and its protocol, as it is or with a seeded bug. */
export type StoreModule = typeof UNCHANGED_STORE;
