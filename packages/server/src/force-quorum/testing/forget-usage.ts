/**
 * `forget-usage.ts DRIVE…` makes the first shard of a stopped server count no allocated bytes. All
 * checksums stay right, as after a defect of cfs.
 */
import { decodeUsage, encodeUsage } from "@cfs/namespace";
import { readStateHead, stateSpace } from "@cfs/replication";
import { recordPages } from "@cfs/tier/recovery";
import { openState } from "../../main.ts";
import { OwnSurvivor } from "../own-survivor.ts";

const data = process.argv.slice(2);
using _alive = setInterval(() => undefined, 60_000);
await using own = await OwnSurvivor.open({ data, degraded: false, home: data[0] ?? "", authoritySecret: null });
const store = await openState(own.parts, own.drives, () => undefined);
const space = stateSpace(store, 1, readStateHead(store, 1).generation);
for await (const page of recordPages(space, "U"))
  space.write(page.map(({ key, value }) => ({ key, value: encodeUsage({ ...decodeUsage(value), allocatedBytes: 0 }) })));
await store.flush({ sync: true });
await store.close();
