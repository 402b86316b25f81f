/** The charge of attributes equals a model, after restarts and in the trash too. */
import { rootInode } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { Shell } from "../testing/shell.ts";
import { xattrGrowthBytes } from "./charges.ts";

const user = { kind: "user", id: 0 } as const;
const change = fc.tuple(fc.nat(15), fc.option(fc.oneof(fc.nat(900), fc.nat(65_536))), fc.boolean());

test("a mount never expects less than the server charges", () =>
  fc.assert(
    fc.asyncProperty(fc.array(change, { maxLength: 40, size: "max" }), async (changes) => {
      const shell = new Shell();
      const { world } = shell;
      world.must({ type: "changeQuotas", change: { kind: "count", inos: [], isLast: true } });
      const settings = { number: 1, roots: [{ root: rootInode, path: "/", keepMs: 1 }] };
      world.must({ type: "changeTrash", change: { kind: "settings", settings } });
      const ino = shell.make("f", "file", 0o666);
      const weights = new Map<string, number>();
      const modelBytes = (): number =>
        Math.max(
          0,
          [...weights.values()].reduce((sum, one) => sum + one, -4096),
        );
      for (const [number, bytes, restarts] of changes) {
        const [name, value] = [`user.${number}`, bytes === null ? null : new Uint8Array(bytes)];
        const mostBytes = modelBytes() + xattrGrowthBytes(world.server, world.inode(ino), { name, value });
        shell.setXattr(ino, name, value);
        weights.set(name, bytes === null ? 0 : 32 + name.length + bytes);
        if (restarts) world.restart();
        expect(world.server.quotas.usage(user).bytes).toBe(modelBytes());
        expect(modelBytes()).toBeLessThanOrEqual(mostBytes);
      }
      await world.check();
      shell.unlink("f");
      world.must({ type: "reap", ino });
      world.restart();
      expect([world.server.quotas.usage(user).bytes, world.server.trash.shareOf(user).heldBytes]).toEqual([0, modelBytes()]);
      await world.check();
    }),
    { seed: 1, numRuns: 12 },
  ));
