/** Attributes and listings, with the fields that fsspec's local file system has. */
import type { Stats } from "@cfs/library";
import { failureOf } from "./call.ts";
import type { Handlers } from "./call.ts";

const pageLength = 1000;

/** fsspec hashes this to notice changes, so it has no access time. */
function infoOf(stats: Stats): object {
  const { size, mode, uid, gid, ino, nlink, mtimeMs, birthtimeMs } = stats;
  const type = stats.isFile() ? "file" : stats.isDirectory() ? "directory" : stats.isSymbolicLink() ? "link" : "other";
  return { type, size, mode, uid, gid, ino, nlink, mtime: mtimeMs / 1000, created: birthtimeMs / 1000 };
}

export const statCalls: Handlers<"stat" | "list"> = {
  async stat({ paths, follows }, { fs, channel: { signal } }) {
    const outcomes = await fs.statFiles(paths, { signal, follow: follows ?? true });
    return outcomes.map((outcome) => (outcome.status === "fulfilled" ? infoOf(outcome.value) : failureOf(outcome.reason)));
  },

  async list({ path }, { fs, channel }) {
    const page: object[] = [];
    for await (const { name, stats } of fs.list(path, "latin1")) {
      // A link to a directory stays a link, so that no walk leaves its tree.
      const [linked] = stats.isSymbolicLink() ? await fs.statFiles([Buffer.concat([path, Buffer.from(`/${name}`, "latin1")])]) : [];
      page.push({ name, ...infoOf(linked?.status === "fulfilled" && linked.value.isFile() ? linked.value : stats) });
      if (page.length === pageLength) await channel.sendMore({ part: page.splice(0) });
    }
    return page;
  },
};
