/**
 * What files and names should be: the sequential model of what mounts do to them.
 *
 * A file is a row of records, each written at once and filled with one number; a state is a string
 * with a character for each. So is the directory: a character for each name, which says what lies
 * there, and 0 for nothing.
 */
import type { Model } from "../../linearizability/index.ts";

export type Input =
  | { readonly kind: "append"; readonly file: number; readonly value: number }
  | { readonly kind: "put"; readonly file: number; readonly at: number; readonly value: number }
  | { readonly kind: "cut"; readonly file: number; readonly count: number }
  | { readonly kind: "read"; readonly file: number }
  | { readonly kind: "size"; readonly file: number }
  | { readonly kind: "create"; readonly name: number; readonly value: number }
  /** A file comes from lost+found, and replaces what has the name. */
  | { readonly kind: "place"; readonly name: number; readonly value: number }
  | { readonly kind: "unlink"; readonly name: number }
  | { readonly kind: "rename"; readonly name: number; readonly to: number }
  | { readonly kind: "lookup"; readonly name: number }
  /** Whether a listing has the name, 1 or 0. Each name of a listing may be from another moment. */
  | { readonly kind: "listed"; readonly name: number };

/** What a read found, as a state; a size; or a word for how a change ended. */
export type Output = string | number;

export const done = "done";
export const exists = "exists";
export const missing = "missing";

export const mountModel: Model<string, Input, Output> = {
  initial: "",
  objectOf: (input) => ("file" in input ? `file ${input.file}` : "names"),
  keyOf: (state) => state,
  step: (state, input, output) => {
    const { after, output: right } = "file" in input ? stepFile(state, input) : stepNames(state, input);
    return output === null || output === right ? after : null;
  },
};

interface Step {
  readonly after: string;
  readonly output: Output;
}

function stepFile(state: string, input: Extract<Input, { readonly file: number }>): Step {
  switch (input.kind) {
    case "append":
      return { after: state + String.fromCharCode(input.value), output: done };
    case "put":
      return { after: withChar(state, input.at, input.value), output: done };
    case "cut":
      return { after: state.slice(0, input.count).padEnd(input.count, "\0"), output: done };
    case "size":
      return { after: state, output: state.length };
    default:
      return { after: state, output: state };
  }
}

function stepNames(state: string, input: Exclude<Input, { readonly file: number }>): Step {
  const found = state.charCodeAt(input.name) || 0;
  if (input.kind === "lookup") return { after: state, output: found };
  if (input.kind === "listed") return { after: state, output: found === 0 ? 0 : 1 };
  if (input.kind === "place") return { after: withChar(state, input.name, input.value), output: done };
  if (input.kind === "create")
    return found === 0 ? { after: withChar(state, input.name, input.value), output: done } : { after: state, output: exists };
  if (found === 0) return { after: state, output: missing };
  const without = withChar(state, input.name, 0);
  return { after: input.kind === "unlink" ? without : withChar(without, input.to, found), output: done };
}

function withChar(state: string, at: number, value: number): string {
  return state.slice(0, at).padEnd(at, "\0") + String.fromCharCode(value) + state.slice(at + 1);
}
