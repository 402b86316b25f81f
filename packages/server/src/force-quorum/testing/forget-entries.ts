/**
 * `forget-entries.ts DRIVE…` makes each directory in the first shard of a stopped server count one
 * entry at most. All checksums stay right, as after a defect of cfs.
 */
import { decodeInode, encodeInode } from "@cfs/namespace";
import { readStateHead, stateSpace } from "@cfs/replication";
import { recordPages } from "@cfs/tier/recovery";
import { openState } from "../../main.ts";
import { OwnSurvivor } from "../own-survivor.ts";

const data = process.argv.slice(2);
using _alive = setInterval(() => undefined, 60_000);
await using own = await OwnSurvivor.open({ data, degraded: false, home: data[0] ?? "", authoritySecret: null });
const store = await openState(own.parts, own.drives, () => undefined);
const space = stateSpace(store, 1, readStateHead(store, 1).generation);
for await (const page of recordPages(space, "I"))
  for (const { key, value } of page) {
    const inode = decodeInode(value);
    if (inode.entryCount > 1) space.write([{ key, value: encodeInode({ ...inode, entryCount: 1 }) }]);
  }
await store.flush({ sync: true });
await store.close();
