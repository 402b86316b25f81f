/**
 * What test files get when they import vitest. It lists their tests, so that one process can run
 * each many times and in any order. A file that needs more of vitest fails to load.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { format } from "node:util";
import { expect, vi } from "vitest";

export { expect, vi };

type Body = (...row: unknown[]) => unknown;

export const tests: { readonly name: string; readonly body: Body }[] = [];

function add(name: string, ...rest: unknown[]): void {
  tests.push({ name, body: rest.find((word) => typeof word === "function") as Body });
}

function each(rows: readonly unknown[]): (name: string, body: Body) => void {
  return (name, body) => {
    for (const row of rows.map((one) => [one].flat())) add(format(name, ...row), () => body(...row));
  };
}

export const test: typeof add = Object.assign(add, { each });

export function describe(_name: string, body: Body): void {
  body();
}

export const cleanUps: Body[] = [];

export function onTestFinished(body: Body): void {
  cleanUps.unshift(body);
}

async function waitFor(body: Body, { timeout = 20_000 } = {}): Promise<unknown> {
  for (const endMs = performance.now() + timeout; ; await sleep(20)) {
    try {
      return await body();
    } catch (reason) {
      if (performance.now() > endMs) throw reason;
    }
  }
}

function poll(read: Body, options?: object, isNegated = false): object {
  const match = async (matcher: string, words: unknown[]): Promise<void> => {
    // oxlint-disable-next-line vitest/valid-expect -- the caller names the matcher
    const assertion = expect(await read());
    ((isNegated ? assertion.not : assertion) as unknown as Record<string, Body>)[matcher]!(...words);
  };
  const get = (_target: object, matcher: string): object =>
    matcher === "not" ? poll(read, options, true) : (...words: unknown[]) => waitFor(() => match(matcher, words), options);
  return new Proxy({}, { get });
}

// The originals need a worker of vitest.
Object.assign(expect, { poll });
Object.assign(vi, { waitFor, setConfig: () => undefined });
