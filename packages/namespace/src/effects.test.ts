/** Each way to get a name reaches all features that listen. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import { nameOfLost } from "./operations/mend.ts";
import { renameExchange } from "./operations/rename.ts";
import { Shell } from "./testing/shell.ts";

const parked = ".cfs-site-1";

/** The files are older than the settings of the root, and no walk has seen them. */
function withSettings(rulesVersion: number) {
  const shell = new Shell();
  const { world } = shell;
  world.server.setSuperblock({ ...(world.server.superblock() ?? expect.unreachable()), rulesVersion });
  const directory = shell.make("d", "directory", 0o777);
  const below = shell.make("below", "file", 0o666, { parent: directory });
  const nameless = shell.make(null, "file", 0o666);
  shell.make(parked, "file", 0o666);
  shell.make("plain", "file", 0o666);
  const defaults = [{ root: rootInode, path: "/", keepSec: 1, afterSec: 1 }];
  world.must({ type: "changeKeep", change: { kind: "settings", settings: { number: 1, caches: [], defaults } } });
  world.must({ type: "changeTrees", change: { kind: "plant", directory: rootInode } });
  world.must({ type: "changeFeed", change: { kind: "on" } });
  return { shell, directory, below, nameless };
}

type Scene = ReturnType<typeof withSettings>;

function reconnect({ shell, directory, below }: Scene): void {
  shell.world.server.setDirent(directory, "below" as Name, null);
  shell.world.must({ type: "mend", items: [{ kind: "reconnect", ino: below }] });
}

const flags = renameExchange;
/** With the name in the root afterwards, and the first rules by which the file waits for a lock. */
const ways: readonly [way: string, name: string | null, waitsFrom: number, act: (scene: Scene) => unknown][] = [
  ["a create", "new", 6, ({ shell }) => shell.make("new", "file", 0o666)],
  ["a link", "new", 6, ({ shell, nameless }) => shell.link(nameless, "new")],
  ["a move", "new", 6, ({ shell, directory }) => shell.rename("below", "new", { parent: directory })],
  ["an exchange", "plain", 6, ({ shell, directory }) => shell.rename("plain", "below", { newParent: directory, flags })],
  ["a rename in one directory", "new", Infinity, ({ shell }) => shell.rename("plain", "new")],
  ["a rename of a parked file", "new", 7, ({ shell }) => shell.rename(parked, "new")],
  ["an exchange with a parked file", "plain", 7, ({ shell }) => shell.rename("plain", parked, { flags })],
  ["a repair by fsck", null, 7, reconnect],
];

test.each(ways)("%s reaches the home, the tree, the feed and retention", (_way, given, waitsFrom, act) => {
  for (const rulesVersion of [6, 7]) {
    const scene = withSettings(rulesVersion);
    const { server } = scene.shell.world;
    const eventCount = server.feed.count;
    act(scene);
    const name = (given ?? nameOfLost(scene.below)) as Name;
    const ino: InodeNumber = server.dirent(rootInode, name)?.ino ?? expect.unreachable();
    expect(server.inode(ino)).toMatchObject({ home: { parent: rootInode, name }, tree: rootInode });
    expect(server.feed.count).toBe(eventCount + 1);
    expect(server.keep.waiting({ ino, dueSec: 0 }) !== null).toBe(rulesVersion >= waitsFrom);
  }
});
