/** The login form. It is a modal dialog, so that the view and any unfinished edit below it survive an expired login. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { errorMessage } from "../../../../raft/src/core/error-message.js";
import "./login.css";
import { Button, Notice } from "../../ui/components.js";
import { logIn, NoResponse } from "../api.js";
import { sentence } from "../format.js";
import { refresh } from "../poll.js";
import { needsLogin } from "../session.js";
import { viewer } from "../state.js";

export function Login() {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<string | null>(null);
  const previous = viewer.value?.user ?? null;
  const open = (): void => dialog.current?.showModal();
  useLayoutEffect(open, []);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    const data = new FormData(form);
    const credentials = { user: data.get("user") as string, password: data.get("password") as string };
    setBusy(true);
    setError(null);
    try {
      await logIn(credentials);
      // The page holds data that another user may not be allowed to see.
      if (viewer.value !== null && previous !== credentials.user) return location.reload();
      needsLogin.value = false;
      refresh();
    } catch (thrown) {
      setError(explain(thrown));
      form.querySelector<HTMLInputElement>('[name="password"]')?.select();
    }
    setBusy(false);
  };
  return (
    <dialog ref={dialog} class="panel login" aria-labelledby="login" onCancel={(event) => event.preventDefault()} onClose={open}>
      <form
        class="stack"
        onSubmit={(event) => {
          event.preventDefault();
          if (!isBusy) void submit(event.currentTarget);
        }}
      >
        <h2 id="login">Log in to the Quorate console</h2>
        <p class="muted">
          {previous === null ? "This cluster requires authentication." : "Your login has expired. Log in again to continue."}
        </p>
        <label class="stack">
          User name
          <input
            class="input"
            name="user"
            defaultValue={previous ?? ""}
            autocomplete="username"
            autocapitalize="none"
            spellcheck={false}
            required
          />
        </label>
        <label class="stack">
          Password
          <input class="input" name="password" type="password" autocomplete="current-password" required />
        </label>
        {!isSecureContext && (
          <Notice tone="warn" title="This connection is not encrypted">
            Anyone on the network can read your password. Use TLS or an SSH tunnel.
          </Notice>
        )}
        {error !== null && (
          <Notice tone="bad" title="The login failed">
            {error}
          </Notice>
        )}
        <div class="row">
          <Button type="submit" variant="primary" aria-disabled={isBusy}>
            {isBusy ? "Logging in…" : "Log in"}
          </Button>
        </div>
      </form>
    </dialog>
  );
}

function explain(error: unknown): string {
  const message = errorMessage(error);
  if (error instanceof NoResponse) return "The member did not respond. Try again, or open the console of another member.";
  if (message.includes("authentication failed")) return "The user name or the password is wrong.";
  if (message.includes("too many requests")) return "The member is busy with other logins. Try again in a moment.";
  if (/no leader|timed out/.test(message))
    return "A login needs a leader, and the cluster has none. Check that a majority of the members is running.";
  return sentence(message);
}
