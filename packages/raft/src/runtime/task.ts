/**
 * Sequential code over callback ports. Opening a log or writing a snapshot takes a long series of disk operations. Callbacks would make
 * that unreadable, and promises would make it impossible to replay. A task is a generator that yields operations, each of which resumes
 * it on completion, even synchronously. There are no queues, promises or timers, so only the code and the ports' callbacks determine the
 * order of effects.
 *
 *     runTask(function* () {
 *       const file = yield* call<DiskFile>((done) => disk.open("identity", "read", done));
 *       const bytes = yield* call<Uint8Array>((done) => file.read(0, 4096, done));
 *       yield* perform((done) => file.close(done));
 *       return bytes;
 *     }, (error, bytes) => console.log(error ?? bytes));
 */
/** An asynchronous operation, which calls its callback once with an error or a result. */
export type Operation = (done: (error: Error | null, result: unknown) => void) => void;

/** A chunk of work made of operations, with a result of type T. */
export type Task<T> = Generator<Operation, T, unknown>;

/** @internal Runs one operation that has a result. Throws its error inside the task. */
export function* call<T>(start: (done: (error: Error | null, result: T | null) => void) => void): Task<T> {
  return (yield start) as T;
}

/** Runs one operation without a result. Throws its error inside the task. */
export function* perform(start: (done: (error: Error | null) => void) => void): Task<void> {
  yield start as Operation;
}

interface Completed {
  readonly error: Error | null;
  readonly value: unknown;
}

/**
 * Runs a task to completion. `finished` is called once, with its result or with any error, including one thrown while creating
 * the task.
 */
export function runTask<T>(body: () => Task<T>, finished: (error: Error | null, result: T | null) => void): void {
  let task: Task<T>;
  try {
    task = body();
  } catch (thrown) {
    return finished(asError(thrown), null);
  }
  // Synchronous completions are handled in a loop, not by recursion, so that a long task cannot overflow the stack.
  const drive = (error: Error | null, value: unknown): void => {
    for (let completed: Completed | null = { error, value }; completed !== null;) {
      let step: IteratorResult<Operation, T>;
      try {
        step = completed.error === null ? task.next(completed.value) : task.throw(completed.error);
      } catch (thrown) {
        return finished(asError(thrown), null);
      }
      if (step.done === true) return finished(null, step.value);
      let isSynchronous = true;
      let next = null as Completed | null;
      step.value((operationError, result) => {
        if (isSynchronous) next = { error: operationError, value: result };
        else drive(operationError, result);
      });
      isSynchronous = false;
      completed = next;
    }
  };
  drive(null, undefined);
}

export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/** Runs tasks one at a time, in submission order. */
export class OneByOne {
  readonly #waiting: (() => void)[] = [];
  isBusy = false;

  run(body: () => Task<unknown>, finished: (error: Error | null) => void): void {
    this.#waiting.push(() =>
      runTask(body, (error) => {
        finished(error);
        this.#next();
      }),
    );
    if (!this.isBusy) this.#next();
  }

  /** Calls back once the tasks that have been submitted so far have finished. */
  whenIdle(done: () => void): void {
    this.run(function* () {}, done);
  }

  #next(): void {
    const next = this.#waiting.shift();
    this.isBusy = next !== undefined;
    next?.();
  }
}

/**
 * Runs tasks with at most `max` in flight, and returns their results in order. The first error is thrown once the other tasks
 * have finished.
 */
export function* together<T>(bodies: readonly (() => Task<T>)[], max = 16): Task<readonly T[]> {
  const results: T[] = [];
  const left = bodies.entries();
  let failure: Error | null = null;
  const work = function* (): Task<void> {
    for (const [index, body] of left) {
      if (failure !== null) return;
      results[index] = yield* body();
    }
  };
  yield* perform((done) => {
    let running = Math.max(1, Math.min(max, bodies.length));
    const ended = (error: Error | null): void => {
      failure ??= error;
      running -= 1;
      if (running === 0) done(failure);
    };
    for (let count = running; count > 0; count -= 1) runTask(work, ended);
  });
  return results;
}
