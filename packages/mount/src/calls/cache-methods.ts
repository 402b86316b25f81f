/**
 * The calls about the cache on the local disk: fill it, and list and remove its pins.
 *
 * A pin is `CLUSTER:PATH`, with the path from the root of the file system. So all mounts that share
 * a cache mean the same by it.
 */
import { join } from "node:path";
import { Warmup } from "@cfs/client";
import type { BlockCache, ConnectedVfs, WarmupParts } from "@cfs/client";
import { CfsError, shownText } from "@cfs/core";
import type { Name } from "@cfs/core";
import { tenantPrefix } from "../tenant-paths.ts";
import type { CallMethods, MountCall } from "./mount-call.ts";

export interface CachePin {
  readonly clusterId: string;
  /** From the root of that file system. */
  readonly path: string;
  readonly isOfOtherCluster: boolean;
}

export interface CachedMount extends Omit<WarmupParts, "cache"> {
  readonly mountpoint: string;
  readonly subdir?: string | undefined;
}

const textOf = (names: readonly Name[]): string => Buffer.from(names.join("/"), "latin1").toString();

function belowTop(path: readonly Name[], subdir: string = "/"): readonly Name[] {
  const top = subdir.split("/").filter(Boolean);
  if (textOf(path.slice(0, top.length)) === top.join("/")) return path.slice(top.length);
  throw new CfsError("ACCESS_DENIED", `this mount shows only ${shownText(subdir)}`);
}

export function cacheMethods(connected: ConnectedVfs, mount: CachedMount): CallMethods {
  const { remote } = connected;
  const cacheFor = ({ isOwner }: MountCall, usesPins: boolean): BlockCache => {
    if (connected.cache === null) {
      const details = { next: "mount it again with --cache-dir DIR --cache-size SIZE" };
      throw new CfsError("INVALID", `the mount at ${mount.mountpoint} has no cache on a local disk`, { details });
    }
    if (isOwner || !usesPins) return connected.cache;
    throw new CfsError("NOT_PERMITTED", "pins are only for root and the user who has mounted", {
      details: { next: "run the command as that user" },
    });
  };
  const pathOf = ({ args }: MountCall): string => join(tenantPrefix(remote.top, mount.subdir), textOf(args.path("path")));
  const pinOf = (call: MountCall): string => `${remote.clusterId}:${pathOf(call)}`;
  const parsePin = (text: string): CachePin => {
    const [clusterId = "", ...rest] = text.split(":");
    return { clusterId, path: rest.join(":"), isOfOtherCluster: clusterId !== remote.clusterId };
  };
  return {
    async cacheWarm(call) {
      const pin = call.args.flag("pin") ? pinOf(call) : undefined;
      const cache = cacheFor(call, pin !== undefined);
      if (remote.state.kind === "connected" && !remote.namesBlocks)
        throw new CfsError("NOT_IMPLEMENTED", "a server is too old for caches on clients", { details: { next: "upgrade all servers" } });
      return new Warmup({ ...mount, cache }, call, pin).run(belowTop(call.args.path("path"), mount.subdir));
    },
    async cachePins(call) {
      const cache = cacheFor(call, true);
      return { pins: (await cache.store.pins()).toSorted().map(parsePin) };
    },
    async cacheUnpin(call) {
      const { store } = cacheFor(call, true);
      const isAll = call.args.flag("all");
      const pins: CachePin[] = [];
      for (const pin of isAll ? (await store.pins()).toSorted() : [pinOf(call)]) if (await store.unpin(pin)) pins.push(parsePin(pin));
      if (isAll || pins.length > 0) return { pins };
      throw new CfsError("NOT_FOUND", `${shownText(pathOf(call))} has no pin of its own`, {
        details: { next: "--pins lists those that there are" },
      });
    },
  };
}
