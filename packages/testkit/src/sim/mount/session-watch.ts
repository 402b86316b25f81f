/**
 * Listens between the vfs of a mount and its session: which commands are sent, what is promised to
 * be durable, what is redone after a suspension, and what is lost with a session.
 */
import { assert, errnoByCode } from "@cfs/core";
import { homeShardOf, isAtimeUpdate } from "@cfs/namespace";
import type { LateChange, LateList } from "@cfs/vfs";

import { SafetyViolation } from "../violation.ts";
import type { LateWatch, Submitted } from "./late-watch.ts";
import type { Mounted, MountNodeParts } from "./mount-node.ts";

/** Null unless the vfs redoes late changes: what it has submitted for the present one. */
interface Redo {
  replacements: Submitted[] | null;
  mustReport: boolean;
}

export function watchSession(mounted: Mounted, parts: MountNodeParts): void {
  const { sim, history, plan, late } = parts;
  const { session, node } = mounted;
  const redo: Redo = { replacements: null, mustReport: false };
  watchSubmits(mounted, parts, redo);
  const { listener } = session;
  assert(listener !== null, "the vfs listens");
  let durableSeq = 0;
  const giveUp = (): void => (session.dark.isEmpty ? undefined : history.givenUp?.(session.clientId, (shard) => session.dark.has(shard)));
  session.listener = {
    ...listener,
    onProgress: (progress) => {
      giveUp();
      durableSeq = progress.durableSeq;
      checked(parts, () => history.promised(session.clientId, durableSeq));
      listener.onProgress(progress);
    },
    onRejected: (rejected) => {
      if (plan.driveBytes !== undefined && rejected.errno === errnoByCode.NO_SPACE) return listener.onRejected(rejected);
      sim.fail(new SafetyViolation("no errors", `command ${rejected.seq} of mount ${node.process.id}: ${rejected.message}`));
    },
    onSuspended: (hasLate) => {
      if (plan.keepsSessions && parts.wasDark?.() !== true)
        sim.fail(new SafetyViolation("sessions last", `the session of mount ${node.process.id} was suspended`));
      giveUp();
      mounted.suspensionCount++;
      late?.suspended(session.clientId);
      if (hasLate) redo.replacements ??= [];
      else checked(parts, () => late?.finished(session.clientId));
      listener.onSuspended?.(hasLate);
    },
    onLockTaken: (...what) => {
      late?.unlocked.add(session.clientId);
      listener.onLockTaken?.(...what);
    },
    onResumed: (list) => listener.onResumed?.(late === undefined ? list : watchedList(list, mounted, { ...parts, late }, redo)),
    onSessionLost: (message) => {
      if ((plan.keepsSessions && parts.wasDark?.() !== true) || plan.sessionKeepMs === undefined)
        sim.fail(new SafetyViolation("sessions last", `mount ${node.process.id}: ${message}`));
      if (mounted.lastSeq > durableSeq) mounted.tellsLoss = "must";
      mounted.lastSeq = mounted.redoneSeq = durableSeq = 0;
      mounted.lostCount++;
      redo.replacements = null;
      listener.onSessionLost(message);
    },
  };
}

/** The product would catch what a check throws. */
function checked({ sim }: MountNodeParts, check: () => void): void {
  try {
    check();
  } catch (reason) {
    sim.fail(reason);
  }
}

function watchSubmits(mounted: Mounted, { history, late }: MountNodeParts, redo: Redo): void {
  const { session } = mounted;
  const submit = session.submit.bind(session);
  let calledAt = 0;
  mounted.onCall = () => (calledAt = late?.tick() ?? 0);
  session.submit = (seq, command, payload, ...rest) => {
    mounted.lastSeq = seq;
    history.submitted(
      session.clientId,
      homeShardOf(command, session.placement.shardCount),
      command.type === "reap" || isAtimeUpdate(command),
    );
    const submitted = late?.submitted(session.clientId, seq, command, payload, calledAt);
    const note = (added?: Submitted): void => {
      if (redo.replacements !== null) redo.replacements.push(...(added === undefined ? [] : [added]));
      else if (command.type !== "reap") mounted.onSubmit(session.clientId, seq);
    };
    note(submitted);
    submit(seq, command, payload, ...rest);
    const open = session.openWrite;
    if (open === null) return;
    const append = open.append.bind(open);
    open.append = (data, time) => {
      if (submitted !== undefined) submitted.bytes = Buffer.concat([submitted.bytes, data]);
      note(submitted);
      append(data, time);
    };
  };
}

function watchedList(list: LateList, mounted: Mounted, parts: MountNodeParts & { readonly late: LateWatch }, redo: Redo): LateList {
  const { session, vfs, node } = mounted;
  const [{ clientId }, reportedCount] = [session, vfs.conflicts.count];
  const watched = new WeakMap<LateChange, LateChange>();
  const watch = (change: LateChange): LateChange => {
    const done = (isPayloadTaken: boolean): void => {
      const replacements = redo.replacements?.splice(0) ?? [];
      checked(parts, () => (redo.mustReport = parts.late.redone(node.process.id, clientId, change, replacements) || redo.mustReport));
      change.done(isPayloadTaken);
    };
    if (!watched.has(change)) watched.set(change, { ...change, done });
    return watched.get(change) as LateChange;
  };
  return {
    changes: {
      get first() {
        return list.changes.first && watch(list.changes.first);
      },
      [Symbol.iterator]: () => list.changes[Symbol.iterator](),
    },
    finish: () => {
      const isReported = vfs.conflicts.count > reportedCount;
      if (redo.mustReport && !isReported)
        parts.sim.fail(new SafetyViolation("late changes last", `mount ${node.process.id} reports nothing`));
      if (isReported) [mounted.tellsLoss, mounted.conflictCount] = ["must", mounted.conflictCount + 1];
      if (session.clientId === clientId) {
        checked(parts, () => parts.late.finished(clientId));
        mounted.redoneSeq = mounted.lastSeq;
      }
      [redo.replacements, redo.mustReport] = [null, false];
      list.finish();
    },
  };
}
