/** Somebody who knows nothing but what `cfs admin status` prints, and does what it says. */
// oxlint-disable vitest/no-standalone-expect -- its methods run inside a test
import { mkdir, mkdtemp, rename } from "node:fs/promises";
import { join } from "node:path";
import { adminService, problemsOf } from "@cfs/api";
import type { Reason } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, callUnary } from "@cfs/rpc";
import { expect } from "vitest";
import type { ReasonCode } from "../../packages/server/src/admin/reasons.ts";
import type { Operator } from "../cluster/operator.ts";

export const patiently: { readonly timeout: number; readonly interval: number } = { timeout: 90_000, interval: 300 };

export interface Advice {
  /** All that the status has printed. */
  readonly screen: string;
  /** The cause of the trouble, which has its `next`. */
  readonly head: Reason;
}

export class Follower {
  readonly operator: Operator;
  /** The troubles whose advice was read. */
  readonly read: Set<string> = new Set();

  constructor(operator: Operator) {
    this.operator = operator;
  }

  /** Cheaper than a command. */
  async reasons(): Promise<readonly Reason[]> {
    const address = addressOf(this.operator.cluster.nodes.findLast(({ isRunning }) => isRunning)?.address ?? "");
    return (await callUnary({ clock: systemClock() }, address, adminService.health, {}, { timeoutMs: 20_000 })).verdict?.reasons ?? [];
  }

  /** Waits until the status names all these troubles. Returns the advice for the first. */
  async advice(...codes: readonly ReasonCode[]): Promise<Advice> {
    let reasons: readonly Reason[] = [];
    const named = async (): Promise<string[]> => (reasons = await this.reasons()).map(({ code }) => code);
    await expect.poll(named, patiently).toEqual(expect.arrayContaining([...codes]));
    const problem = problemsOf(reasons).find(({ head, consequences }) => [head, ...consequences].some(({ code }) => code === codes[0]));
    const head = problem?.head ?? expect.unreachable("each reason is in a problem");
    const screen = (await this.operator.cfs(head.level === "note" ? "admin status --long" : "admin status")).stdout;
    expect(screen).toContain(head.level === "note" ? head.command : `next: ${head.command}\n`);
    expect(reasons.map(({ text, advice }) => text + advice).join("\n")).not.toMatch(/fragment|identity\.json/);
    for (const code of codes) this.read.add(code);
    return { screen, head };
  }

  /** Runs `next`, with values for its words in capitals. Returns what it has printed. */
  async follow({ head }: Pick<Advice, "head">, values: Readonly<Record<string, string>> = {}): Promise<string> {
    const line = head.command.replace(/^cfs /, "").replaceAll(/\b[A-Z]{2,}\b/g, (word) => values[word] ?? word);
    const { code, stdout, stderr } = await this.operator.cfs(line);
    // A command that only shows something ends with 3 while the trouble lasts.
    expect([0, 3], `cfs ${line}\n${stdout}${stderr}`).toContain(code);
    return stdout;
  }

  /** Runs the command that the advice names after these words, in the same way. */
  followAdvised({ head }: Advice, words: string, values: Readonly<Record<string, string>> = {}): Promise<string> {
    const command = new RegExp(`${words}: (cfs [^;,]*)`).exec(head.advice)?.[1] ?? expect.unreachable(`no "${words}" in: ${head.advice}`);
    return this.follow({ head: { ...head, command } }, values);
  }

  newDirectory(): Promise<string> {
    return mkdtemp(join(this.operator.cluster.base, "new-"));
  }

  /** Leaves the empty mount point. The result mounts the disk again. */
  async unmount(path: string): Promise<() => Promise<void>> {
    await rename(path, `${path}.away`);
    await mkdir(path);
    return () => rename(`${path}.away`, path);
  }

  async endsHealthy(): Promise<void> {
    await this.operator.settled();
    await this.operator.compare();
    await this.operator.cluster.mounts.at(-1)?.umount();
  }
}
