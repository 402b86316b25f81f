/**
 * Checks that JSON has the fields and types of a message. protobufjs would convert instead: it
 * takes "false" for true and 2 ** 32 + 1 for 1, and drops a field whose name is misspelled.
 *
 * Invariant: an error never has a value, which can be a secret.
 */
import { CfsError, shownText } from "@cfs/core";
import protobuf from "protobufjs";

const wholeRanges: Readonly<Record<string, readonly [number, number]>> = {
  uint32: [0, 2 ** 32 - 1],
  int32: [-(2 ** 31), 2 ** 31 - 1],
  uint64: [0, Number.MAX_SAFE_INTEGER],
  int64: [Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER],
};

function invalid(problem: string): CfsError {
  return new CfsError("INVALID", problem, { details: { next: "correct the request; after an upgrade, load the page again" } });
}

/** What the value should have been; null if it fits. */
function expectedOf({ type, resolvedType }: protobuf.Field, value: unknown): string | null {
  if (resolvedType instanceof protobuf.Enum) {
    const names = Object.keys(resolvedType.values);
    return names.some((name) => name === value) ? null : `one of ${names.join(", ")}`;
  }
  if (type === "bool") return typeof value === "boolean" ? null : "true or false";
  if (type === "string" || type === "bytes") return typeof value === "string" && value.isWellFormed() ? null : "a text";
  if (typeof value !== "number" || !Number.isFinite(value)) return "a number";
  const range = wholeRanges[type];
  if (range === undefined) return null;
  return Number.isInteger(value) && value >= range[0] && value <= range[1] ? null : `a whole number from ${range[0]} to ${range[1]}`;
}

export function mustHaveFields(type: protobuf.Type, json: unknown): void {
  if (typeof json !== "object" || json === null || Array.isArray(json)) throw invalid(`a ${type.name} is a JSON object`);
  for (const [name, value] of Object.entries<unknown>({ ...json })) {
    const field = type.fieldsArray.find((known) => known.name === name);
    if (field === undefined) throw invalid(`${type.name} has no field "${shownText(name.slice(0, 64))}"`);
    if (field.repeated !== Array.isArray(value)) throw invalid(`${name} of ${type.name} must ${field.repeated ? "" : "not "}be a list`);
    const inner = field.resolvedType instanceof protobuf.Type ? field.resolvedType : null;
    if (inner !== null && value === null) continue;
    for (const item of [value].flat()) {
      if (inner !== null) mustHaveFields(inner, item);
      const expected = inner === null ? expectedOf(field, item) : null;
      if (expected !== null) throw invalid(`${name} of ${type.name} must be ${expected}`);
    }
  }
}
