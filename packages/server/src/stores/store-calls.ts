/** The admin calls about volumes and buckets, on the coordinator. */
import type { Catalog } from "@cfs/catalog";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { firstPage } from "@cfs/core/paging";
import type { Ports } from "@cfs/engine";
import type { BucketChange } from "@cfs/s3/admin";
import { callingTenant } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { weakestEncryption } from "../admin/encryption-calls.ts";
import type { EncryptionParts } from "../admin/encryption-calls.ts";
import type { ReachPorts } from "../files/reach.ts";
import { frontEndsOf } from "../fleet/front-ends.ts";
import type { FrontEnd } from "../fleet/front-ends.ts";
import { ownerNamed, ownersFor } from "../fleet/owners.ts";
import { hasVolume, volumeList, volumePage } from "../fleet/volume-list.ts";
import type { LongLists } from "../lists/long-lists.ts";
import { planTransfer } from "./transfer-plan.ts";
import { bucketList, chosenRoot } from "./bucket-list.ts";
import type { BucketSources } from "./bucket-list.ts";
import { bucketSizes } from "./bucket-sizes.ts";
import type { VolumeOrder } from "./changer-protocol.ts";
import type { Changers } from "./changers.ts";

export interface StoreParts extends Pick<EncryptionParts, "drives" | "reports"> {
  readonly engine: ReachPorts & Ports<"sessions">;
  readonly catalog: Catalog;
  readonly lists: LongLists;
  readonly changers: Changers;
  readonly clock: Clock;
}

type StoreCalls = Pick<ServingCalls, Extract<keyof ServingCalls, `${"volume" | "bucket" | "transfer"}${string}`>>;

export function storeCalls(parts: StoreParts): StoreCalls {
  const { engine, catalog, lists, changers, clock } = parts;
  const { views } = engine;
  const fronts = (): FrontEnd[] => frontEndsOf(engine.sessions.sessions, engine.sessions.watched, clock.monotonicMs());
  const sources = (caller: Caller): BucketSources => ({
    views,
    lists,
    owners: ownersFor(engine, caller),
    fronts: fronts(),
    tenantId: callingTenant(caller),
  });
  const onVolume = async (caller: Caller, tenant: string, volume: VolumeOrder): Promise<Record<string, never>> => {
    const owner = ownerNamed(engine, caller, tenant);
    const needed = (volume.verb === "clone" ? volume.source : volume.name).replace(/@.*/s, "");
    // A wrong name must not cost a process, nor make the directory of the volumes.
    if (volume.verb !== "create" && !(await hasVolume(views, owner, needed)))
      throw new CfsError("NOT_FOUND", `there is no volume ${shownText(needed)}`, { details: { next: "see: cfs admin volume list" } });
    await changers.run({ top: owner.root, tenant: owner.name, volume }, callingTenant(caller)).finally(() => lists.drop("volumes"));
    return {};
  };
  const onBucket = async (caller: Caller, tenant: string, change: BucketChange): Promise<Record<string, never>> => {
    const owner = ownerNamed(engine, caller, tenant);
    const bucket = { ...change, root: chosenRoot(fronts(), owner, change.root) };
    if (bucket.name === "")
      throw new CfsError("INVALID", "the request names no bucket", { details: { next: "see: cfs admin bucket list" } });
    await changers.run({ top: owner.root, tenant: owner.name, bucket }, callingTenant(caller)).finally(() => lists.drop("buckets"));
    return {};
  };
  return {
    volumeList: async (request, caller) =>
      request.page ? volumePage(sources(caller), request.page) : volumeList(views, ownersFor(engine, caller), fronts(), request),
    volumeChange: ({ tenant, ...order }, caller) => onVolume(caller, tenant, order),
    volumeDelete: ({ tenant, ...order }, caller) => onVolume(caller, tenant, { ...order, verb: "delete" }),
    volumeRollback: ({ tenant, ...order }, caller) => onVolume(caller, tenant, { ...order, verb: "rollback" }),
    bucketList: async ({ page }, caller) => bucketList(sources(caller), page ?? firstPage),
    bucketSizes: async (request, caller) => {
      const owner = ownerNamed(engine, caller, request.tenant);
      return bucketSizes({ views, catalog, owner }, { ...request, root: chosenRoot(fronts(), owner, request.root) }, caller);
    },
    transferPlan: async (request, caller) => ({
      ...(await planTransfer(engine, fronts(), request, caller)),
      encryption: weakestEncryption(parts),
    }),
    bucketCreate: ({ tenant, ...change }, caller) => onBucket(caller, tenant, { ...change, verb: "create" }),
    bucketSet: ({ tenant, ...change }, caller) => onBucket(caller, tenant, { ...change, verb: "set" }),
    bucketDelete: ({ tenant, ...change }, caller) => onBucket(caller, tenant, { ...change, verb: "delete" }),
  };
}
