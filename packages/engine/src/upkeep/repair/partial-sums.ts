/**
 * Computes a fragment of a wide segment from partial sums (docs/adr/0082-partial-sums.md).
 *
 * A fragment is a weighted sum of any k others. The sources form groups, and one node of each
 * group, its helper, adds them up. A partial sum has the format of the wanted fragment, so its
 * header names the segment and has a checksum for each block.
 * Invariant: only sums for the same k sources are added, because the weights depend on all of them.
 */
import type { RebuildRequest, SumReply, Summand } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { addWeighted } from "@cfs/native";
import { fragmentBlockBytes as blockBytes, nativeCodec } from "@cfs/storage";
import type { FragmentHeader } from "@cfs/storage";

export interface Source {
  readonly fragment: number;
  readonly node: number;
}

export interface SummingParts {
  readonly self: number;
  /** Has a node add up fragments. It may be this one. */
  readonly sumAt: (node: number, summands: readonly Summand[]) => Promise<SumReply>;
  readonly logger: Logger;
}

type Group = readonly (Source & Summand)[];

/** A node reads so many fragments of other nodes without helpers. */
const directCountMax = 8;

/** A sum in plain memory, so that nothing waits for another node with a buffer of the pool. */
export class FragmentSum {
  readonly #whole: Uint8Array;
  readonly #index: number;
  #header: FragmentHeader | null = null;

  constructor({ fragment, fragmentBytes }: RebuildRequest) {
    this.#whole = Buffer.alloc(blockBytes + fragmentBytes);
    this.#index = fragment;
  }

  /** The caller has verified the payload. */
  add(payload: Uint8Array, header: FragmentHeader, weight: number): void {
    addWeighted(payload, weight, this.#whole.subarray(blockBytes));
    this.#header = header;
  }

  /** Returns the header page and the payload. */
  seal(): Uint8Array {
    if (this.#header === null) throw new CfsError("INVALID", "a sum needs at least one fragment");
    nativeCodec.sealFragment(this.#whole, this.#header, this.#index);
    return this.#whole;
  }
}

/**
 * Returns the whole fragment. It prefers the first sources, and copies one that is the fragment.
 */
export async function sumFragment(parts: SummingParts, request: RebuildRequest, sources: readonly Source[]): Promise<Uint8Array> {
  const { segment, fragment, k } = request;
  for (let left = sources; ;) {
    const same = left.find((one) => one.fragment === fragment);
    if (same === undefined && left.length < k)
      throw new CfsError("IO", `segment ${segment}: only ${left.length} of the ${k} fragments that are needed can be read`);
    const groups = same === undefined ? groupsOf(weighted(request, left.slice(0, k)), parts.self) : [[{ ...same, weight: 1 }]];
    const sum = new FragmentSum(request);
    const helpersOf = (group: Group): number[] => (groups.length === 1 ? [] : group.map(({ node }) => node));
    const unreadable = (await Promise.all(groups.map((group) => addGroup(parts, request, group, helpersOf(group), sum)))).flat();
    if (unreadable.length === 0) return sum.seal();
    left = left.filter((one) => !unreadable.includes(one.fragment));
  }
}

/** The code is linear, so a rebuild from unit vectors gives the weights. */
function weighted({ k, places, fragment }: RebuildRequest, sources: readonly Source[]): Group {
  const units = places.map((): Uint8Array | null => null);
  for (const [at, source] of sources.entries()) units[source.fragment] = new Uint8Array(k).fill(1, at, at + 1);
  const weights = new Uint8Array(k);
  nativeCodec.rebuild(k, places.length - k, units, fragment, weights);
  return sources.map((source, at) => ({ ...source, weight: weights[at] as number }));
}

/** With groups of the square root, this node and each helper receive about as much. */
function groupsOf(sources: Group, self: number): Group[] {
  const byNode = Map.groupBy(sources, ({ node }) => node);
  const own = byNode.get(self);
  byNode.delete(self);
  const far = [...byNode.values()].flat();
  if (far.length <= directCountMax) return [sources];
  const size = Math.ceil(Math.sqrt(far.length));
  return [...Map.groupBy(far, (_, at) => Math.floor(at / size)).values(), ...(own === undefined ? [] : [own])];
}

/**
 * Asks one helper after the other, and this node last. Returns the fragments that are unreadable.
 */
async function addGroup(
  parts: SummingParts,
  request: RebuildRequest,
  group: Group,
  helpers: number[],
  sum: FragmentSum,
): Promise<number[]> {
  const summands = group.map(({ fragment, weight }) => ({ fragment, weight }));
  const ask = async (node: number): Promise<number[]> => {
    const reply = await parts.sumAt(node, summands);
    const unreadable = group.map(({ fragment }) => fragment).filter((fragment) => reply.unreadable.includes(fragment));
    if (unreadable.length === 0) sum.add(reply.sum.subarray(blockBytes), verifiedHeader(request, reply.sum), 1);
    return unreadable;
  };
  for (const node of new Set(helpers)) {
    try {
      return await ask(node);
    } catch (reason) {
      const error = CfsError.from(reason);
      if (error.code === "STALE_HANDLE") throw error;
      parts.logger[error.code === "CORRUPT" ? "warn" : "debug"]("a node gave no partial sum", { node, reason: error.message });
    }
  }
  return ask(parts.self);
}

function verifiedHeader({ segment, generation, fragment, fragmentBytes }: RebuildRequest, whole: Uint8Array): FragmentHeader {
  const header = nativeCodec.decodeHeader(whole.subarray(0, blockBytes));
  const isRight =
    header.segment === segment &&
    header.generation === generation &&
    header.index === fragment &&
    header.fragmentBytes === fragmentBytes &&
    whole.length === blockBytes + fragmentBytes &&
    nativeCodec.verifyBlocks(whole.subarray(blockBytes), header.checksums, 0, fragmentBytes / blockBytes);
  if (!isRight) throw new CfsError("CORRUPT", `a partial sum for segment ${segment} was changed on its way`);
  return header;
}
