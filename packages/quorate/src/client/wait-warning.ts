/**
 * Some calls wait without a limit, for a lock or for the next change. Callers can't see what a promise waits for, so a warning
 * says when no server has been useful for a while.
 */
import { warn } from "./warnings.js";

const WARN_AFTER_MS = 10_000;

export class WaitWarning {
  #failingSince: number | null = null;
  #hasWarned = false;

  /** A server has answered. */
  served(): void {
    this.#failingSince = null;
    this.#hasWarned = false;
  }

  failed(reason: string): void {
    const now = performance.now();
    this.#failingSince ??= now;
    if (this.#hasWarned || now - this.#failingSince < WARN_AFTER_MS) return;
    this.#hasWarned = true;
    warn(`the cluster has been unavailable for ${WARN_AFTER_MS / 1000} s, still retrying: ${reason}`);
  }
}
