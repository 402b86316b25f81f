/** The fields that several forms have. */
import type { Tenant } from "@cfs/api";
import type { JSX } from "preact";
import { useId, useState } from "preact/hooks";
import { useCall } from "../api.ts";
import { reading } from "./typed.ts";
import type { Reading } from "./typed.ts";

export interface Typed<Value> {
  readonly text: string;
  /** Undefined while the text is wrong or missing. */
  readonly value: Reading<Value>["value"] | undefined;
  /** For its `Field`. */
  readonly props: { readonly value: string; readonly onInput: (text: string) => void; readonly problem: string };
}

export const directoryHint = "From the root of the file system, without the mount point";

export function useTyped<Value>(first: string, parse: (text: string) => Value, ifEmpty?: Value): Typed<Value> {
  const [text, onInput] = useState(first);
  const { value, problem } = reading(() => (text.trim() === "" ? ifEmpty : parse(text)));
  return { text, value, props: { value: text, onInput, problem } };
}

interface InputProps<Value> {
  readonly label: string;
  readonly value: Value;
  readonly onInput: (value: Value) => void;
}

type SelectProps<Word> = InputProps<Word> & { readonly options: readonly (readonly [Word, string])[] };

export function Select<Word extends string>({ label, value, onInput, options }: SelectProps<Word>): JSX.Element {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} value={value} onChange={(event) => onInput(event.currentTarget.value as Word)}>
        {options.map(([word, text]) => (
          <option key={word} value={word}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

export function Check({ label, value, onInput }: InputProps<boolean>): JSX.Element {
  return (
    <label class="check">
      <input type="checkbox" checked={value} onChange={(event) => onInput(event.currentTarget.checked)} />
      {label}
    </label>
  );
}

export function TenantSelect({ value, onInput }: Omit<InputProps<Tenant | undefined>, "label">): JSX.Element {
  const tenants = useCall("tenantList", {}, { everyMs: 30_000 }).data?.tenants ?? [];
  const options = [["", "None"] as const, ...tenants.map(({ name }) => [name, name] as const)];
  return (
    <Select
      label="Tenant"
      value={value?.name ?? ""}
      options={options}
      onInput={(word) => onInput(tenants.find(({ name }) => name === word))}
    />
  );
}
