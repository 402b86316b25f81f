/** Bugs to plant between the servers of a cluster: proof that the simulator notices them. */
import { decodeWrites } from "@cfs/replication";
import type { NamespaceMachine, StateBatch } from "@cfs/replication";
import type { PushedSegment } from "@cfs/session/server";
import type { MountRules } from "./mount-rules.ts";

export const plantedShardedBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** For a rename that is sent again, the server looks for the new name in the shard of the old. */
  renameAgainInWrongShard: {
    shards: ({ tenures }) => {
      for (const { shard, transactions } of tenures.list) {
        const propose = transactions.propose.bind(transactions);
        transactions.propose = (proposal) => {
          const { clientId, seq, command } = proposal;
          const isAgain = clientId !== null && seq <= (shard.state.session(clientId)?.seq ?? 0);
          if (!isAgain || command.type !== "rename") return propose(proposal);
          return new Promise((resolve) => {
            shard.state.dirent(command.newParent, command.newName);
            resolve(propose(proposal));
          });
        };
      }
    },
  },
};

export const plantedClusterBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** A mount sends a transaction without waiting for its commands on other servers. */
  crossWithoutOrder: {
    session: (session) => {
      const submit = session.submit.bind(session);
      session.submit = (seq, command, payload, release) => submit(seq, command, payload, release, false);
    },
  },
  /** A follower stores a batch although the one before it was lost. */
  batchOverGap: takingBatches((take) => {
    let lost: StateBatch | null = null;
    return (batch) => {
      if (lost !== null) take({ ...batch, afterIndex: Math.min(lost.afterIndex, batch.afterIndex) });
      lost = lost === null ? batch : null;
    };
  }),
  /** A follower stores an old batch over a newer one, as when a former leader is heard late. */
  batchAgain: takingBatches((take, machine) => {
    let old: StateBatch | null = null;
    return (batch) => {
      take(batch);
      if (old !== null) machine.space.write(decodeWrites(old.bytes));
      old = batch;
    };
  }),
  /** A follower takes a batch as the news of a commit, although its log may lack the entries. */
  batchAheadOfCommit: takingBatches((take, { deferred }) => (batch) => {
    deferred.lastIndex = Math.max(deferred.lastIndex, batch.index);
    take(batch);
  }),
  /** The sweeper counts only the shards of the coordinator. */
  sweepOwnShardsOnly: answering(["listedRanges", "recordedRanges"], {}),
  /** The other servers keep the leases of a session that is suspended. */
  suspendOnOneNode: answering("suspendedSession", undefined),
  /** Only the coordinator waits for the claims of the mounts. */
  othersExpectNobody: {
    shards: ({ team }, sharing) => {
      if (!team.isCoordinator) sharing.expect = () => undefined;
    },
  },
  /** The serving node believes the parity of a mount. */
  trustParity: { engine: (_engine, { pushed }) => void (pushed.checkParity = () => undefined) },
  /** A segment of a mount is freed when the next one is stored, although the log may name it. */
  freeNamedSegments: {
    engine: (_engine, { pushed }) => {
      const allot = pushed.allot.bind(pushed);
      let last: PushedSegment | null = null;
      pushed.allot = (...what) => {
        const allotted = allot(...what);
        last?.free();
        return { ...allotted, store: async () => (last = await allotted.store()) };
      };
    },
  },
  /** A mount packs the memory of a write after it has given it back. */
  packReleasedMemory: {
    session: (session) => {
      const submit = session.submit.bind(session);
      session.submit = (seq, command, payload, release, isCrossing) => {
        const isPacked = command.type === "write" && session.sender?.takes(command) === true;
        submit(seq, command, payload, isPacked ? null : release, isCrossing);
        if (isPacked) release?.();
      };
    },
  },
};

type TakeBatch = (batch: StateBatch) => void;

function takingBatches(spoil: (take: TakeBatch, machine: NamespaceMachine) => TakeBatch): Partial<MountRules> {
  return { machine: (machine) => void (machine.deferred.take = spoil(machine.deferred.take.bind(machine.deferred), machine)) };
}

/** All nodes but the coordinator give this answer to a call. */
function answering(calls: string | readonly string[], wrong: unknown): Partial<MountRules> {
  return {
    shards: ({ team }) => {
      const answer = team.answer.bind(team);
      if (!team.isCoordinator) team.answer = (name, args) => ([calls].flat().includes(name) ? Promise.resolve(wrong) : answer(name, args));
    },
  };
}
