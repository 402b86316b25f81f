/**
 * Asks the index until it answers, shows the progress of its build, and says how old an answer is.
 */
import { setTimeout as delay } from "node:timers/promises";
import type { IndexState } from "@cfs/api";
import { CfsError, formatDuration } from "@cfs/core";
import type { Command } from "commander";
import { serverOption } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";

export interface IndexFlags extends ServerFlags {
  readonly fresh?: true;
}

type Seen = Pick<IndexState, "state" | "problem" | "doneRecords" | "totalRecords" | "ageMs">;

const pollMs = 200;
/** The server starts a failed indexer again, and mostly that cures it. */
const patienceMs = 5_000;

export function withIndexFlags(command: Command): Command {
  return command.option("--fresh", "first wait up to 10 s for the latest changes").addOption(serverOption());
}

export async function askIndex<Reply extends { readonly index: Seen }>(ui: Ui, ask: () => Promise<Reply>): Promise<Reply> {
  using progress = new Progress(ui, { label: "building the index", unit: "items", total: null });
  for (let failedMs: number | null = null; ; await delay(pollMs, undefined, { signal: ui.signal })) {
    const reply = await insist(ask);
    const { state, problem, doneRecords, totalRecords } = reply.index;
    if (state === "ready") return reply;
    if (state === "off")
      throw new CfsError("NOT_SUPPORTED", "the index is off", { details: { next: "start the servers without --no-index" } });
    if (state === "building" && totalRecords > 0) progress.update(doneRecords, totalRecords);
    if (state !== "failed") continue;
    failedMs ??= ui.nowMs();
    if (ui.nowMs() - failedMs >= patienceMs)
      throw new CfsError("IO", `the index does not work: ${problem}`, { details: { next: "see: cfs admin index status" } });
  }
}

/** On stderr, so that it is no part of a result. JSON has the fields themselves. */
export function noteAge({ ageMs, problem }: Seen, ui: Ui): void {
  if (ui.isJson) return;
  ui.note(ui.paintError("dim", `the index is ${formatDuration(Math.ceil(ageMs / 1000))} old`));
  if (problem !== "") ui.note(ui.paintError("yellow", problem));
}
