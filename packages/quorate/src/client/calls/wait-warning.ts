/**
 * Some calls, such as locks and watches, wait indefinitely. To keep an outage from looking like a hang, the store warns when its
 * requests have been failing for a while.
 */

const WARN_AFTER_MS = 10_000;

export class WaitWarning {
  #failingSince: number | null = null;
  #hasWarned = false;
  readonly #warn: (message: string) => void;

  constructor(warn: (message: string) => void) {
    this.#warn = warn;
  }

  /** Called when a server has responded. */
  served(): void {
    this.#failingSince = null;
    this.#hasWarned = false;
  }

  failed(reason: string): void {
    const now = performance.now();
    this.#failingSince ??= now;
    if (this.#hasWarned || now - this.#failingSince < WARN_AFTER_MS) return;
    this.#hasWarned = true;
    this.#warn(`the cluster has been unavailable for ${WARN_AFTER_MS / 1000} s, still retrying: ${reason}`);
  }
}
