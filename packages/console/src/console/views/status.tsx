/** What is wrong, at the top of every view. */
import { Button, Notice } from "../../ui/components.js";
import type { Finding } from "../diagnosis.js";
import { sentence, visible } from "../format.js";
import { shortName } from "../nodes.js";
import { endSession } from "../session.js";
import { canAct, cluster, consoleAt, failure, linkTo } from "../state.js";
import { askToDisarm } from "./actions.js";
import { Advice } from "./advice.js";

const MAX_LINKS = 5;
const MAX_NAME_LENGTH = 60;

export function Findings({ findings }: { readonly findings: readonly Finding[] }) {
  if (findings.length === 0) return null;
  return (
    <div class="findings stack">
      {findings.map(({ tone, title, detail, remedy, alarm, jobs }) => (
        <Notice key={title} tone={tone} title={title}>
          <p>{detail}</p>
          {jobs !== undefined && (
            <p class="row">
              {jobs.map((job) => (
                <a key={job} class="mono" href={linkTo("jobs", { job })}>
                  {visible(job.slice(0, MAX_NAME_LENGTH))}
                </a>
              ))}
            </p>
          )}
          {remedy !== undefined && (
            <p>
              <b>What to do:</b> <Advice text={remedy} />
            </p>
          )}
          {alarm !== undefined && canAct.value && <Button onClick={() => askToDisarm(alarm)}>Disarm…</Button>}
        </Notice>
      ))}
    </div>
  );
}

export function Disconnected() {
  const state = cluster.value;
  if (failure.value === null) return null;
  const { message, responded } = failure.value;
  const member = state?.servedBy ?? "the member";
  const others = (state?.members ?? []).flatMap(({ name, up, details, clientUrl }) => {
    const url = consoleAt(clientUrl);
    // Every node of `quorate dev` has a console, even if its last report was late.
    const hasConsole = details !== null || (up && state?.processes !== null);
    return name === member || !hasConsole || url === null ? [] : [{ name, url }];
  });
  return (
    <div class="findings">
      <Notice tone="bad" title={responded ? `The request to ${member} failed` : `Disconnected from ${member}`}>
        <p>
          {responded ? sentence(message) : "The member that serves this page does not respond. The cluster may still be healthy."}{" "}
          The page keeps trying
          {state === null ? "." : `, and shows the state at ${new Date(state.nowMs).toLocaleTimeString()} until then.`}
        </p>
        {others.length > 0 && (
          <div class="row">
            {others.slice(0, MAX_LINKS).map(({ name, url }) => (
              <a key={name} class="button" href={url} onClick={endSession}>
                Continue on {shortName(name, 24)}
              </a>
            ))}
          </div>
        )}
      </Notice>
    </div>
  );
}
