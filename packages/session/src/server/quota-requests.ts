/** Answers what mounts ask about quotas (format/quota-format.ts). */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { unallocatedBytes } from "@cfs/namespace";
import type { KvState, TreePlace } from "@cfs/namespace";
import type { QuotaRequest } from "../format/quota-format.ts";
import type { QuotaPort, ShardLog, ShardLogs } from "./ports.ts";
import { logOf } from "./shard-logs.ts";

export interface QuotaRequestsParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>;
  readonly quotas?: QuotaPort;
}

/** Each shard has the table, so any state will do. */
export function placeOfTree({ trees }: KvState, tree: InodeNumber | undefined): TreePlace {
  const chain = trees.chainOf(tree);
  return { border: chain[0]?.root ?? 0, quotas: chain.filter(({ uses }) => uses.includes("quota")).map(({ root }) => root) };
}

async function answerOf({ shards, quotas }: QuotaRequestsParts, request: QuotaRequest, clientId: ClientId): Promise<unknown> {
  if (quotas === undefined) throw new CfsError("NOT_SUPPORTED", "this server has no quotas");
  if (request.kind === "credit") return quotas.credit(clientId, request.wishes);
  if (request.kind === "quotas") return quotas.report(request.accounts);
  const { ino, offsetBytes, lengthBytes } = request;
  const log = logOf(shards, ino);
  for (let unlocked = log.whenUnlocked(ino); unlocked !== null; unlocked = log.whenUnlocked(ino)) await unlocked;
  const inode = log.state.inode(ino);
  if (inode === null) return null;
  const unallocated = lengthBytes === 0 ? 0 : unallocatedBytes(log.state, inode, offsetBytes, lengthBytes);
  return { place: placeOfTree(log.state, inode.tree), unallocatedBytes: unallocated };
}

export async function answerQuotaRequest(
  parts: QuotaRequestsParts,
  request: QuotaRequest,
  clientId: ClientId,
): Promise<{ readonly errno: 0; readonly body: Uint8Array }> {
  return { errno: 0, body: Buffer.from(JSON.stringify(await answerOf(parts, request, clientId))) };
}
