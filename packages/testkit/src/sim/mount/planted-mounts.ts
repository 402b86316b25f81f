/**
 * Bugs to plant between a mount and the log, one at a time: proof that the simulator notices.
 *
 * Those of the driver are its own (`@cfs/replication/testing`). The others replace one method of
 * what the server or a mount of one life uses, or change the order in which messages leave.
 */
import { assert, isNameKey } from "@cfs/core";
import type { ClientId, GrantedLease } from "@cfs/core";
import { driverRulesWithBug } from "@cfs/replication/testing";
import type { Shard } from "@cfs/replication";
import type { SessionClient } from "@cfs/session/client";
import type { Sharing } from "@cfs/session/server";
import { decodeClientMessage } from "@cfs/session";
import type { LockRequest } from "@cfs/session";
import type { ReceivedFrame } from "@cfs/rpc";

import { standardMountRules } from "./mount-rules.ts";
import type { MountRules } from "./mount-rules.ts";

const nothing = (): void => undefined;

export const plantedMountBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** The log goes before the state that it made is durable. */
  compactBeyondDurable: { driver: driverRulesWithBug("compactBeyondDurable") },
  /** Progress is reported for what is only on its way to the log. */
  reportBeforeDurable: { shard: reportBeforeDurable },
  /** A command that was sent twice takes effect twice. */
  applyTwice: { shard: applyTwice },

  /** A lease is granted whoever has the slot. */
  ignoreHolders: { sharing: ignoreHolders },
  /** What a mount names after a restart is confirmed, but not noted. */
  forgetClaims: { sharing: forgetClaims },
  /** After a restart slots are given away before their holders are back. */
  giveBeforeClaims: { sharing: (sharing) => void (sharing.expect = nothing) },
  /** The leases of a client stay when its session ends. */
  keepLeasesOfTheDead: { sharing: ({ leases }) => void (leases.drop = nothing) },
  /** So do its locks. */
  keepLocksOfTheDead: { sharing: ({ locks, suspendedLocks }) => void (locks.drop = suspendedLocks.suspend = nothing) },
  /** A lock is valid again although another mount has had it. */
  reviveTakenLocks: { sharing: reviveTakenLocks },
  /** A wait for a lease outlives the connection that it came by. */
  waitForTheGone: { sharing: waitForTheGone },
  /** A lock is granted whoever has it. */
  ignoreLocks: { sharing: ignoreLocks },
  /** Locks that mounts name after a restart are not taken again. */
  forgetClaimedLocks: { sharing: ({ locks }) => void (locks.claim = (session) => locks.drop(session)) },
  /** A lock request passes the mount that has the delegation of the file. */
  ignoreDelegations: { sharing: ({ delegations }) => void (delegations.whenOwn = (_session, _file, work) => work()) },
  /** Who asked last for a lock gets it first. */
  serveTheLastFirst: { sharing: serveTheLastFirst },

  /** A slot is given back before the server has the changes that were made there. */
  releaseOvertakesCommands: { reorder: releasesFirst },
  /** What is not durable is not sent again after a reconnect. */
  sendNothingAgain: { reorder: sendNothingAgain },
  /** An answer that is older than the last turn of another mount is taken in. */
  takeOldAnswers: { session: takeOldAnswers },
  /** A mount keeps using its lease on a file whose name another mount removes. */
  fileLeaseSurvivesUnlink: { session: fileLeaseSurvivesUnlink },
  /** A release passes commands that use what it gives back. */
  releaseAlwaysAhead: { session: releaseAlwaysAhead },
  /** The next mount gets a name before the change of that name has arrived. */
  releaseNamesAhead: { session: releaseNamesAhead },
  /** A mount goes on in a directory after it has given its shared lease back. */
  sharedLeaseSurvives: { session: sharedLeaseSurvives },
  /** Of the leases that go back together, the server hears only of the first. */
  loseLeasesAlong: { sharing: loseLeasesAlong },
  /** The server never hears of the lease on a new file. */
  newFilesHaveNoLease: { session: (session) => void (session.keepLeases = nothing) },
  /** A mount takes for durable what it has only sent. */
  trustTheWire: { session: trustTheWire },
  /** A late change overwrites a newer one: the mount has not noted what it saw. */
  overwriteNewerChanges: { session: forgetWhatWasSeen },
};

export function mountRulesWithBug(bug: string): MountRules {
  assert(plantedMountBugs[bug] !== undefined, "the bug is one of plantedMountBugs");
  return { ...standardMountRules, ...plantedMountBugs[bug] };
}

function reportBeforeDurable(shard: Shard): void {
  const propose = shard.propose.bind(shard);
  shard.propose = (proposal) => {
    const { payload } = proposal;
    // The bytes are given back as soon as this is answered.
    const proposed = propose({ ...proposal, payload: payload === null ? null : Uint8Array.from(payload) });
    return proposal.clientId === null || payload !== null ? proposed : Promise.resolve({ index: 0, outcome: { errno: 0 } });
  };
}

function applyTwice(shard: Shard): void {
  const propose = shard.propose.bind(shard);
  let late: (() => unknown)[] = [];
  shard.propose = (proposal) => {
    const { clientId, payload, command } = proposal;
    if (clientId !== null && payload === null) late.push(() => shard.run(command).catch(nothing));
    if (late.length > 10) {
      const [first] = late;
      late = [];
      first?.();
    }
    return propose(proposal);
  };
}

function ignoreHolders({ leases }: Sharing): void {
  let number = 1e9;
  leases.tryTake = (_session, slot, mode) => ({ key: slot, mode, number: number++ });
}

function forgetClaims({ leases }: Sharing): void {
  let number = 1e9;
  leases.claim = (_session, wanted, granted) => granted(wanted.map((lease): GrantedLease => ({ ...lease, number: number++ })));
}

function waitForTheGone(sharing: Sharing): void {
  const take = sharing.take.bind(sharing);
  sharing.take = (...request) => {
    take(...request);
    return nothing;
  };
}

function ignoreLocks({ locks }: Sharing): void {
  locks.lock = (_request, granted) => {
    granted();
    return nothing;
  };
}

function serveTheLastFirst({ locks }: Sharing): void {
  const unlock = locks.unlock.bind(locks);
  const drop = locks.drop.bind(locks);
  let waiting: { readonly request: LockRequest; readonly granted: () => void }[] = [];
  const serve = (): void => {
    for (const one of waiting.toReversed()) {
      if (!locks.tryLock(one.request)) continue;
      waiting = waiting.filter((other) => other !== one);
      one.granted();
    }
  };
  locks.lock = (request, granted) => {
    const one = { request, granted };
    waiting.push(one);
    serve();
    return () => void (waiting = waiting.filter((other) => other !== one));
  };
  locks.unlock = (request) => {
    unlock(request);
    serve();
  };
  locks.drop = (session: ClientId) => {
    waiting = waiting.filter(({ request }) => request.owner.session !== session);
    drop(session);
    serve();
  };
}

function typeOf({ head }: ReceivedFrame): string {
  return decodeClientMessage(head).type;
}

function releasesFirst(frames: readonly ReceivedFrame[]): readonly ReceivedFrame[] {
  return frames.toSorted((one, other) => Number(typeOf(other) === "release") - Number(typeOf(one) === "release"));
}

function sendNothingAgain(frames: readonly ReceivedFrame[]): readonly ReceivedFrame[] {
  return frames.some((frame) => typeOf(frame) === "claim") ? frames.filter((frame) => typeOf(frame) !== "command") : frames;
}

function takeOldAnswers(session: SessionClient): void {
  const fetch = session.fetchInode.bind(session);
  const answers = new Map<string, ReturnType<typeof fetch>>();
  session.fetchInode = async (ino, withInline, ...rest) => {
    const key = `${ino} ${withInline}`;
    const before = answers.get(key);
    const now = fetch(ino, withInline, ...rest);
    answers.set(
      key,
      now.then((inode) => structuredClone(inode)),
    );
    const inode = await now;
    return before === undefined ? inode : structuredClone(await before);
  };
}

/** The programs only ever unlink, rename and look up the files whose names begin with "name". */
function fileLeaseSurvivesUnlink(session: SessionClient): void {
  const named = new Set<number>();
  const fetch = session.fetchDirent.bind(session);
  session.fetchDirent = async (parent, name, ...rest) => {
    const found = await fetch(parent, name, ...rest);
    if (found?.dirent.kind === "file" && name.startsWith("name")) named.add(found.dirent.ino);
    return found;
  };
  // The vfs begins to listen in this turn.
  queueMicrotask(() => {
    const { listener } = session;
    assert(listener !== null, "the vfs listens");
    const recall = listener.onRecall.bind(listener);
    listener.onRecall = (lease) => (named.has(lease.key) && lease.mode === "none" ? session.releaseLease(lease, []) : recall(lease));
  });
}

function releaseAlwaysAhead(session: SessionClient): void {
  const release = session.releaseLease.bind(session);
  session.releaseLease = (lease, openFiles, details) => release(lease, openFiles, { kept: [], ...details, isAhead: true });
}

function releaseNamesAhead(session: SessionClient): void {
  const release = session.releaseLease.bind(session);
  session.releaseLease = (lease, openFiles, details) =>
    release(lease, openFiles, isNameKey(lease.key) ? { kept: [], ...details, isAhead: true } : details);
}

function sharedLeaseSurvives(session: SessionClient): void {
  const fetch = session.fetchName.bind(session);
  session.fetchName = async (parent, ...rest) => {
    const answer = await fetch(parent, ...rest);
    session.releaseLease({ key: parent, mode: "none", number: answer.leaseNumber }, []);
    return answer;
  };
}

function loseLeasesAlong({ leases }: Sharing): void {
  const release = leases.release.bind(leases);
  leases.release = (session, lease) => release(session, lease);
}

function trustTheWire(session: SessionClient): void {
  const submit = session.submit.bind(session);
  session.submit = (seq, ...rest) => {
    submit(seq, ...rest);
    queueMicrotask(() => session.listener?.onProgress({ durableSeq: seq, availableBytes: session.availableBytes }));
  };
}

function reviveTakenLocks({ suspendedLocks }: Sharing): void {
  const claim = suspendedLocks.claim.bind(suspendedLocks);
  suspendedLocks.claim = (...what) => claim(...what) && [];
}

function forgetWhatWasSeen(session: SessionClient): void {
  const submit = session.submit.bind(session);
  session.submit = (seq, command, payload, release, isCrossing, buffer, basis) =>
    submit(seq, command, payload, release, isCrossing, buffer, basis && { ...basis, inodes: [] });
}
