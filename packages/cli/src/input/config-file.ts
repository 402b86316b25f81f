/**
 * Configuration files in YAML. Only commands that have such a file load this one and its libraries.
 *
 * Invariant: a file is read whole or refused whole. An error names the file, the line and the key.
 * An unknown key is an error, because a misspelt key would be found only when it was needed.
 */
import { parseSwitch, readConfigText, UsageError } from "@cfs/core";
import { type Document, isNode, LineCounter, type SchemaOptions } from "yaml";
import { z } from "zod";
import { fromNodeError } from "../node-error.ts";
import { boundedDocument, valueOf } from "./bounded-yaml.ts";

const noValue = 'it has no value, because YAML reads ~, null and an empty place as "nothing"; for your home, write ~/';

export type Complain = (path: readonly PropertyKey[], message: string) => never;

export interface YamlFile {
  readonly document: Document;
  readonly value: unknown;
  readonly errorAt: (offset: number, message: string) => UsageError;
  readonly complain: Complain;
}

export function configText(file: string): string {
  try {
    return readConfigText(file);
  } catch (reason) {
    throw fromNodeError(reason, `the configuration file ${file}`);
  }
}

/** Some ordinary values are syntax in YAML, and the library's message does not name the cure. */
function hintAt(text: string, offset: number): string {
  const line = text.slice(text.lastIndexOf("\n", offset - 1) + 1).split("\n", 1)[0] ?? "";
  if (line.includes("\u00A0")) return "; this line has a no-break space, so type its blanks again";
  if (line.startsWith("```")) return "; remove the lines with ```";
  const [value] = /\[[\da-f.]{0,4}:[\da-f:.]{0,45}\]:\d+|\*(?![\w"'])/i.exec(line) ?? [];
  return value === undefined ? "" : `; put ${value} in quotes: "${value}"`;
}

/** `file` and `next` are for messages. */
export function parseYaml(text: string, file: string, next: string, options: SchemaOptions = {}): YamlFile {
  const lines = new LineCounter();
  const errorAt = (offset: number, message: string): UsageError =>
    new UsageError(`${file}:${Math.max(1, lines.linePos(offset).line)}: ${message}`, next);
  const document = boundedDocument(text, options, lines, (offset, message) => {
    throw errorAt(offset, message + hintAt(text, offset));
  });
  const complain: Complain = (path, message) => {
    const node = path.map((_, index) => document.getIn(path.slice(0, index + 1), true)).findLast(isNode);
    const key = path.findLast((part) => typeof part === "string");
    throw errorAt(node?.range?.[0] ?? 0, key === undefined ? message : `"${key}": ${message}`);
  };
  try {
    return { document, value: valueOf(document), errorAt, complain };
  } catch (reason) {
    throw errorAt(0, (reason as Error).message);
  }
}

export function checked<T>(schema: z.ZodType<T>, value: unknown, complain: Complain): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  // A misspelt key is also a missing one.
  const unknown = result.error.issues.find((issue) => issue.code === "unrecognized_keys");
  const { path = [], message = "" } = unknown ?? result.error.issues[0] ?? {};
  return complain([...path, ...(unknown?.keys.slice(0, 1) ?? [])], message);
}

export function parsed<T>(parse: (text: string) => T, expected = "expected one value"): z.ZodType<T, string | number> {
  const error = ({ input }: { readonly input?: unknown }): string => (input === null ? noValue : expected);
  return z.union([z.string(), z.number()], { error }).transform((value, context) => {
    try {
      return parse(String(value));
    } catch (reason) {
      if (!(reason instanceof UsageError)) throw reason;
      context.addIssue(reason.message);
      return z.NEVER;
    }
  });
}

export function keys<Shape extends z.ZodRawShape>(shape: Shape): z.ZodObject<Shape, z.core.$strict> {
  const known = Object.keys(shape).join(", ");
  return z.strictObject(shape, {
    error: (issue) => (issue.code === "unrecognized_keys" ? `unknown key; known are ${known}` : `expected the keys ${known}`),
  });
}

/** A lone value counts as a list of one. */
export function listOf<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z.preprocess((value): unknown => (Array.isArray(value) ? value : [value]), z.array(item));
}

export const yesOrNo: z.ZodType<boolean> = z.union([z.boolean(), parsed(parseSwitch)], "expected true or false");
