/** The health of the cluster, why it is so, and what to run next. It needs no majority. */
import type { Reason, Verdict } from "@cfs/api";
import { counted } from "@cfs/core/format";
import type { JSX } from "preact";
import { useHealth, useNodes } from "../api.ts";
import { Command } from "../parts/command.tsx";
import { Icon } from "../parts/icon.tsx";
import { Loaded, Panel } from "../parts/panel.tsx";
import { sentence, shown } from "../text.ts";

const reasonsAtFirst = 4;

function headline({ level, isServing }: Verdict): string {
  if (!isServing) return "No server serves, so all programs wait";
  return { ok: "All is well", warning: "The cluster works, but needs attention", critical: "The cluster needs you now" }[level];
}

function Reasons({ reasons }: { readonly reasons: readonly Reason[] }): JSX.Element {
  return (
    <ul class="reasons">
      {reasons.map(({ code, subject, level, text, advice, command, manual }) => (
        <li key={`${code} ${subject}`} class={level}>
          <Icon name={level} />
          <div>
            <strong>{sentence(text)}</strong>
            {advice !== "" && <p>{sentence(advice)}</p>}
            {manual !== "" && <small>In the manual: {shown(manual)}</small>}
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
      <Panel title="Health">
        <Loaded answer={{ ...health, data: undefined } as typeof health}>{() => null}</Loaded>
      </Panel>
    );
  }
  const { verdict } = health.data;
  const [first, rest] = [verdict.reasons.slice(0, reasonsAtFirst), verdict.reasons.slice(reasonsAtFirst)];
  return (
    <section class={`panel verdict ${verdict.level}`} aria-label="Health">
      <div class="headline">
        <Icon name={verdict.level} />
        <div>
          <h2>{headline(verdict)}</h2>
          {verdict.mayFail !== null && <p>What may fail now without a loss: {shown(verdict.mayFail.text)}.</p>}
        </div>
      </div>
      {first.length > 0 && <Reasons reasons={first} />}
      {rest.length > 0 && (
        <details>
          <summary>{counted(rest.length, "more reason")}</summary>
          <Reasons reasons={rest} />
        </details>
      )}
    </section>
  );
}
