/** Clones, warm-up, the feed and snapshots. */
import { isUtf8 } from "node:buffer";
import { constants } from "node:os";
import { CfsError, shownName } from "@cfs/core";
import type { FileSystem, Problems, Snapshot } from "@cfs/library";
import type { Handlers } from "./call.ts";
import { makeOnce, withParents } from "./name-calls.ts";

function mustBeWhole({ problemCount, problems: [first] }: Problems): void {
  if (first === undefined) return;
  const errno = (constants.errno as Readonly<Record<string, number>>)[first.code] ?? constants.errno.EIO;
  throw Object.assign(new Error(`${problemCount} files were left out, such as ${first.path}: ${first.message}`), { errno });
}

async function snapshotNamed(fs: FileSystem, name: string): Promise<Snapshot | undefined> {
  return (await fs.listSnapshots()).find((snapshot) => snapshot.name === name);
}

export const treeCalls: Handlers<"clone" | "warmup" | "changes" | "createSnapshot" | "listSnapshots" | "deleteSnapshot"> = {
  clone: ({ path, target, note }, call) =>
    makeOnce(call, target, note, async () => {
      const { fs, channel } = call;
      // A missing source must make no directories.
      await fs.access(path);
      mustBeWhole(await withParents(fs, target, () => fs.clone(path, target, { signal: channel.signal })));
    }),

  async warmup({ path }, { fs, channel: { signal } }) {
    const warmed = await fs.warmup(path, { signal });
    mustBeWhole(warmed);
    return warmed.fetchedBytes;
  },

  /** Without `since`, it only returns the present position. */
  async changes({ path, since, follows }, { fs, channel }) {
    const changes = await fs.changes(path, { since, follow: follows, signal: channel.signal });
    if (since === undefined) return changes.position;
    for await (const change of changes) await channel.sendMore({ part: change });
    return null;
  },

  /** The note says that the name was free. */
  async createSnapshot({ path, name, note }, { fs, channel }) {
    if (!isUtf8(path)) throw new CfsError("INVALID", "the path is not UTF-8; name a directory above it");
    const found = await snapshotNamed(fs, name);
    if (note === true && found?.path === shownName(await fs.realpath(path, "latin1"))) return found;
    await channel.sendMore({ note: found === undefined });
    return fs.createSnapshot(path.toString(), name);
  },

  listSnapshots: (_, { fs }) => fs.listSnapshots(),

  /** The note has its time, which tells it from a later one of that name. */
  async deleteSnapshot({ name, note }, { fs, channel }) {
    const found = await snapshotNamed(fs, name);
    if (note !== undefined && found?.timeMs !== note) return;
    await channel.sendMore({ note: found?.timeMs ?? null });
    await fs.deleteSnapshot(name);
  },
};
