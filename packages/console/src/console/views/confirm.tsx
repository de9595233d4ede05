/** The dialog that every action passes through, and the message that reports its success. */
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { errorMessage } from "../../../../raft/src/core/error-message.js";
import { Button, Notice } from "../../ui/components.js";
import { UnknownOutcome } from "../api.js";
import { sentence } from "../format.js";
import { refresh } from "../poll.js";

/** Reads a field of the dialog's form. An unchecked box reads as an empty string. */
export type Field = (name: string) => string;

export interface Question {
  readonly title: string;
  /** The consequences, and any form fields. */
  readonly body: ComponentChildren;
  /** The label of the button that confirms. */
  readonly verb: string;
  readonly destructive?: boolean;
  /** The action changes nothing, so the dialog may be closed while it runs. Any other action must show its outcome first. */
  readonly isAbortable?: boolean;
  /** Resolves with a message that says what was done. `closed` is aborted when the dialog closes. */
  readonly run: (field: Field, closed: AbortSignal) => Promise<string>;
}

const OUTCOME_MS = 6000;

const question = signal<Question | null>(null);
const outcome = signal<{ readonly message: string } | null>(null);

export function ask(next: Question): void {
  question.value = next;
}

export function Confirmation() {
  return question.value === null ? null : <Dialog {...question.value} />;
}

function Dialog({ title, body, verb, destructive = false, isAbortable = false, run }: Question) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<{ readonly text: string; readonly isUnknown: boolean } | null>(null);
  const [closing] = useState(() => new AbortController());
  const staysOpen = isBusy && !isAbortable;
  // The browser moves the focus to the first field, or to Cancel, and restores it when the dialog closes.
  useLayoutEffect(() => dialog.current?.showModal(), []);
  // After Back or Forward, the question would be about something that the page no longer shows.
  useLayoutEffect(() => addEventListener("popstate", () => dialog.current?.requestClose(), { signal: closing.signal }), []);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    const data = new FormData(form);
    setBusy(true);
    setError(null);
    try {
      outcome.value = { message: await run((name) => (data.get(name) as string | null) ?? "", closing.signal) };
      dialog.current?.close();
    } catch (thrown) {
      setError({ text: sentence(errorMessage(thrown)), isUnknown: thrown instanceof UnknownOutcome });
    }
    setBusy(false);
    refresh();
  };
  return (
    <dialog
      ref={dialog}
      class="panel"
      aria-labelledby="question"
      onCancel={(event) => staysOpen && event.preventDefault()}
      onClose={() => {
        closing.abort();
        question.value = null;
      }}
    >
      <form
        class="stack"
        onSubmit={(event) => {
          event.preventDefault();
          if (!isBusy) void submit(event.currentTarget);
        }}
      >
        <h2 id="question">{title}</h2>
        {body}
        {error !== null && (
          <Notice tone="bad" title={error.isUnknown ? "The outcome is unknown" : "The action failed"}>
            {error.text} {error.isUnknown && "The action may still take effect, so check before you repeat it."}
          </Notice>
        )}
        <div class="row">
          <Button disabled={staysOpen} onClick={() => dialog.current?.close()}>
            Cancel
          </Button>
          <Button type="submit" variant={destructive ? "danger" : "primary"} aria-disabled={isBusy}>
            {isBusy ? "Working…" : verb}
          </Button>
        </div>
      </form>
    </dialog>
  );
}

export function Outcome() {
  const current = outcome.value;
  useEffect(() => {
    const timer = setTimeout(() => {
      outcome.value = null;
    }, OUTCOME_MS);
    return () => clearTimeout(timer);
  }, [current]);
  return (
    <div class="outcome" aria-live="polite">
      {current !== null && <Notice tone="good" title={current.message} />}
    </div>
  );
}
