/** The models by name, for command lines and settings. */

import { HistoryError } from "../history.js";
import { counterModel } from "./counter.js";
import { keyValueModel } from "./key-value.js";
import type { Model, ModelOptions } from "./model.js";
import { multiRegisterModel } from "./multi-register.js";
import { mutex } from "./mutex.js";
import { queue } from "./queue.js";
import { casRegisterModel, registerModel } from "./register.js";
import { set } from "./set.js";
import { versionedRegister } from "./versioned-register.js";

/** Models that accept an initial value. */
const WITH_INITIAL = new Map<string, (options: ModelOptions) => Model<unknown>>([
  ["register", registerModel],
  ["cas-register", casRegisterModel],
  ["key-value", keyValueModel],
  ["counter", counterModel],
  ["multi-register", multiRegisterModel],
]);

const OTHERS = new Map<string, Model<unknown>>([versionedRegister, set, queue, mutex].map((model) => [model.name, model]));

/** @internal The names that `modelByName` knows. */
export const MODEL_NAMES: readonly string[] = [...WITH_INITIAL.keys(), ...OTHERS.keys()];

/** @internal Throws a `HistoryError` if there is no such model, or it does not accept the initial value. */
export function modelByName(name: string, options: ModelOptions = {}): Model<unknown> {
  const make = WITH_INITIAL.get(name);
  if (make !== undefined) return make(options);
  const model = OTHERS.get(name);
  if (model === undefined)
    throw new HistoryError(`there is no model ${JSON.stringify(name)}; the models are ${MODEL_NAMES.join(", ")}`);
  if (options.initial !== undefined) throw new HistoryError(`a ${name} always starts empty: it takes no initial value`);
  return model;
}
