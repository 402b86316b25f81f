/** Every family there is. */
import { assert } from "@cfs/core";

import { cacheFamily } from "./cache/cache-family.ts";
import { darkFamily } from "./dark/dark-family.ts";
import { failOverFamily } from "./dark/fail-over-family.ts";
import type { Family } from "./family.ts";
import { clusterFamily, feedFamily, mountFamily, shardedFamily, snapshotsFamily, trashFamily } from "./mount/mount-family.ts";
import { originsFamily } from "./origins/origins-family.ts";
import { powerFamily } from "./power/power-family.ts";
import { raftFamily } from "./raft/raft-family.ts";
import { servicesFamily } from "./services/services-family.ts";
import { shardFamily } from "./shard/shard-family.ts";
import { sitesFamily } from "./sites/sites-family.ts";
import { fullFamily } from "./space/full-family.ts";
import { tierFamily } from "./space/tier-family.ts";
import { swimFamily } from "./swim/swim-family.ts";
import { writersFamily } from "./writers/writers-family.ts";
import { transactionFamily } from "./transaction/transaction-family.ts";
import { yearsFamily } from "./years/years-family.ts";

export const families: readonly Family[] = [
  raftFamily,
  shardFamily,
  swimFamily,
  mountFamily,
  shardedFamily,
  transactionFamily,
  clusterFamily,
  writersFamily,
  failOverFamily,
  darkFamily,
  snapshotsFamily,
  trashFamily,
  feedFamily,
  sitesFamily,
  fullFamily,
  tierFamily,
  originsFamily,
  servicesFamily,
  cacheFamily,
  yearsFamily,
  powerFamily,
];

export function familyOf(name: string): Family {
  const family = families.find((other) => other.name === name);
  assert(family !== undefined, `there is a family called ${name}`);
  return family;
}
