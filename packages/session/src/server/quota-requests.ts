/** Answers what mounts ask about quotas (format/quota-format.ts). */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { unallocatedBytes } from "@cfs/namespace";
import type { KvState, QuotaReport, TreePlace } from "@cfs/namespace";
import type { QuotaRequest } from "../format/quota-format.ts";
import type { QuotaPort, ShardLog, ShardLogs } from "./ports.ts";
import { isInTree, logOf } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";
import { ownShareOf } from "./tenant-figures.ts";

export interface QuotaRequestsParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>;
  readonly sharing: Pick<Sharing, "heirOf">;
  readonly quotas?: QuotaPort;
}

/** Each shard has the table, so any state will do. */
export function placeOfTree({ trees }: KvState, tree: InodeNumber | undefined): TreePlace {
  const chain = trees.chainOf(tree);
  return { border: chain[0]?.root ?? 0, quotas: chain.filter(({ uses }) => uses.includes("quota")).map(({ root }) => root) };
}

async function reportsOf(
  shards: QuotaRequestsParts["shards"],
  quotas: QuotaPort,
  { accounts, within }: QuotaRequest & { readonly kind: "quotas" },
): Promise<QuotaReport[]> {
  const reports = await quotas.report(accounts);
  if (within === undefined) return reports;
  const isAround = ({ kind, id }: QuotaReport): boolean => kind === "directory" && !isInTree(shards, { tree: id as InodeNumber }, within);
  if (!reports.some(isAround)) return reports;
  const own = await quotas.usageOf(within);
  return reports.map((report) => (isAround(report) ? ownShareOf(report, own) : report));
}

async function answerOf({ shards, sharing, quotas }: QuotaRequestsParts, request: QuotaRequest, clientId: ClientId): Promise<unknown> {
  if (quotas === undefined) throw new CfsError("NOT_SUPPORTED", "this server has no quotas");
  if (request.kind === "credit") return quotas.credit(clientId, request.wishes);
  if (request.kind === "quotas") return reportsOf(shards, quotas, request);
  const { ino, offsetBytes, lengthBytes } = request;
  const log = logOf(shards, ino);
  for (let unlocked = log.whenUnlocked(ino); unlocked !== null; unlocked = log.whenUnlocked(ino)) await unlocked;
  const inode = log.state.inode(ino);
  if (inode === null) return null;
  const unallocated = lengthBytes === 0 ? 0 : unallocatedBytes(log.state, inode, offsetBytes, lengthBytes);
  const { home, tenant } = log.state.trees.reductionOf(inode.tree);
  return {
    place: { ...placeOfTree(log.state, inode.tree), ...(home !== 0 && { dedupeHome: home }), ...(tenant !== 0 && { tenant }) },
    unallocatedBytes: unallocated,
    ...(sharing.heirOf(ino, clientId) !== null && { isOpenElsewhere: true }),
  };
}

export async function answerQuotaRequest(
  parts: QuotaRequestsParts,
  request: QuotaRequest,
  clientId: ClientId,
): Promise<{ readonly errno: 0; readonly body: Uint8Array }> {
  return { errno: 0, body: Buffer.from(JSON.stringify(await answerOf(parts, request, clientId))) };
}
