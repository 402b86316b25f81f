/** The one shape of a change: its fields, its effect, its command line, and then its result. */
import { useMutation, useQueryClient } from "@tanstack/preact-query";
import type { ComponentChildren, JSX } from "preact";
import { useId, useState } from "preact/hooks";
import type { CallError } from "../api.ts";
import { shown } from "../text.ts";
import { Command } from "./command.tsx";
import { Failure } from "./panel.tsx";

interface ActionFormProps {
  /** What will happen, with the figures of this cluster. */
  readonly effect: ComponentChildren;
  /** It does the same in a terminal. */
  readonly command: string | readonly string[];
  /** For a change that destroys: the name that the person must type. */
  readonly destroys?: string | undefined;
  /** False while a field is missing or wrong, or the effect is not known. */
  readonly isReady?: boolean;
  readonly submit: string;
  /** Makes the change. The dialog then shows what it returns. */
  readonly run: () => Promise<ComponentChildren>;
  readonly children?: ComponentChildren;
}

const close = ({ currentTarget }: { readonly currentTarget: Element }): void => currentTarget.closest("dialog")?.close();
const reveal = (element: HTMLElement | null): void => element?.scrollIntoView({ block: "nearest" });
const focus = (element: HTMLElement | null): void => element?.focus();

/** Unless the servers have refused, the change may have happened. */
function Outcome({ error }: { readonly error: CallError }): JSX.Element {
  const isUnknown = ["UNREACHABLE", "TIMED_OUT", "INTERRUPTED"].includes(error.code);
  return (
    <div role="alert" ref={reveal}>
      <Failure error={error} />
      {isUnknown && <strong>It is not known whether the change was made. Close this dialog and look, before you try again.</strong>}
    </div>
  );
}

export function ActionForm({ effect, command, destroys, isReady = true, submit, run, children }: ActionFormProps): JSX.Element {
  const client = useQueryClient();
  const id = useId();
  const [typed, setTyped] = useState("");
  const refresh = (): void => void client.invalidateQueries().catch(reportError);
  // A result can hold a secret, so no cache keeps it. The hook takes new options only after a
  // paint, so `run` comes with the submit: a quick Enter would send the fields as they were before.
  const change = useMutation<ComponentChildren, CallError, typeof run>({ mutationFn: (now) => now(), onSettled: refresh, gcTime: 0 });
  if (change.isSuccess)
    return (
      <div class="form">
        <div class="form" role="status" id={id}>
          {change.data}
        </div>
        <div class="buttons">
          <button type="button" class="button" aria-describedby={id} ref={focus} onClick={close}>
            Close
          </button>
        </div>
      </div>
    );
  const mayRun = isReady && !change.isPending && (destroys === undefined || typed.trim() === shown(destroys).trim());
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (mayRun) change.mutate(run);
  };
  return (
    <form class="form" onSubmit={onSubmit} aria-busy={change.isPending}>
      {children}
      <div class={`effect ${destroys === undefined ? "note" : "critical"}`} aria-live="polite">
        {change.isPending ? "The servers are making the change. They go on if you leave." : effect}
      </div>
      <Command text={command} />
      {destroys !== undefined && <Field label={`Type ${shown(destroys)} to confirm`} value={typed} onInput={setTyped} />}
      {change.error !== null && <Outcome error={change.error} />}
      <div class="buttons">
        <button type="button" onClick={close}>
          {change.isPending ? "Close and let it run" : "Cancel"}
        </button>
        <button type="submit" class={`button ${destroys === undefined ? "" : "destroys"}`} aria-disabled={!mayRun}>
          {change.isPending ? "Working…" : submit}
        </button>
      </div>
    </form>
  );
}

/** The longest path, with each byte as an escape. */
const fieldCharsMax = 16_384;

interface FieldProps {
  readonly label: string;
  readonly value: string;
  readonly onInput: (value: string) => void;
  readonly hint?: string;
  /** Why the value is wrong. It takes the place of the hint. */
  readonly problem?: string;
}

export function Field({ label, value, onInput, hint, problem = "" }: FieldProps): JSX.Element {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input
        id={id}
        value={value}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        maxLength={fieldCharsMax}
        aria-invalid={problem !== ""}
        aria-describedby={`${id}-hint`}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
      <small id={`${id}-hint`}>{shown(problem) || hint}</small>
    </div>
  );
}
