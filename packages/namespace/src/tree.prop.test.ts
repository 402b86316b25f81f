/** Random commands on the namespace against a naive tree, on a server and a partial state at once, with restarts in between. */
/* oxlint-disable vitest/no-standalone-expect, vitest/expect-expect -- what is expected stands in the methods that every test calls */
import { rootInode } from "@cfs/core";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { listDirectory } from "./state/state-scans.ts";
import { DrawnCommands } from "./testing/drawn-commands.ts";
import type { Draw, DrawnCommand } from "./testing/drawn-commands.ts";
import { runs } from "./testing/runs.ts";
import { tinyCaches, World } from "./testing/world.ts";

class Game {
  readonly world: World;
  readonly drawn: DrawnCommands;

  constructor(isTiny: boolean) {
    const world = new World(isTiny ? tinyCaches : {});
    this.world = world;
    const { ctimeSec: sec, ctimeNsec: nsec } = world.inode(rootInode);
    this.drawn = new DrawnCommands({ time: () => world.time(), newInode: () => world.newInode() }, { sec, nsec });
    this.#run(this.drawn.openRoot());
  }

  play(draw: Draw): void {
    const command = this.drawn.draw(draw);
    if (command !== null) this.#run(command);
  }

  #run(command: DrawnCommand): void {
    expect(this.world.run(command), JSON.stringify(command)).toBe(this.drawn.follow(command));
  }

  compare(): void {
    const { server } = this.world;
    const { model, used } = this.drawn;
    for (const ino of used) {
      const node = model.nodes.get(ino);
      const inode = server.inode(ino);
      if (node === undefined) {
        expect(inode, `inode ${ino}`).toBeNull();
        continue;
      }
      const seen =
        inode === null
          ? null
          : {
              kind: inode.kind,
              mode: inode.mode.toString(8),
              uid: inode.uid,
              gid: inode.gid,
              nlink: inode.nlink,
              entryCount: inode.entryCount,
              mtime: { sec: inode.mtimeSec, nsec: inode.mtimeNsec },
              ctime: { sec: inode.ctimeSec, nsec: inode.ctimeNsec },
              isOrphan: server.orphan(ino) !== null,
            };
      expect(seen, `inode ${ino}`).toEqual({
        kind: node.kind,
        mode: node.mode.toString(8),
        uid: node.uid,
        gid: node.gid,
        nlink: model.linkCount(node),
        entryCount: node.children.size,
        mtime: node.mtime,
        ctime: node.ctime,
        isOrphan: node.isRemoved,
      });
      if (node.kind === "directory" && !node.isRemoved) expect(inode?.parent, `parent of ${ino}`).toBe(node.parent?.ino);
    }
    this.world.compareClient();
  }

  async compareListings(limit: number): Promise<void> {
    for (const node of this.drawn.model.nodes.values()) {
      if (node.kind !== "directory") continue;
      const found = new Map<string, number>();
      for (let cookie = 0; ;) {
        const page = await listDirectory(this.world.server, node.ino, cookie, limit);
        for (const entry of page) found.set(entry.name, entry.ino);
        if (page.length < limit) break;
        cookie = page.at(-1)?.cookie ?? 0;
      }
      expect(found).toEqual(new Map([...node.children].map(([name, child]) => [name, child.ino])));
    }
  }
}

const number = fc.nat(0xffff);
const draws = fc.array(fc.tuple(number, number, number, number, number, number), { minLength: 1, maxLength: 150, size: "max" });

describe("the namespace and a naive tree", () => {
  for (const isTiny of [false, true]) {
    test(`agree on every outcome and the whole tree${isTiny ? ", with caches of two records" : ""}`, async () => {
      await fc.assert(
        fc.asyncProperty(draws, fc.nat(20), fc.integer({ min: 1, max: 4 }), async (moves, restartEvery, limit) => {
          const game = new Game(isTiny);
          let count = 0;
          for (const move of moves) {
            game.play(move);
            count += 1;
            if (restartEvery > 4 && count % restartEvery === 0) game.world.restart();
            if (restartEvery <= 4 && count % 7 === 0) game.world.client.forget();
            if (count % 16 === 0) game.compare();
          }
          game.compare();
          await game.compareListings(limit);
          await game.world.check();
        }),
        { numRuns: runs(75) },
      );
    });
  }
});
