/**
 * `change-small-files.ts DRIVE SHARD…` flips a bit of each small file in those replicas of a
 * stopped server with one drive. All checksums stay right, as after a fault of its memory.
 */
import { readStateHead, stateSpace } from "@cfs/replication";
import { recordPages } from "@cfs/tier/recovery";
import { openState } from "../../main.ts";
import { OwnSurvivor } from "../own-survivor.ts";

const [drive = "", ...shards] = process.argv.slice(2);
using _alive = setInterval(() => undefined, 60_000);
await using own = await OwnSurvivor.open({ data: [drive], degraded: false, home: drive, authoritySecret: null });
const store = await openState(own.parts, own.drives, () => undefined);
for (const group of shards.map((shard) => Number(shard) + 1)) {
  const space = stateSpace(store, group, readStateHead(store, group).generation);
  for await (const page of recordPages(space, "F"))
    space.write(page.map(({ key, value }) => ({ key, value: value.with(0, (value[0] ?? 0) ^ 1) })));
}
await store.flush({ sync: true });
await store.close();
