/** Clones, warm-up and snapshots: the work of the commands of these names, with library paths. */
import { isUtf8 } from "node:buffer";
import { setTimeout as delay } from "node:timers/promises";
import { adminCalls, adminService, serviceClient } from "@cfs/api";
import type { AdminService, ServiceClient } from "@cfs/api";
import { clonePath, pathOf, Warmup } from "@cfs/client";
import type { ApplyResult } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Abortable, FileSystem, Path, Problems } from "./api.ts";
import { pathBytes, textOf } from "./arguments.ts";
import type { Connection } from "./connection.ts";
import { checkAborted, codeName } from "./node-errors.ts";
import { realNames } from "./path-walk.ts";
import { SnapshotCalls } from "./snapshot-calls.ts";

const snapshotNameBytesMax = 128;
const retryMs = 500;

function problemsOf({ problemCount, problems }: Pick<ApplyResult, "problemCount" | "problems">): Problems {
  return { problemCount, problems: problems.map(({ path, code, message }) => ({ path, code: codeName(code), message })) };
}

async function abortably<Result>(options: Abortable | undefined, work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
  const signal = options?.signal ?? new AbortController().signal;
  checkAborted(signal);
  try {
    return await work(signal);
  } catch (reason) {
    checkAborted(signal);
    throw reason;
  }
}

export function treeCalls({
  calls,
  connected,
  browsing,
  isReadOnly,
}: Connection): Pick<FileSystem, "clone" | "warmup" | "createSnapshot" | "listSnapshots" | "deleteSnapshot"> {
  const [{ caller, vfs }, { remote, cache, ways }] = [calls, connected];
  const namesOf = async (path: Path): Promise<readonly Name[]> => realNames(await calls.walk((walk) => walk.find(pathBytes(path))));
  const withAdmin = async <Reply>(work: (admin: ServiceClient<AdminService>) => Promise<Reply>): Promise<Reply> => {
    const { signal } = new AbortController();
    await using client = await ways.openCalls(signal);
    return await work(serviceClient({ client, signal }, adminService, adminCalls));
  };
  const mustBeWritable = (): void => {
    if (isReadOnly) throw new CfsError("READ_ONLY", "this connection is read-only");
  };
  const snapshots = new SnapshotCalls({ withAdmin, isAway: () => remote.state.kind === "connecting", pause: () => delay(retryMs) });
  return {
    clone: (from, to, options) =>
      calls.run(["clone", from, to], async () => {
        mustBeWritable();
        const [source, target] = [await namesOf(from), realNames(await calls.walk((walk) => walk.place(pathBytes(to))))];
        const result = await abortably(options, (signal) =>
          clonePath(connected, { source, target, caller }, { signal, onProgress: () => undefined }),
        );
        return { madeCount: result.madeCount, clonedBytes: result.clonedBytes, ...problemsOf(result) };
      }),
    warmup: (path, options) =>
      calls.run(["warmup", path], async () => {
        if (cache === null)
          throw new CfsError("INVALID", "this connection has no disk cache", { details: { next: "connect with the option cache" } });
        if (remote.state.kind === "connected" && !remote.namesBlocks)
          throw new CfsError("NOT_IMPLEMENTED", "a server is too old for caches on clients", { details: { next: "upgrade all servers" } });
        const [names, parts] = [await namesOf(path), { shown: vfs, browsing, cache }];
        const result = await abortably(options, (signal) =>
          new Warmup(parts, { caller, signal, progress: () => undefined }, undefined).run(names),
        );
        return { fileCount: result.fileCount, cachedBytes: result.cachedBytes, fetchedBytes: result.fetchedBytes, ...problemsOf(result) };
      }),
    createSnapshot: (path, name) =>
      calls.run(["snapshot", path], async () => {
        mustBeWritable();
        textOf("name", name, snapshotNameBytesMax);
        const bytes = Buffer.from(pathOf(await namesOf(path)) || "/", "latin1");
        // The call takes a text, which would name another directory.
        if (!isUtf8(bytes)) throw new CfsError("INVALID", "the path is not UTF-8", { details: { next: "name a directory above it" } });
        await vfs.whenDurable();
        return snapshots.create(bytes.toString(), name);
      }),
    listSnapshots: () => calls.run(["snapshot"], () => snapshots.list()),
    deleteSnapshot: (name) =>
      calls.run(["snapshot"], async () => {
        mustBeWritable();
        await snapshots.delete(textOf("name", name, snapshotNameBytesMax));
      }),
  };
}
