/**
 * What programs on several mounts did and saw (src/history.py), judged by the models of the
 * simulator: files and names are linearizable, and locks exclude each other.
 *
 * A change that a killed mount answered can be lost when the next mount comes late
 * (docs/operating/limits.md). So what it answered since the last fsync may have happened or not,
 * and what it read since then says nothing.
 */
import { readFileSync } from "node:fs";
import { assert } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { judgeMounts, LockWatch, mountModel } from "@cfs/testkit/sim";
import type { MountInput, MountOutput, SeenLock } from "@cfs/testkit/sim";
import type { Operation } from "@cfs/testkit/linearizability";

export const roles = ["files", "names", "locks"] as const;
/** As history.py has it. */
const nameCount = 4;
const turnsMax = 500_000;

/** A mount from its start to its end, and the programs on it. */
export interface Life {
  readonly number: number;
  /** One for each role. */
  readonly logs: readonly string[];
  /** Nanoseconds of CLOCK_MONOTONIC; null: nobody killed it. */
  killedAt: number | null;
}

interface LockCall {
  readonly kind: "lock" | "unlock";
  readonly file: number;
  readonly range: "whole" | "range";
  readonly type: "read" | "write";
  readonly begin: number;
  readonly end: number;
}
type Call = MountInput | LockCall | { readonly kind: "list" } | { readonly kind: "sync"; readonly file?: number };
type Answer = MountOutput | boolean | readonly number[];

interface Deed {
  readonly life: Life;
  readonly call: Call;
  readonly answer: Answer | null;
  /** Calls have even moments and answers odd ones: in the same nanosecond the call comes first. */
  readonly calledAt: number;
  readonly answeredAt: number | null;
}

function deedsOf(life: Life): readonly Deed[] {
  return life.logs.flatMap((log) => {
    const lines = readFileSync(log, "utf8").trimEnd().split("\n");
    const notes = lines.map((line) => JSON.parse(line) as { readonly at: number; readonly call?: Call; readonly answer?: Answer });
    return notes.flatMap(({ at, call }, index) => {
      if (call === undefined) return [];
      const next = notes[index + 1];
      assert(next === undefined || next.answer !== undefined, "a program does one thing at a time");
      return [{ life, call, answer: next?.answer ?? null, calledAt: 2 * at, answeredAt: next === undefined ? null : 2 * next.at + 1 }];
    });
  });
}

function operationsOf(deed: Deed): readonly Operation<MountInput, MountOutput>[] {
  const { life, call, answer, calledAt, answeredAt } = deed;
  const common = { client: life.number, calledAt, answeredAt };
  if ("type" in call || call.kind === "sync") return [];
  if (call.kind === "list") {
    if (answer === null) return [];
    const names = answer as readonly number[];
    return Array.from({ length: nameCount }, (_, name) => ({
      ...common,
      input: { kind: "listed", name },
      output: names.includes(name) ? 1 : 0,
    }));
  }
  const output = Array.isArray(answer) ? String.fromCharCode(...(answer as number[])) : (answer as MountOutput | null);
  return [{ ...common, input: call, output }];
}

/** What a killed mount certainly did, and what it may have done. */
function afterKill(deeds: readonly Deed[]): readonly Operation<MountInput, MountOutput>[] {
  const objectOf = (call: Call): string => ("file" in call ? `file ${call.file}` : "names");
  const syncedAt = new Map<string, number>();
  for (const { call, answer, calledAt } of deeds)
    if (call.kind === "sync" && answer !== null) syncedAt.set(objectOf(call), Math.max(calledAt, syncedAt.get(objectOf(call)) ?? 0));
  return deeds.flatMap(operationsOf).flatMap((operation) => {
    const { input, answeredAt } = operation;
    if (answeredAt !== null && answeredAt < (syncedAt.get(mountModel.objectOf(input)) ?? 0)) return [operation];
    const isChange = !["read", "size", "lookup", "listed"].includes(input.kind);
    return isChange ? [{ ...operation, answeredAt: null }] : [];
  });
}

function judgeLocks(deeds: readonly Deed[]): number {
  const watch = new LockWatch((reason) => {
    throw reason;
  });
  const moments: { readonly at: number; readonly happen: () => void }[] = [];
  const held = new Map<Life, SeenLock>();
  for (const { life, call, answer, calledAt, answeredAt } of deeds) {
    const clientId = `mount ${life.number}` as ClientId;
    if (call.kind === "unlock") {
      const lock = held.get(life);
      assert(lock !== undefined, "a program has the lock that it gives back");
      moments.push({ at: calledAt, happen: () => watch.leave(lock) });
    }
    if (call.kind !== "lock" || answer !== true || answeredAt === null) continue;
    const { type, begin, end, file } = call;
    const range = {
      kind: call.range,
      type,
      owner: clientId,
      pid: 1,
      ...(call.range === "whole" ? { begin: 0n, end: 0n } : { begin: BigInt(begin), end: BigInt(end) }),
    };
    const lock = { clientId, ino: file as InodeNumber, range, suspensions: 0 };
    held.set(life, lock);
    moments.push({ at: answeredAt, happen: () => watch.enter(lock) });
  }
  for (const life of new Set(deeds.map((deed) => deed.life))) {
    const { killedAt } = life;
    if (killedAt !== null) moments.push({ at: 2 * killedAt, happen: () => watch.sessionEnded(`mount ${life.number}` as ClientId) });
  }
  for (const { happen } of moments.toSorted((one, other) => one.at - other.at)) happen();
  return watch.checkCount;
}

/**
 * Throws when no order explains what the programs saw; else the number of operations and locks that
 * were checked.
 */
export function judge(lives: readonly Life[]): { readonly operations: number; readonly locks: number } {
  const operations = lives.flatMap((life) => (life.killedAt === null ? deedsOf(life).flatMap(operationsOf) : afterKill(deedsOf(life))));
  judgeMounts(operations, turnsMax);
  return { operations: operations.length, locks: judgeLocks(lives.flatMap(deedsOf)) };
}
