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
  readonly command: string;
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
const focus = (element: HTMLElement | null): void => element?.focus();

export function ActionForm({ effect, command, destroys, isReady = true, submit, run, children }: ActionFormProps): JSX.Element {
  const client = useQueryClient();
  const [typed, setTyped] = useState("");
  const refresh = (): void => void client.invalidateQueries().catch(reportError);
  const change = useMutation<ComponentChildren, CallError>({ mutationFn: run, onSettled: refresh });
  if (change.isSuccess)
    return (
      <div class="form">
        <div class="form" role="status">
          {change.data}
        </div>
        <div class="buttons">
          <button type="button" class="button" ref={focus} onClick={close}>
            Close
          </button>
        </div>
      </div>
    );
  const mayRun = isReady && !change.isPending && (destroys === undefined || typed.trim() === shown(destroys).trim());
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (mayRun) change.mutate();
  };
  return (
    <form class="form" onSubmit={onSubmit}>
      {children}
      <div class={`effect ${destroys === undefined ? "note" : "critical"}`}>{effect}</div>
      <Command text={command} />
      {destroys !== undefined && <Field label={`Type ${shown(destroys)} to confirm`} value={typed} onInput={setTyped} />}
      <div role="alert">{change.error !== null && <Failure error={change.error} />}</div>
      <div class="buttons">
        <button type="button" onClick={close}>
          Cancel
        </button>
        <button type="submit" class="button" aria-disabled={!mayRun}>
          {change.isPending ? "Working…" : submit}
        </button>
      </div>
    </form>
  );
}

interface FieldProps {
  readonly label: string;
  readonly value: string;
  readonly onInput: (value: string) => void;
  readonly hint?: string;
}

export function Field({ label, value, onInput, hint }: FieldProps): JSX.Element {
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
        aria-describedby={`${id}-hint`}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
      <small id={`${id}-hint`}>{hint}</small>
    </div>
  );
}
