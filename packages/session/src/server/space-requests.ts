/** Answers the requests about space: what statfs(2) shows, and the wait for room. */
import { noAmount } from "@cfs/namespace";
import type { Usage } from "@cfs/namespace";
import { encodeNumbersReply } from "../format/reply-format.ts";
import type { Request } from "../format/session-format.ts";
import type { OtherServers, QuotaPort, ShardLog, ShardLogs, Space } from "./ports.ts";
import { later, sendNumbers } from "./replies.ts";
import type { ReplyBody, SendReply } from "./replies.ts";
import { tenantStatistics } from "./tenant-figures.ts";

export interface SpaceRequestsParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state">>;
  readonly others?: Pick<OtherServers, "map" | "usages">;
  readonly quotas?: QuotaPort;
  readonly space: Space;
}

export function answerAboutSpace(parts: SpaceRequestsParts, request: Request & { kind: "space" | "statistics" }, send: SendReply): void {
  const { others, space } = parts;
  if (request.kind === "space") return later(awaitSpace(space, request.needBytes), send);
  const isSpread = (others?.map.others.length ?? 0) > 0;
  if (space.isVague || isSpread || request.within !== undefined) later(statistics(parts, request), send);
  else sendNumbers(send, statisticsNumbers(usagesHere(parts), space));
}

async function awaitSpace(space: Space, needBytes: number): Promise<ReplyBody> {
  return { errno: 0, body: encodeNumbersReply([Number((await space.awaitSpace?.(needBytes)) ?? false)]) };
}

async function statistics(parts: SpaceRequestsParts, { within }: Request & { kind: "statistics" }): Promise<ReplyBody> {
  const { others, quotas, space } = parts;
  if (within !== undefined) {
    const [own = noAmount] = await Promise.all([quotas?.usageOf(within), space.refresh()]);
    return { errno: 0, body: encodeNumbersReply(tenantStatistics(own, space)) };
  }
  const [elsewhere = []] = await Promise.all([others?.usages(), space.refresh()]);
  return { errno: 0, body: encodeNumbersReply(statisticsNumbers([...elsewhere, ...usagesHere(parts)], space)) };
}

function usagesHere({ shards }: SpaceRequestsParts): Usage[] {
  return shards.list.flatMap((log) => log?.state.usage() ?? []);
}

/** In the order of FileSystemStatistics, in blocks of 4 KiB. */
function statisticsNumbers(usages: readonly Usage[], space: Space): number[] {
  const blockBytes = 4096;
  const sum = (count: (usage: Usage) => number): number => usages.reduce((total, usage) => total + count(usage), 0);
  const reservedBytes = sum((usage) => usage.reservedBytes);
  const inodes = sum((usage) => usage.inodes);
  const availableBytes = space.restingBytes ?? space.availableBytes;
  const freeBytes = Math.max(0, space.report.freeBytes - reservedBytes);
  const usedBytes = sum((usage) => usage.segmentLiveBytes + usage.journalLiveBytes) + reservedBytes;
  const inodesFree = 2 ** 37 - inodes;
  return [
    blockBytes,
    Math.floor((usedBytes + freeBytes) / blockBytes),
    Math.floor(freeBytes / blockBytes),
    Math.floor(availableBytes / blockBytes),
    inodes + Math.min(inodesFree, Math.floor(freeBytes / 1024)),
    Math.min(inodesFree, Math.floor(freeBytes / 1024)),
    255,
  ];
}
