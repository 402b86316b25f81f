/**
 * Checks a request against the limits that the .proto files state beside its fields.
 *
 * Invariant: an error names the field and the sizes, never the value, which can be a secret.
 */
import { CfsError } from "@cfs/core";
import protobuf from "protobufjs";
import { optionsOf } from "./proto-files.ts";

export function mustBeInLimits(type: protobuf.Type, message: Readonly<Record<string, unknown>>): void {
  for (const field of type.fieldsArray) {
    const value = message[field.name];
    if (value === undefined || value === null) continue;
    const items: readonly unknown[] = Array.isArray(value) ? value : [value];
    if (field.repeated) mustBeAtMost(field, items.length, optionsOf(field)["(count_max)"] ?? 0, " items");
    for (const item of items) checkValue(field, item);
  }
}

function checkValue(field: protobuf.Field, value: unknown): void {
  const { resolvedType: type } = field;
  const { "(max)": max, "(values)": values } = optionsOf(field);
  if (type instanceof protobuf.Type) mustBeInLimits(type, value as Record<string, unknown>);
  else if (type instanceof protobuf.Enum) {
    if (typeof value !== "string") throw invalid(field, `is none of ${Object.keys(type.values).join(", ")}`);
  } else if (values !== undefined) {
    if (!values.split(" ").includes(value as string)) throw invalid(field, `is none of ${values.replaceAll(" ", ", ")}`);
  } else if (typeof value === "number") mustBeAtMost(field, value, max ?? Number.MAX_SAFE_INTEGER, "");
  else if (typeof value !== "boolean") mustBeAtMost(field, Buffer.byteLength(value as string | Uint8Array), max ?? 0, " bytes");
}

function mustBeAtMost(field: protobuf.Field, size: number, max: number, unit: string): void {
  if (size > max) throw invalid(field, `${unit === "" ? "is" : "has"} ${size}${unit}, and the limit is ${max}`);
}

function invalid({ parent, name }: protobuf.Field, problem: string): CfsError {
  return new CfsError("INVALID", `${name} of ${parent?.name ?? ""} ${problem}`, {
    details: { next: "correct this value, and call again" },
  });
}
