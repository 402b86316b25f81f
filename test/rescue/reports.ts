/** Runs the two commands of a disaster, and compares what they say with what is there. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { programArguments, run } from "@cfs/testkit";
import { expect } from "vitest";

interface Finding {
  readonly kind: string;
  readonly path?: string;
  readonly savedAs?: string;
  readonly missingRanges?: readonly (readonly [number, number])[];
}

export interface Report {
  readonly code: number;
  readonly stderr: string;
  readonly findings: readonly Finding[];
  readonly error?: { readonly code: string; readonly message: string };
}

export const noise = (seed: string, outputLength: number): Buffer => createHash("shake128", { outputLength }).update(seed).digest();

export async function shell(script: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run("bash", ["-ec", script, "bash", ...args], { timeoutMs: 280_000 });
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

export async function report(args: readonly string[], data: readonly string[], env: NodeJS.ProcessEnv = process.env): Promise<Report> {
  const all = programArguments([...args, "--json", ...(data.length === 0 ? [] : ["--data", ...data])]);
  const { code, stdout, stderr } = await run(process.execPath, all, { env, timeoutMs: 200_000 });
  expect(stdout, stderr).toMatch(/^\{(?![^]*"BUG")/);
  return { ...(JSON.parse(stdout) as Report), code, stderr };
}

export function pathsOf({ findings }: Report, kind: string): string[] {
  return findings.flatMap((one) => (one.kind === kind ? (one.path ?? "").slice(1) : [])).sort();
}

/** Each file is whole at its path, or reported, and right outside of the reported ranges. */
export function expectSalvaged({ findings }: Report, to: string, files: ReadonlyMap<string, Buffer>): void {
  for (const [name, bytes] of files) {
    const finding = findings.find(({ path }) => path === `/${name}`);
    expect(existsSync(join(to, name)), name).toBe(finding === undefined);
    const expected = Buffer.from(bytes);
    for (const [begin, end] of finding?.missingRanges ?? []) expected.fill(0, begin, end);
    const place = finding === undefined ? name : finding.savedAs;
    expect(expected.equals(place === undefined ? Buffer.alloc(bytes.length) : readFileSync(join(to, place))), name).toBe(true);
  }
}
