/** Runs all pairs of a cluster, as one client of it, and does what its coordinator asks for. */
import type { SiteAddRequest, SiteTokenReply, SiteTokenRequest } from "@cfs/api";
import { connectVfs } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, replicatorMountpoint, Serial, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import { clusterSecurity } from "@cfs/rpc";
import type { ClientSecurity } from "@cfs/rpc";
import { conflictsListedMax } from "../protocol.ts";
import type { Orders, ReplicatorCalls } from "../protocol.ts";
import { superuser } from "../replica/edit.ts";
import type { Verification } from "../replica/ports.ts";
import { invite, join } from "./pairing.ts";
import { SharedDirectory } from "./shared-directory.ts";
import type { SharedParts } from "./shared-directory.ts";

export interface ReplicatorParts extends Omit<SharedParts, "connected" | "orders" | "change"> {
  readonly machineClock: Clock;
}

const refreshWaitMs = 1_500;

export class Replicator implements ReplicatorCalls {
  readonly #parts: SharedParts;
  readonly #newest: { orders: Orders };
  readonly #session: string;
  readonly #shared = new Map<string, SharedDirectory>();
  readonly #turns = new Serial();

  private constructor(parts: ReplicatorParts, connected: ConnectedVfs, newest: { orders: Orders }) {
    const change: SharedParts["change"] = (...what) => parts.host.change(...what).then(() => this.follow());
    this.#parts = { ...parts, connected, change, orders: () => newest.orders };
    this.#newest = newest;
    this.#session = connected.remote.clientId;
  }

  static async open(parts: ReplicatorParts): Promise<Replicator> {
    const newest = { orders: await parts.host.orders() };
    const { host, port } = newest.orders.listen;
    const nodeSecurity = (): ClientSecurity | null => {
      const { credentials, clusterId } = newest.orders;
      return credentials && clusterSecurity(parts.clock, clusterId, credentials);
    };
    const server = { host: host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host, port };
    const options = { server, home: "", nodeSecurity, name: replicatorMountpoint, isRepeatable: true };
    const connected = await connectVfs(parts, { ...options, settings: { atime: "noatime" } });
    await parts.host.connected(connected.remote.clientId);
    return new Replicator(parts, connected, newest);
  }

  follow(): Promise<void> {
    return this.#turns.run(async () => {
      const { host, connected, fail } = this.#parts;
      const session = this.#session;
      // What the replicas remember may not have reached the servers.
      if (connected.remote.clientId !== session) fail("its session has ended");
      const { pairs } = (this.#newest.orders = await host.orders());
      for (const [id, shared] of this.#shared) {
        if (pairs.some((pair) => pair.id === id)) continue;
        this.#shared.delete(id);
        await shared.leave();
        await connected.vfs.syncAll();
      }
      for (const pair of pairs) {
        if (pair.session !== session) await host.change(pair.id, { session });
        const shared = this.#shared.get(pair.id) ?? new SharedDirectory(this.#parts, pair);
        this.#shared.set(pair.id, shared);
        await shared.follow(pair);
      }
      await host.report(new Map([...this.#shared].map(([id, shared]) => [id, shared.report()])));
    });
  }

  async refresh(): Promise<void> {
    this.#parts.connected.remote.checkLeases();
    await waitAtMost(this.#parts.clock, refreshWaitMs, Promise.allSettled([...this.#shared.values()].map((shared) => shared.refresh())));
    await this.follow();
  }

  async invite(request: SiteTokenRequest, root: InodeNumber): Promise<SiteTokenReply> {
    await this.follow();
    const { pair, ...reply } = await invite(this.#parts, this.#newest.orders, request, root);
    await this.#parts.host.add(pair);
    await this.follow();
    return reply;
  }

  /** The directory comes first, because a token works only once. */
  async join(request: SiteAddRequest, place: InodeNumber, newName: string | null): Promise<void> {
    const { vfs } = this.#parts.connected;
    const node = { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null } as const;
    await this.follow();
    const root = newName === null ? place : (await vfs.makeNode(place, newName as Name, node, superuser)).attributes.ino;
    try {
      await vfs.syncAll();
      await this.#parts.host.add(await join(this.#parts, this.#newest.orders, request, root));
    } catch (reason) {
      if (newName !== null) await vfs.removeDirectory(place, newName as Name, superuser);
      await vfs.syncAll();
      throw reason;
    }
  }

  async #named(id: string): Promise<SharedDirectory> {
    if (!this.#shared.has(id)) await this.follow();
    const shared = this.#shared.get(id);
    if (shared === undefined) throw new CfsError("NOT_FOUND", "the directory is not shared any more");
    this.#parts.connected.remote.checkLeases();
    return shared;
  }

  async conflicts(id: string): ReturnType<ReplicatorCalls["conflicts"]> {
    const { replica } = await this.#named(id);
    const conflicts = await replica.conflicts(conflictsListedMax);
    return { conflicts, count: conflicts.length < conflictsListedMax ? conflicts.length : replica.status().conflictCount };
  }

  async resolve(id: string, conflictId: string, keep: "mine" | "theirs"): Promise<void> {
    await (await this.#named(id)).replica.resolve(conflictId, keep);
    await this.follow();
  }

  async verify(id: string): Promise<Verification> {
    return (await this.#named(id)).verify();
  }

  async verified(id: string): Promise<Verification | null> {
    return (await this.#named(id)).verified;
  }

  async stopVerify(id: string): Promise<void> {
    this.#shared.get(id)?.stopVerify();
  }
}
