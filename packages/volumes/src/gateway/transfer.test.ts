/** An import with the real qemu-img, into a gateway whose flushes fail. qemu-img ignores that. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError, silentLogger, systemClock, systemRandom } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { volumeVerbs } from "../api/verbs.ts";
import { LocalBackend } from "../local/local-backend.ts";
import { MemoryChunks } from "../local/memory-chunks.ts";
import { Volumes } from "../volumes.ts";
import { serveNbd } from "./nbd-gateway.ts";
import { importVolume } from "./transfer.ts";

const MiB = 1 << 20;
const hasLoops = process.getuid?.() === 0 && existsSync("/dev/loop-control");
if (!hasLoops) console.warn("the import of a block device is not tested: it needs root and loop devices");

async function gateway(stack: AsyncDisposableStack) {
  const directory = stack.use(mkdtempDisposableSync(join(tmpdir(), "cfs-import-")));
  const [path, socket] = [join(directory.path, "image"), join(directory.path, "nbd.sock")];
  const parts = { clock: systemClock(), random: systemRandom(), logger: silentLogger };
  const backend = new LocalBackend(new MemoryChunks(64 * MiB), parts.random);
  const volumes = new Volumes({ ...parts, backend });
  await once(serveNbd(stack, volumes).newListener(null).listen(socket), "listening");
  const call = volumeVerbs(volumes, (exportName) => `nbd+unix:///${exportName}?socket=${socket}`);
  const ignore = (): void => undefined;
  writeFileSync(path, randomBytes(MiB));
  const options = { path, format: null, signal: new AbortController().signal, onProgress: ignore, onResume: ignore };
  return { backend, volumes, call, options };
}

test("an import notes no progress before a flush has succeeded on the disk that took its writes", async () => {
  await using stack = new AsyncDisposableStack();
  const { backend, volumes, call, options } = await gateway(stack);

  // As in a cluster, only the disk that has lost a write knows of it.
  const open = backend.open.bind(backend);
  vi.spyOn(backend, "open").mockImplementationOnce(async (image, isWriter) => {
    const disk = await open(image, isWriter);
    vi.spyOn(disk, "flush").mockRejectedValue(new CfsError("NO_SPACE", "the cluster is full"));
    return disk;
  });
  await expect(importVolume(call, "db", options)).rejects.toThrow("NO_SPACE: the gateway could not store the data");
  expect(await volumes.catalog.get("db")).toMatchObject({ phase: "importing", importedBytes: 0 });
  expect(await importVolume(call, "db", options)).toMatchObject({ state: "available", allocatedBytes: MiB });
});

test.runIf(hasLoops)("the import of a block device fails if somebody writes to it meanwhile", async () => {
  await using stack = new AsyncDisposableStack();
  const { call, options } = await gateway(stack);
  const path = execFileSync("losetup", ["--find", "--show", options.path], { encoding: "utf8" }).trim();
  stack.defer(() => void execFileSync("losetup", ["--detach", path]));
  expect(await importVolume(call, "quiet", { ...options, path })).toMatchObject({ state: "available" });
  const onProgress = (): void => writeFileSync(path, randomBytes(4096), { flag: "r+", flush: true });
  await expect(importVolume(call, "busy", { ...options, path, onProgress })).rejects.toThrow("has changed during the import");
});
