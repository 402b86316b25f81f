/**
 * Goes on with the session of the worker before, under its name. For the server this is a mount
 * that has connected again: it gets the kept changes once, and a claim of locks and open files.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import { finalCodes, readKept, SessionClient } from "@cfs/session/client";
import type { SessionClientOptions, SessionClientParts } from "@cfs/session/client";
import { keptOpenInodes, loseKeptSession } from "@cfs/vfs";
import type { CachedVfs, HandOver, Rejection, RemoteListener } from "@cfs/vfs";
import type { Keeping } from "./kept-files.ts";

/** What a mount with a supervisor adds to its session. */
export interface Supervised {
  readonly handOver: HandOver;
  readonly keeping: Keeping;
  /** A worker has served this mount before. */
  readonly isResumed: boolean;
  readonly onWaiting: (reason: string) => void;
}

export interface OpenedSession {
  readonly remote: SessionClient;
  /** Tells a new vfs what has happened before it existed. */
  readonly tell?: (vfs: CachedVfs) => void;
}

function ignore(): void {}

/** It waits for the server without a limit, as a mount that runs does. */
export async function resumeSession(
  parts: SessionClientParts,
  options: SessionClientOptions,
  { handOver, keeping: { kept }, onWaiting }: Supervised,
): Promise<OpenedSession> {
  const rejections: Rejection[] = [];
  let [isLost, loss] = [false, ""];
  for (; ; await delay(options.retryMs)) {
    const left = isLost ? null : readKept(kept.memory);
    const changes = left?.changes ?? [];
    const listener: RemoteListener = {
      claim: () => ({ leases: [], openFiles: keptOpenInodes(handOver) }),
      onRejected: (rejection) => rejections.push(rejection),
      onSessionLost(message) {
        isLost = true;
        if (changes.length > 0) loss = `${message}, so its last ${changes.length} changes were not applied; their data goes to lost+found`;
        loseKeptSession(handOver, message, changes.length > 0);
      },
      onLeases: ignore,
      onRecall: ignore,
      onLeasesExpired: ignore,
      onProgress: ignore,
    };
    try {
      const resumed = left === null ? undefined : { clientId: left.by.clientId, lastSeq: kept.lastSeq };
      const remote = await SessionClient.open({ ...parts, listener, resumed }, options, changes);
      const tell = (vfs: CachedVfs): void => {
        if (remote.hasLate) remote.listener?.onSuspended?.(true);
        for (const rejection of rejections) remote.listener?.onRejected(rejection);
        remote.listener?.onProgress({ durableSeq: remote.durableSeq, availableBytes: remote.availableBytes });
        if (loss !== "") vfs.conflicts.noteLoss(loss);
      };
      return { remote, tell };
    } catch (reason) {
      if (!(reason instanceof CfsError) || finalCodes.has(reason.code)) throw reason;
      onWaiting(reason.text);
    }
  }
}
