/**
 * What the digests of a shard's replicas say, and how people are told. Pure.
 *
 * Invariant: a replica without a digest is neither blamed nor cleared.
 */
import type { DifferingReplica } from "@cfs/api";
import type { Comparison } from "@cfs/namespace";

export interface ReplicaDigest {
  readonly node: number;
  readonly digest: string;
}

export type Verdict = Omit<Comparison, "comparedMs">;

/** `members` has the leader first. Of equally common states, the one that programs see counts. */
export function judgeReplicas(members: readonly number[], digests: readonly ReplicaDigest[], before: Verdict): Verdict {
  const digestOf = new Map(digests.map(({ node, digest }) => [node, digest]));
  const answering = members.filter((node) => digestOf.has(node));
  const [common = []] = [...Map.groupBy(answering, (node) => digestOf.get(node)).values()].toSorted(
    (one, other) => other.length - one.length,
  );
  const hasMajority = 2 * common.length > members.length;
  const known = before.differing.filter((node) => members.includes(node));
  // A few replicas must not overrule what more of them have shown.
  if (!hasMajority && answering.length < members.length && known.length > 0) return { differing: known, hasMajority: before.hasMajority };
  const differing = members.filter((node) => (digestOf.has(node) ? !common.includes(node) : known.includes(node)));
  const isGuess = !before.hasMajority && known.some((node) => !digestOf.has(node));
  return { differing: differing.toSorted((one, other) => one - other), hasMajority: hasMajority && !isGuess };
}

const shardsShown = 8;

export interface DifferenceText {
  readonly node: number;
  readonly text: string;
  readonly advice: string;
  /** The first step. */
  readonly command: string;
}

/** One for each server, because the cure is the same for all its shards. */
export function differenceTexts(replicas: readonly DifferingReplica[]): DifferenceText[] {
  return [...Map.groupBy(replicas, ({ node }) => node)].map(([node, own]) => {
    const shards = own.map(({ shard }) => shard).toSorted((one, other) => one - other);
    const more = shards.length > shardsShown ? ` and ${shards.length - shardsShown} more` : "";
    const what = `the metadata of shard${shards.length > 1 ? "s" : ""} ${shards.slice(0, shardsShown).join(", ")}${more} on server ${node}`;
    const cure = `stop server ${node}, keep its old data until all is rebuilt, let it join again with empty drives, and run: cfs admin node remove ${node}`;
    // A maintenance is refused unless the cluster can do without the server.
    const command = `cfs admin maintenance start ${node}`;
    if (own.some(({ isOutvoted }) => isOutvoted)) return { node, text: `${what} differs from that on most servers`, advice: cure, command };
    const advice = `start all servers, and run cfs admin scrub and cfs fsck; if only this finding stays, ${cure}`;
    return {
      node,
      text: `${what} differs from that on another server, and no majority shows which is right`,
      advice,
      command: "cfs admin scrub",
    };
  });
}
