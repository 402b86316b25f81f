/** Which shard answers a request. */
import type { Request } from "./request-format.ts";

/** An inode, a slot or a shard. */
export function placeOf(request: Request): number {
  switch (request.kind) {
    case "view":
      return placeOf(request.request);
    case "snapshots":
    case "trash":
    case "watch":
    case "credit":
    case "quotas":
    case "space":
    case "statistics":
      return 0;
    case "lock":
      return request.lock.ino;
    case "firstPages":
      return request.parents[0] ?? 0;
    case "blockNames":
      return request.files[0]?.ino ?? 0;
    case "grant":
      return request.shard;
    case "lease":
      return request.leases[0]?.key ?? 0;
    default:
      return "parent" in request ? request.parent : request.ino;
  }
}
