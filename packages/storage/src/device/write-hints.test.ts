/** The hints of lifetime, read back from the kernel. */
import { closeSync, mkdtempSync, openSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { descriptorCalls, Rocks } from "@cfs/native";
import { afterEach, beforeEach, expect, test } from "vitest";
import { encodeBatch, RocksEngine } from "../kv/rocks-engine.ts";
import { Containers } from "../segment/containers.ts";
import { openDurable } from "./io.ts";
import { RingIo } from "./ring-io.ts";

let root = "";
beforeEach(() => void (root = mkdtempSync(join(tmpdir(), "cfs-hints-"))));
afterEach(() => rmSync(root, { recursive: true }));

function hintOf(ending: string): number {
  const fd = openSync(
    join(
      root,
      readdirSync(root, { recursive: true, encoding: "utf8" }).find((name) => name.endsWith(ending)),
    ),
    "r",
  );
  const hint = descriptorCalls().fdWriteHint(fd);
  closeSync(fd);
  return hint;
}

test("journal, new data and old data differ", async () => {
  await using io = await RingIo.open({ poolBytes: 4 << 20 });
  await io.open(join(root, "journal"), { ...openDurable, create: true });
  const containers = await Containers.open(io, root);
  await containers.beginTerm(1);
  for (const isBackground of [false, true]) await containers.store(io.pool.take(4096), 1, isBackground);
  expect(["journal", "1.cfs", "2.cfs"].map(hintOf)).toEqual([2, 4, 5]);
});

test.skipIf(Rocks.encryptionProblem() !== null).each([false, true])("the state has hints; encrypted: %s", async (isEncrypted) => {
  const valueRuleOf = () => ({ keyOffset: 0, keyByte: "F".charCodeAt(0), valueBytesMin: 512 });
  const options = { valueRuleOf, ...(isEncrypted && { keyOf: () => Buffer.alloc(32, 1) }) };
  const engine = await RocksEngine.open(join(root, "state"), options);
  await engine.write(encodeBatch([{ key: "F", value: Buffer.alloc(4096, 1) }]), { storeId: "node", batchNumber: 1, isComplete: true });
  expect([".log", ".values"].map(hintOf)).toEqual([2, 3]);
  await engine.close();
  const again = await RocksEngine.open(join(root, "state"), options);
  expect(hintOf(".sst")).toBe(3);
  await again.close();
});
