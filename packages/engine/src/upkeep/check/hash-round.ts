/**
 * Gets the digests of the replicas of shards, for one scrub (decision 0077).
 *
 * Invariant: a node that is down, behind or silent gives no digest, and holds the scrub up once.
 */
import { CfsError, isDefect, patient, pause, waitAtMost } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { HashCalls, HashStep } from "@cfs/replication";
import type { RateLimit } from "../repair/rate-limit.ts";
import { isPassing } from "../../shards/team.ts";
import type { Team } from "../../shards/team.ts";
import type { ReplicaDigest } from "./replica-verdict.ts";
import { noteProgress } from "../../shards/workers/worker-guard.ts";

export interface HashRoundParts {
  readonly team: () => Pick<Team, "callNode">;
  /** It goes on from roster to roster, because the hash of a large shard takes hours. */
  readonly isLasting: boolean;
  /** Throws when the round has lost its roster, or its shard. */
  readonly mustLast: (shard: number) => void;
  /** Resolves when the log of the shard has committed the mark. */
  readonly commitMark: (shard: number, mark: number) => Promise<void>;
  /** The round ends when it is closed. */
  readonly limit: Pick<RateLimit, "take" | "isClosed">;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

interface Attempt {
  readonly shard: number;
  readonly mark: number;
  /** Those that have answered each call. */
  readonly nodes: Set<number>;
  isHindered: boolean;
}

const silenceMs = 20_000;
const attemptsMax = 4;
const retryMs = 250;

function stopped(): CfsError {
  return new CfsError("INTERRUPTED", "the comparison of the replicas was stopped");
}

export class HashRound {
  readonly #parts: HashRoundParts;
  readonly #silent: Set<number> = new Set();

  constructor(parts: HashRoundParts) {
    this.#parts = parts;
  }

  /** All are of the same entry. */
  async digests(shard: number, members: readonly number[]): Promise<ReplicaDigest[]> {
    const { team, clock, random } = this.#parts;
    for (let count = 1; ; count++) {
      const nodes = members.filter((node) => !this.#silent.has(node));
      const attempt = { shard, mark: Math.floor(random.next() * 2 ** 48), nodes: new Set(nodes), isHindered: false };
      try {
        const digests = await this.#hash(attempt);
        if (!attempt.isHindered || count === attemptsMax) return digests;
      } finally {
        // A hash that does not get this call ends by itself.
        for (const node of nodes)
          team()
            .callNode(node, "endHash", [attempt.mark])
            .catch(() => undefined);
      }
      await pause(clock, retryMs * (1 + random.next()));
    }
  }

  async #hash(attempt: Attempt): Promise<ReplicaDigest[]> {
    const { shard, mark, nodes } = attempt;
    const digests: ReplicaDigest[] = [];
    await this.#askAll(attempt, "beginHash", [mark, shard + 1, this.#parts.isLasting]);
    if (nodes.size < 2) return digests;
    await this.#parts.commitMark(shard, mark);
    while (nodes.size > 0) {
      const steps = await this.#askAll<HashStep>(attempt, "continueHash", [mark]);
      noteProgress();
      for (const [node, { digest }] of steps) {
        if (digest === null) continue;
        digests.push({ node, digest });
        nodes.delete(node);
      }
      await this.#parts.limit.take(Math.max(0, ...[...steps.values()].map(({ costBytes }) => costBytes)));
    }
    return digests;
  }

  async #call({ shard, nodes }: Attempt, node: number, name: keyof HashCalls, args: readonly unknown[]): Promise<unknown> {
    const { team, isLasting, mustLast, limit, clock } = this.#parts;
    for (; ; await pause(clock, retryMs)) {
      try {
        return await team().callNode(node, name, args);
      } catch (reason) {
        mustLast(shard);
        if (!isLasting || !isPassing(reason) || limit.isClosed || !nodes.has(node)) throw reason;
      }
    }
  }

  /** A node without an answer leaves the attempt. */
  async #askAll<Answer>(attempt: Attempt, name: keyof HashCalls, args: readonly unknown[]): Promise<ReadonlyMap<number, Answer>> {
    const { mustLast, limit, clock, logger } = this.#parts;
    if (limit.isClosed) throw stopped();
    const answers = new Map<number, Answer>();
    const failures = new Map<number, unknown>();
    const ask = (node: number): Promise<unknown> =>
      this.#call(attempt, node, name, args).then(
        (answer) => answers.set(node, answer as Answer),
        (reason: unknown) => failures.set(node, reason),
      );
    await waitAtMost(patient(clock), silenceMs, Promise.all([...attempt.nodes].map(ask)));
    mustLast(attempt.shard);
    if (limit.isClosed) throw stopped();
    for (const node of attempt.nodes) {
      if (answers.has(node)) continue;
      attempt.nodes.delete(node);
      const reason = failures.get(node) ?? new CfsError("TIMED_OUT", "it is silent, or its log is behind");
      if (isDefect(reason)) throw reason;
      const { code, message } = CfsError.from(reason);
      if (code === "TIMED_OUT" || code === "AGAIN") this.#silent.add(node);
      // The last two follow a call whose answer a change of the roster has lost.
      if (code === "BUSY" || code === "EXISTS" || code === "INTERRUPTED") attempt.isHindered = true;
      else logger.info("a replica is not compared", { shard: attempt.shard, node, reason: message });
    }
    // Late answers must not count.
    return new Map(answers);
  }
}
