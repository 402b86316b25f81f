/** Starts and stops a scrub of all drives. */
import { formatBytes } from "@cfs/core/format";
import { limitReaders } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { call } from "../api.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { useTyped } from "./fields.tsx";
import { commandLine, flagWords } from "./typed.ts";

function StartForm(): JSX.Element {
  const rate = useTyped("", limitReaders.rate, 0);
  const speed = rate.value ? `at up to ${formatBytes(rate.value)}/s` : "at full speed, which slows other work down";
  return (
    <ActionForm
      effect={`The servers read and verify all data ${speed}. They repair what is wrong.`}
      command={commandLine("admin scrub", ...flagWords({ rate: rate.text }))}
      isReady={rate.value !== undefined}
      submit="Start"
      run={() =>
        call("scrub", { bytesPerSecondMax: rate.value ?? 0 }).then(
          () => "The scrub has begun, and goes on if you leave. This panel and the page Events get its result.",
        )
      }
    >
      <Field label="Bytes per second" hint="Such as 50M; empty for no limit" {...rate.props} />
    </ActionForm>
  );
}

export function ScrubAction({ isRunning }: { readonly isRunning: boolean }): JSX.Element {
  return isRunning ? (
    <Action call="scrubStop" label="Stop the scrub" title="Stop the scrub">
      <ActionForm
        effect="The scrub ends without a result. The automatic scrub goes on."
        command="cfs admin scrub --stop"
        submit="Stop"
        run={() => call("scrubStop", {}).then(({ isStopped }) => (isStopped ? "The scrub is stopped." : "No scrub ran any more."))}
      />
    </Action>
  ) : (
    <Action call="scrub" label="Start a scrub" title="Start a scrub">
      <StartForm />
    </Action>
  );
}
