/**
 * Loads the records of a call before it runs, if the state is cold. So other calls go on while the
 * drive works. Each function returns null when there is nothing to wait for.
 */
import { namedBlockBytes } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { homeShardOf, loadInodes, prefetchCommand, prefetchContent, prefetchEntry, prefetchInodes } from "@cfs/namespace";
import type { ClientCommand, KvState } from "@cfs/namespace";
import type { Request } from "../format/session-format.ts";
import type { ShardLogs } from "./ports.ts";
import { findLog } from "./shard-logs.ts";

type Logs = Pick<ShardLogs<{ readonly state: KvState }>, "list">;
type Loading = Promise<unknown> | null;

function statesOf(shards: Logs): (ino: InodeNumber) => KvState | null {
  return (ino) => findLog(shards, ino)?.state ?? null;
}

function isColdAt(shards: Logs, ino: InodeNumber | undefined): boolean {
  return ino !== undefined && findLog(shards, ino)?.state.prefetcher.isCold === true;
}

export function loadForCommand(shards: Logs, command: ClientCommand): Loading {
  const { list } = shards;
  return list[homeShardOf(command, list.length)]?.state.prefetcher.isCold === true ? prefetchCommand(statesOf(shards), command) : null;
}

export type PageNeed = Parameters<typeof loadInodes>[2];

/** The inodes of a page of a directory. It can wait in a warm state too. */
export function loadForPage(shards: Logs, page: readonly { readonly ino: InodeNumber }[], need: PageNeed): Loading {
  const inos = page.map(({ ino }) => ino);
  return loadInodes(statesOf(shards), inos, need);
}

/** Only for requests that change nothing, because later messages pass one that waits. */
export function loadForRequest(shards: Logs, request: Request, cut?: number): Loading {
  switch (request.kind) {
    case "view":
      return loadForRequest(shards, request.request, request.cut);
    case "inode":
      return isColdAt(shards, request.ino) ? prefetchInodes(statesOf(shards), [request.ino], { ...request, cut }) : null;
    case "xattr":
      return isColdAt(shards, request.ino) ? prefetchInodes(statesOf(shards), [request.ino], { cut, xattrName: request.name }) : null;
    case "dirent":
      return isColdAt(shards, request.parent) ? prefetchEntry(statesOf(shards), request.parent, request.name, { ...request, cut }) : null;
    case "directory":
    case "sorted":
      return isColdAt(shards, request.parent) ? prefetchInodes(statesOf(shards), [request.parent], { cut }) : null;
    case "firstPages":
      return isColdAt(shards, request.parents[0]) ? prefetchInodes(statesOf(shards), request.parents, {}) : null;
    case "plan":
      return isColdAt(shards, request.ino) ? loadPlanned(shards, request, cut) : null;
    case "read":
    case "seek":
      return isColdAt(shards, request.ino) ? prefetchContent(statesOf(shards), { lengthBytes: 1, ...request }, { cut }) : null;
    case "blockNames":
      return isColdAt(shards, request.files[0]?.ino) ? loadBlocks(shards, request) : null;
    default:
      return null;
  }
}

function loadBlocks(shards: Logs, { files }: Request & { readonly kind: "blockNames" }): Loading {
  const waits = files.flatMap(({ ino, cut, firstBlock, count }) => {
    const range = { ino, offsetBytes: firstBlock * namedBlockBytes, lengthBytes: count * namedBlockBytes };
    return prefetchContent(statesOf(shards), range, { cut }) ?? [];
  });
  return waits.length === 0 ? null : Promise.all(waits);
}

function loadPlanned(shards: Logs, request: Request & { readonly kind: "plan" }, cut?: number): Loading {
  const { strideBytes = 0, count = 1 } = request.stride ?? {};
  const loads = Array.from({ length: count }, (_, at) =>
    prefetchContent(statesOf(shards), { ...request, offsetBytes: request.offsetBytes + at * strideBytes }, { cut }),
  ).filter((load) => load !== null);
  return loads.length === 0 ? null : Promise.all(loads);
}
