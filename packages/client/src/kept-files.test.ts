/** Two mounts start at the same moment, and both look at what a killed one has left. */
import { randomUUID } from "node:crypto";
import { existsSync, renameSync } from "node:fs";
import { silentLogger, systemClock } from "@cfs/core";
import { SharedMemory } from "@cfs/native";
import type { ReplayParts, SessionClientOptions } from "@cfs/session/client";
import { expect, test } from "vitest";
import { takeTurn } from "./kept-files.ts";
import { replayLeft } from "./left-changes.ts";

test("a mount does not skip a file that another starting mount has locked", async () => {
  const turn = await takeTurn();
  const path = `/dev/shm/cfs-${process.getuid?.()}/${randomUUID()}.changes`;
  const file = SharedMemory.create(`${path}.new`, 4096);
  renameSync(`${path}.new`, path);
  const parts = { clock: systemClock(), logger: silentLogger } as ReplayParts;
  const replaying = replayLeft(parts, { server: "nowhere:1" } as SessionClientOptions, () => Promise.resolve(undefined));
  await new Promise(setImmediate);
  file.unlock();
  turn?.unlock();
  await replaying;
  expect(existsSync(path)).toBe(false);
});
