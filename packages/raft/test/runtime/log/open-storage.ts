import type { NodeStorage } from "../../../src/runtime/group/storage.js";
import { GROUP } from "../../../src/runtime/log/group-log.js";
import { openDirectory } from "../../../src/runtime/process/data-directory.js";
import type { Task } from "../../../src/runtime/task.js";

type Arguments = Parameters<typeof openDirectory>;

/** Opens the directory of a single-group node. */
export function* openStorage(options: Arguments[0] & Omit<Arguments[1], "number">): Task<NodeStorage> {
  const directory = yield* openDirectory(options, { ...options, number: GROUP });
  return directory.storageOf(GROUP);
}
