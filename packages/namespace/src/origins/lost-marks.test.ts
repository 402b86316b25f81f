/** What fsck does with an origin whose marks are lost. */
import { expect, test } from "vitest";
import { checkState } from "../check/check.ts";
import { xattrKey } from "../format/keys.ts";
import { applyCommand } from "../apply.ts";
import { KvState } from "../state/kv-state.ts";
import { locate } from "../state/queries.ts";
import { Shell } from "../testing/shell.ts";
import { isUnlisted, originName, unlistedName } from "./origin-marks.ts";
import { originMarkOf } from "./origin-state.ts";

test("a repair of lost marks makes no zeros, and no directory that looks whole", async () => {
  const shell = new Shell();
  const { world } = shell;
  const [top, ino] = [shell.make("data", "directory", 0o777), world.newInode()];
  const added = [{ name: "f", ino, sizeBytes: 300, mtime: { sec: 5, nsec: 0 }, etag: "e" }];
  world.client.inodes.clear();
  world.must({ type: "changeOrigin", change: { kind: "top", directory: top, mark: { id: 7, key: "", etag: "", serial: 0 } } });
  world.must({ type: "changeOrigin", change: { kind: "files", directory: top, removed: [], added, uid: 0, gid: 0, time: world.time() } });
  world.restart();
  world.kv.write([xattrKey(ino, originName), xattrKey(top, unlistedName)].map((key) => ({ key, value: null })));

  const items = (await checkState([world.kv])).flatMap(({ mends }) => mends);
  expect(items).toHaveLength(2);
  const state = new KvState(world.kv);
  applyCommand(state, { type: "mend", items }, { clientId: null, payloadIndex: null });
  world.kv.write(state.encodeDirty());
  expect(await checkState([world.kv])).toEqual([]);
  expect(locate(state, state.inode(ino), 0, 300)).toMatchObject([{ source: { kind: "origin" } }]);
  expect([originMarkOf(state, state.inode(ino))?.etag, isUnlisted(state.inode(top))]).toEqual(["", true]);
});
