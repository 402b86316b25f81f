/**
 * `lose-shards.ts DRIVE SHARD…` takes replicas from a stopped server with one drive. So a test gets
 * a shard without any survivor, which otherwise needs at least seven servers.
 */
import { logFileBytes, measureDrives } from "@cfs/drives";
import { openNodeLog } from "@cfs/engine";
import { noUpdate, readStateHead, stateSpace } from "@cfs/replication";
import { recordPages } from "@cfs/tier/recovery";
import { openState } from "../../main.ts";
import { OwnSurvivor } from "../own-survivor.ts";

const [drive = "", ...shards] = process.argv.slice(2);
using _alive = setInterval(() => undefined, 60_000);
await using own = await OwnSurvivor.open({ data: [drive], degraded: false, home: drive, authoritySecret: null });
const { parts, drives } = own;
const store = await openState(parts, drives, () => undefined);
const options = {
  ...drives,
  fileBytes: logFileBytes(await measureDrives(drives.list)),
  cacheBytes: 1 << 20,
  driveName: String,
  isDegraded: false,
};
const { log } = await openNodeLog({ ...parts, drives: drives.list, driveClock: parts.clock }, options, () => undefined);
for (const group of shards.map((shard) => Number(shard) + 1)) {
  const space = stateSpace(store, group, readStateHead(store, group).generation);
  for await (const page of recordPages(space, null)) space.write(page.map(({ key }) => ({ key, value: null })));
  await log.append([{ ...noUpdate, group, isRemoved: true }]);
}
await store.flush({ sync: true });
await Promise.all([store.close(), log.close()]);
