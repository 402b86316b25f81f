/** The drives of one server are full, and then those of all. Needs root and /dev/fuse. */
import { rm } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { TestDrive } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test } from "vitest";
import { availableBytes, expectFiles, fileBytes, fill, untilFreed } from "../full/fill.ts";
import { isLong, whySkipped } from "../settings.ts";
import { bytesOn, Operator } from "./operator.ts";

const reason = whySkipped("a full cluster");

test.skipIf(reason !== null).each(isLong ? [1, 2] : [1])(
  "writes avoid the full server %i, then get ENOSPC, and deletes help",
  async (small) => {
    const prepare = async ({ number, data: [path = ""] }: TestNode): Promise<void> => {
      await TestDrive.make(dirname(path), basename(path), "tmpfs", (number === small ? 128 : 256) << 20);
    };
    await Operator.with({ drives: 1, prepare }, async (operator) => {
      const { mount } = operator;
      await operator.settled(({ layout }) => layout?.k === 2);
      const { files, error } = await fill(mount.path, 0);
      expect(error).toBe("ENOSPC");
      const full = await operator.until(({ protection }) => protection.isCurrent);
      expect(bytesOn(full, 3)).toBeGreaterThan(bytesOn(full, small) + (64 << 20));
      expect(full.protection).toMatchObject({ degradedBytes: 0, nodeRiskBytes: 0 });
      expect(full.drives.map(({ state }) => state)).toEqual(["DRIVE_ONLINE", "DRIVE_ONLINE", "DRIVE_ONLINE"]);
      expect(full.text).toMatch(/is full|are full/);

      const before = await availableBytes(mount);
      for (const path of [...files.keys()].slice(-8)) {
        await rm(path);
        files.delete(path);
      }
      console.log(`the space was back after ${Math.round(await untilFreed(mount, before, 6 * fileBytes))} ms`);
      await operator.write("after", 8);
      await operator.node(3).end("SIGKILL");
      const cold = await operator.cluster.mount("cold");
      await expectFiles(new Map([...files].map(([path, seed]) => [path.replace(mount.path, cold.path), seed])));
    });
  },
);
