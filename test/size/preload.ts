/**
 * `node --import` loads this into a server of a bed, or into a command that opens its drives. So
 * the shipped program needs no code for hollow drives.
 */
import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { Shard } from "@cfs/replication";
import { RingIo } from "@cfs/storage";
import { RecordReads } from "../../packages/engine/src/shards/workers/record-reads.ts";
import { currentWorker } from "../../packages/engine/src/shards/workers/worker-guard.ts";
import { HollowDrive } from "./hollow-drive.ts";
import { containerAt, makeHollow } from "./hollow-io.ts";
import { HollowSegments } from "./hollow-segments.ts";
import { Layout } from "./layout.ts";
import type { Shape } from "./layout.ts";
import { Tally } from "./tally.ts";

/** As JSON in the variable CFS_HOLLOW. */
export interface HollowOrder {
  readonly base: string;
  readonly shape: Shape;
  /** Null for the start that makes the file system. */
  readonly clusterId: string | null;
  readonly server: number;
  /** Of all servers, in the order of the table of drives. */
  readonly drives: readonly string[];
  readonly driveBytes: number;
}

/** The tally lags by fewer records than this. */
const tallyEvery = 64;

/**
 * Each drive seems to have a file system of its own, in which only computed fragments take space.
 */
function modelFileSystems(drives: readonly HollowDrive[], driveBytes: number): void {
  const { open, stat, statfs } = fs;
  Object.assign(fs, {
    statfs: async (path: string) => {
      const [real, drive] = [await statfs(path), drives.find((one) => `${path}/`.startsWith(`${one.path}/`))];
      if (drive === undefined) return real;
      const bfree = Math.max(0, Math.floor((driveBytes - drive.usedBytes) / real.bsize));
      return Object.assign(real, { blocks: Math.floor(driveBytes / real.bsize), bfree, bavail: bfree });
    },
    stat: async (...args: Parameters<typeof stat>) => {
      const [real, drive] = [await stat(...args), drives.find(({ path }) => path === args[0])];
      return drive === undefined || real === undefined ? real : Object.assign(real, { dev: 1 + drive.index });
    },
    // A salvage reads without an Io.
    open: async (...args: Parameters<typeof open>) => {
      const [file, container] = [await open(...args), containerAt(drives, String(args[0]))];
      if (container === null) return file;
      const readReal = file.read.bind(file);
      const read = async (bytes: Buffer, at: number, count: number, position: number): Promise<unknown> => {
        const result = await readReal(bytes, at, count, position);
        container.drive.fill(container.number, bytes.subarray(at, at + count), position);
        return result;
      };
      return Object.assign(file, { read });
    },
  });
  syncBuiltinESMExports();
}

function tallyReads(tally: Tally, server: number): void {
  const note = Reflect.get(RecordReads.prototype, "note");
  let [allCount, workerCount] = [0, 0];
  RecordReads.prototype.note = function (count) {
    note.call(this, count);
    allCount += count;
    if (currentWorker() !== null) workerCount += count;
    if (allCount < tallyEvery) return;
    tally.add("read", server, allCount);
    tally.add("readByWorkers", server, workerCount);
    allCount = workerCount = 0;
  };
}

function formatWithRules(version: number): void {
  const commit = Reflect.get(Shard.prototype, "commit");
  Shard.prototype.commit = function (command, ...rest) {
    return commit.call(this, command.type === "raiseRules" ? { ...command, version } : command, ...rest);
  };
}

function follow({ base, shape, clusterId, server, drives: paths, driveBytes }: HollowOrder): void {
  const [tally, segments] = [new Tally(base), new HollowSegments(new Layout(shape), clusterId ?? "")];
  const drives = paths.map((path, index) => new HollowDrive(segments, tally, path, index));
  modelFileSystems(drives, driveBytes);
  if (clusterId === null) return formatWithRules(shape.rulesVersion);
  tallyReads(tally, server);
  const openRing = RingIo.open.bind(RingIo);
  RingIo.open = async (...args) => {
    const io = await openRing(...args);
    makeHollow(io, drives);
    return io;
  };
}

const order = process.env["CFS_HOLLOW"];
// Children and threads of the server open no drives.
delete process.env["CFS_HOLLOW"];
delete process.env["NODE_OPTIONS"];
if (order !== undefined) follow(JSON.parse(order) as HollowOrder);
