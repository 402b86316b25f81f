/** Clones, warm-up, the feed and snapshots. */
import { CfsError } from "@cfs/core";
import type { FileSystem, Problems, Snapshot } from "@cfs/library";
import type { Handlers } from "./call.ts";
import { makeOnce, withParents } from "./name-calls.ts";

function mustBeWhole({ problemCount, problems: [first] }: Problems): void {
  if (problemCount > 0) throw new CfsError("IO", `${problemCount} files were left out, such as ${first?.path}: ${first?.message}`);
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
    const found = await snapshotNamed(fs, name);
    if (note === true && found?.path === (await fs.realpath(path))) return found;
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
