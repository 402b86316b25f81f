/**
 * The sequential model of what many writers share. An object is a row of cells with a number each:
 * the records of a file, some names, or one attribute. 0 is a hole or a missing name.
 */
import type { Model, Operation } from "../../linearizability/index.ts";

export type Call =
  | { readonly kind: "put" | "add" | "create"; readonly at: number; readonly value: number }
  | { readonly kind: "append"; readonly value: number }
  /** "read" is -1 behind the end, where "get" is 0. "has" is 1 or 0. */
  | { readonly kind: "get" | "read" | "has" | "cut" | "remove"; readonly at: number }
  | { readonly kind: "rename"; readonly at: number; readonly to: number }
  | { readonly kind: "size" };

export type Input = Call & { readonly object: string };
/** What a query has found, or "done", or the code of an error. */
export type Output = number | string;

/** In this object the first name is a directory, and the other names lie in it. */
export const nest = "nest";
export const file = "file";
/** All appends have it, so their order does not matter. */
export const appendedValue = 1;
export const done = "done";

export function isQuery({ kind }: Call): boolean {
  return kind === "get" || kind === "read" || kind === "has" || kind === "size";
}

export const cellModel: Model<string, Input, Output> = {
  initial: "",
  objectOf: ({ object }) => object,
  keyOf: (state) => state,
  step: (state, input, output) => {
    const [after, right] = step(state, input);
    return output === null || output === right ? after : null;
  },
};

type Deed = Operation<Input, Output>;

/**
 * Divides the file into its size and its records. In one search, each write that has waited long
 * would double the orders of all others. An append fills only holes, so a record takes it for one.
 */
export function withFileDivided(operations: readonly Deed[]): Deed[] {
  const written = new Set(operations.flatMap(({ input }) => (input.object === file && input.kind === "put" ? [input.at] : [])));
  return operations.flatMap((operation): Deed[] => {
    const { input, output } = operation;
    if (input.object !== file || input.kind === "size") return [operation];
    if (input.kind === "append") return [{ ...operation, input: { ...input, value: 0 } }];
    const put = (at: number, value: number): Deed => ({ ...operation, input: { object: `record ${at}`, kind: "put", at: 0, value } });
    if (input.kind === "put") return [{ ...operation, input: { ...input, value: 0 } }, put(input.at, input.value)];
    if (input.kind === "cut") return [operation, ...[...written].filter((at) => at >= input.at).map((at) => put(at, 0))];
    const value = output === -1 || output === appendedValue ? 0 : output;
    const got: Deed = { ...operation, input: { object: `record ${input.at}`, kind: "get", at: 0 }, output: value };
    return input.kind === "read" ? [{ ...operation, output: output === -1 ? -1 : 0 }, got] : [got];
  });
}

function step(state: string, input: Input): [string, Output] {
  if (input.kind === "size") return [state, state.length];
  if (input.kind === "append") return [withCell(state, state.length, input.value), done];
  const { at } = input;
  const [found, isNest] = [state.charCodeAt(at) || 0, input.object === nest];
  switch (input.kind) {
    case "get":
      return [state, found];
    case "read":
      return [state, at < state.length ? found : -1];
    case "has":
      return [state, Math.sign(found)];
    case "cut":
      return [state.slice(0, at).padEnd(at, "\0"), done];
    case "put":
      return [withCell(state, at, input.value), done];
    case "add":
      return [withCell(state, at, found + input.value), done];
    case "create":
      if (isNest && at > 0 && !state.charCodeAt(0)) return [state, "NOT_FOUND"];
      return found === 0 ? [withCell(state, at, input.value), done] : [state, "EXISTS"];
    case "remove":
      if (isNest && at === 0 && state.slice(1).replaceAll("\0", "") !== "") return [state, "NOT_EMPTY"];
      return found === 0 ? [state, "NOT_FOUND"] : [withCell(state, at, 0), done];
    case "rename":
      if (found === 0) return [state, "NOT_FOUND"];
      return [state.charCodeAt(input.to) === found ? state : withCell(withCell(state, at, 0), input.to, found), done];
  }
}

function withCell(state: string, at: number, value: number): string {
  return state.slice(0, at).padEnd(at, "\0") + String.fromCharCode(value) + state.slice(at + 1);
}
