/** What clients of this user have left in kept files (kept-files.ts): sends it, and lists it. */
import { rmSync } from "node:fs";
import { CfsError } from "@cfs/core";
import { readKept, replayKept, saveKept } from "@cfs/session/client";
import type { ReplayParts, SessionClientOptions } from "@cfs/session/client";
import { leftFiles, takeOver, takeTurn } from "./kept-files.ts";

/** Changes that no running client has, and no server. Plain data. */
export interface WaitingChanges {
  readonly path: string;
  /** Null if this release cannot read the file. */
  readonly changeCount: number | null;
  /** These four are empty where the file does not say them. */
  readonly mountpoint: string;
  readonly server: string;
  readonly clusterId: string;
  readonly tenantId: string;
  /** Why they were refused, or cannot be read. Empty if they only wait for the next client. */
  readonly reason: string;
}

function describe(path: string, memory: ArrayBuffer): WaitingChanges | null {
  try {
    const left = readKept(memory);
    if (left === null || left.changes.length === 0 || left.by.isRepeatable === true) return null;
    const [{ mountpoint, server, refusal = "" }, { clusterId = "", tenantId = "" }] = [left.by, left.owner ?? {}];
    return { path, changeCount: left.changes.length, mountpoint, server, clusterId, tenantId, reason: refusal };
  } catch (reason) {
    return { path, changeCount: null, mountpoint: "", server: "", clusterId: "", tenantId: "", reason: CfsError.from(reason).text };
  }
}

export async function waitingChanges(): Promise<WaitingChanges[]> {
  if (leftFiles().length === 0) return [];
  using stack = new DisposableStack();
  stack.adopt(await takeTurn(), (turn) => turn?.unlock());
  return leftFiles().flatMap((path) => {
    const shared = stack.adopt(takeOver(path), (one) => one?.unlock());
    return (shared && describe(path, shared.memory)) ?? [];
  });
}

/**
 * Brings what belongs to the file system of this client. Throws when the server cannot take it now:
 * it is tried again. `askClusterId` spares the server the hellos of other file systems.
 */
export async function replayLeft(
  parts: ReplayParts,
  options: SessionClientOptions,
  askClusterId: () => Promise<string | undefined>,
): Promise<void> {
  if (leftFiles().length === 0) return;
  // Without the turn, because a server that is away would hold up the clients of all others.
  const clusterId = (await waitingChanges()).some((one) => one.clusterId !== "") ? await askClusterId() : undefined;
  using stack = new DisposableStack();
  stack.adopt(await takeTurn(), (turn) => turn?.unlock());
  const refused = new Map<string, ArrayBuffer>();
  for (const path of leftFiles()) {
    const shared = stack.adopt(takeOver(path), (one) => one?.unlock());
    if (shared === null) continue;
    const result = await replayKept(path, shared, { ...parts, clusterId }, options);
    if (result === "done") rmSync(path, { force: true });
    else if (result === "refused") refused.set(path, shared.memory);
    else shared.unlock();
  }
  // Last, because a new session has the server suspend those that it still expects.
  for (const [path, memory] of refused) if (await saveKept(path, memory, parts, options)) rmSync(path, { force: true });
}
