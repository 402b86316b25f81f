/**
 * The lanes of a mount to servers that send no routes: those of 0.3.0 in an epoch, and one that
 * restores a file system. The mount connects to all of them, and all lanes end together.
 */
import type { FileLock } from "@cfs/core";
import type { Claim } from "@cfs/vfs";
import type { LockMessage } from "../../format/lease-format.ts";
import type { ShardMap } from "../../format/map-format.ts";
import type { Lane } from "../lane.ts";
import { Lanes } from "../lanes.ts";
import type { ClaimFlags } from "../lanes.ts";
import type { UnsettledCommand } from "../unsettled-commands.ts";

export class FixedLanes extends Lanes {
  constructor(first: Lane, others: readonly Lane[], map: Pick<ShardMap, "servers" | "dark">) {
    super(map);
    const list = [first, ...others];
    const byShard = map.servers.length === 0 ? [first] : map.servers.map((server) => list[server] as Lane);
    // Such a server needs no claim before a request.
    for (const [shard, lane] of byShard.entries()) lane.shards.set(shard, "claimed");
    this.route(list, byShard);
  }

  /** Any server can suspend the session by itself, so the oldest answer counts. */
  override get leasedMs(): number {
    return Math.min(...this.list.map(({ answeredMs }) => answeredMs ?? 0));
  }

  /** The coordinator has all fcntl locks. */
  override ofLock(lock: Pick<FileLock, "kind" | "ino">): Lane | null {
    return lock.kind === "range" ? this.first : super.ofLock(lock);
  }

  /** A welcome can acknowledge commands too. */
  override isSettled(command: UnsettledCommand): boolean {
    return super.isSettled(command) || (!this.dark.has(command.slot) && command.seq <= (this.of(command.slot)?.durableSeq ?? 0));
  }

  /** Tells each server what the mount has there. Others get the rest, and must see all changes. */
  claim({ leases, openFiles }: Claim, locks: readonly LockMessage[], flags: ClaimFlags = {}): void {
    for (const lane of this.list) {
      lane.voidingClaims = ++lane.openClaims;
      const own = {
        leases: leases.filter(({ key }) => this.of(key) === lane && !this.dark.has(key)),
        openFiles: openFiles.filter((ino) => this.of(ino) === lane && !this.dark.has(ino)),
        locks: locks.filter((lock) => this.ofLock(lock) === lane && !this.dark.has(lock.ino)),
      };
      this.send(lane, { type: "claim", ...own, ...flags }, "all");
    }
  }
}
