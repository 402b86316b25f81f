/** The health of the cluster, why it is so, and what to run next. It needs no majority. */
import type { Problem, Reason, Verdict } from "@cfs/api";
import { problemsOf, shownLevel } from "@cfs/api/problems";
import { counted } from "@cfs/core/format";
import type { JSX } from "preact";
import { ReasonAction } from "../actions/drives.tsx";
import { useHealth, useNodes } from "../api.ts";
import { Command } from "../parts/command.tsx";
import { Icon } from "../parts/icon.tsx";
import { ManualLink, Sentence } from "../parts/manual.tsx";
import { LoadedPanel } from "../parts/panel.tsx";
import { shown } from "../text.ts";

const problemsAtFirst = 4;
const perKindMax = 3;

function headline({ level, isServing }: Verdict): string {
  if (!isServing) return "No server serves, so all programs wait";
  return { ok: "All is well", warning: "The cluster works, but needs attention", critical: "The cluster needs you now" }[level];
}

function Consequences({ reasons }: { readonly reasons: readonly Reason[] }): JSX.Element {
  return (
    <ul class="consequences" aria-label="Consequences">
      {[...Map.groupBy(reasons, ({ code }) => code).values()].map((kind) => (
        <>
          {kind.slice(0, perKindMax).map(({ level, text, advice }) => (
            <li class={level}>
              <Sentence text={text} /> <Sentence text={advice} />
            </li>
          ))}
          {kind.length > perKindMax && <li>And {kind.length - perKindMax} more of this kind.</li>}
        </>
      ))}
    </ul>
  );
}

function Problems({ problems }: { readonly problems: readonly Problem[] }): JSX.Element {
  return (
    <ul class="reasons">
      {problems.map(({ level, head: { code, subject, text, advice, command, manual }, consequences }) => (
        <li key={`${code} ${subject}`} class={level}>
          <Icon name={level} />
          <div>
            <strong>
              <Sentence text={text} />
            </strong>
            {advice !== "" && (
              <p>
                <Sentence text={advice} />
              </p>
            )}
            {consequences.length > 0 && <Consequences reasons={consequences} />}
            {manual !== "" && <ManualLink page={manual}>Read more in the manual</ManualLink>}
            <ReasonAction code={code} subject={subject} />
          </div>
          {command !== "" && <Command text={command} />}
        </li>
      ))}
    </ul>
  );
}

export function VerdictPanel(): JSX.Element | null {
  const [health, nodes] = [useHealth(), useNodes()];
  // The frame says that the server is gone. Its last verdict would contradict that.
  if (nodes.error?.status === 0) return null;
  if (health.data === undefined || health.isError) {
    return (
      <LoadedPanel title="Health" answer={{ ...health, data: undefined } as typeof health}>
        {() => null}
      </LoadedPanel>
    );
  }
  const { verdict } = health.data;
  const level = shownLevel(verdict);
  const problems = problemsOf(verdict.reasons);
  // Many warnings of one kind must not fold another kind away.
  const isNewKind = (one: Problem): boolean => problems.find(({ head }) => head.code === one.head.code) === one;
  const first = problems.filter((one, at) => at < problemsAtFirst || (one.level !== "note" && isNewKind(one)));
  const rest = problems.filter((one) => !first.includes(one));
  return (
    <section class={`panel verdict ${level}`} aria-label="Health">
      <div class="headline">
        <Icon name={level} />
        <div>
          <h2>{headline(verdict)}</h2>
          {verdict.mayFail !== null && <p>What may fail now without a loss: {shown(verdict.mayFail.text)}.</p>}
        </div>
      </div>
      {first.length > 0 && <Problems problems={first} />}
      {rest.length > 0 && (
        <details>
          <summary>{counted(rest.length, "more reason")}</summary>
          <Problems problems={rest} />
        </details>
      )}
    </section>
  );
}
