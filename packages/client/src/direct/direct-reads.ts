/**
 * Reads file data from the nodes that store it, so that it does not pass the serving node
 * (docs/internals/direct-reads.md).
 *
 * Invariant: this is only a shortcut. Whatever fails here is read from the serving node, which also
 * finds and repairs damage. Segments never change, and every block is verified. So an old location
 * gives the right bytes or an error.
 */
import { CfsError } from "@cfs/core";
import type { FuseReads } from "@cfs/native";
import type { PlannedSegment } from "@cfs/session";
import type { SessionClient } from "@cfs/session/client";
import { FragmentReader, nativeCodec, ReadPace } from "@cfs/storage/reading";
import type { StoredRange } from "@cfs/storage/reading";
import type { DataReader, FileVersion, PermitTaker, ReadResult, VfsWait } from "@cfs/vfs";
import { untilInterrupted } from "../until-interrupted.ts";
import type { BlockLinksParts } from "./block-links.ts";
import { nativeReadBytesMax, NativeReads } from "./native-reads.ts";
import { NodeFragments } from "./node-fragments.ts";
import { PlanCache, windowBytes } from "./plan-cache.ts";
import type { PlanWindow } from "./plan-cache.ts";
import { readRuns, runsOf } from "./planned-read.ts";
import type { PlannedReadParts } from "./planned-read.ts";
import { ReadAhead } from "./read-ahead.ts";

export interface DirectReadsParts extends BlockLinksParts {
  readonly remote: Pick<SessionClient, "read" | "fetchPlan" | "clusterId" | "hasOthers" | "leaseLeftMs" | "welcomeCount">;
}

export class DirectReads implements DataReader {
  readonly #parts: DirectReadsParts;
  readonly #source: NodeFragments;
  readonly #plans: PlanCache;
  readonly #reading: PlannedReadParts;
  readonly #ahead: ReadAhead;
  readonly #pace: ReadPace;
  #native: NativeReads | null = null;
  #welcomeCount = 0;
  /** Since the start of the mount. */
  readBytes = 0;
  /** The part of them that native code has answered. */
  nativeBytes = 0;

  constructor(parts: DirectReadsParts) {
    const { remote, clock, memory } = parts;
    const pace = (this.#pace = new ReadPace(clock));
    this.#parts = parts;
    this.#source = new NodeFragments(parts);
    this.#plans = new PlanCache({ clock, fetchPlan: (...range) => remote.fetchPlan(...range) });
    const reader = new FragmentReader<PlannedSegment>({
      source: this.#source,
      codec: nativeCodec,
      clusterId: remote.clusterId,
      pace: () => pace,
      onUnreadable(_segment, _index, reason) {
        // The plan is old or the fragment is damaged. The serving node must see both.
        if (reason.code !== "UNREACHABLE") throw reason;
      },
    });
    this.#reading = { reader, memory };
    this.#ahead = new ReadAhead({ plans: this.#plans, fetch: (window) => this.#fetchWhole(window), clock });
  }

  /**
   * Native code answers small direct reads from now on, if the result gets the permits of the vfs.
   */
  answerNatively(table: FuseReads, onAnswered: (lengthBytes: number, tookMs: number) => void): PermitTaker {
    return (this.#native = new NativeReads({
      ...this.#parts,
      table,
      headers: this.#reading.reader.headers,
      leaseLeftMs: () => this.#parts.remote.leaseLeftMs,
      patienceMs: () => this.#pace.patienceMs,
      onAnswered: (lengthBytes, tookMs) => {
        this.readBytes += lengthBytes;
        this.nativeBytes += lengthBytes;
        onAnswered(lengthBytes, tookMs);
      },
    }));
  }

  read(version: FileVersion, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult> {
    const { remote } = this.#parts;
    if (!remote.hasOthers) return remote.read(version.ino, offsetBytes, lengthBytes, wait);
    // Servers that come back on copies of their drives use the numbers and places of segments
    // again.
    if (this.#welcomeCount !== remote.welcomeCount) this.#plans.clear();
    this.#welcomeCount = remote.welcomeCount;
    return this.#readIn(this.#plans.use(version, offsetBytes, lengthBytes), offsetBytes, lengthBytes, wait);
  }

  async #readIn(window: PlanWindow, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult> {
    const { remote, logger } = this.#parts;
    const { ino } = window.version;
    const plan = window.plan instanceof Promise ? await untilInterrupted(window.plan, wait) : window.plan;
    const runs = plan === null ? null : runsOf(plan, offsetBytes - window.beginBytes, lengthBytes);
    if (runs === null) return remote.read(ino, offsetBytes, lengthBytes, wait);
    try {
      const ahead = this.#ahead.read(window, offsetBytes, lengthBytes);
      const range = (ahead && (await ahead)) ?? (await readRuns(this.#reading, runs));
      if (lengthBytes <= nativeReadBytesMax && ahead === null) this.#native?.learn(window, plan ?? [], offsetBytes);
      this.readBytes += lengthBytes;
      return { lengthBytes, parts: range.parts, release: () => range.release() };
    } catch (reason) {
      logger.debug("a direct read failed; the mount asks the serving node", { ino, offsetBytes, reason: CfsError.from(reason).message });
      this.#plans.discard(window);
      return remote.read(ino, offsetBytes, lengthBytes, wait);
    }
  }

  async #fetchWhole({ plan }: PlanWindow): Promise<StoredRange | null> {
    const runs = runsOf((await plan) ?? [], 0, windowBytes);
    return runs && readRuns(this.#reading, runs).catch(() => null);
  }

  async close(): Promise<void> {
    this.#ahead.close();
    await Promise.all([this.#source.close(), this.#native?.close()]);
  }
}
