/** The calls that look at symbolic links themselves. */
import { basename } from "node:path/posix";
import type { FileSystem } from "@cfs/library";
import { unlessCode } from "./call.ts";
import type { Handlers } from "./call.ts";
import { parentOf, sync, withParents } from "./name-calls.ts";

const linkAt = (fs: FileSystem, path: Buffer): Promise<string | null> => unlessCode(["ENOENT", "EINVAL"], fs.readlink(path, "latin1"));

/** Where a write to the path would arrive. The file need not exist. A loop fails in `realpath`. */
async function resolve(fs: FileSystem, path: Buffer): Promise<string> {
  const real = await unlessCode(path.length > 1 ? ["ENOENT"] : [], fs.realpath(path, "latin1"));
  if (real !== null) return real;
  const [parent, link] = [(await resolve(fs, parentOf(path))).replace(/\/$/, ""), await linkAt(fs, path)];
  if (link === null) return `${parent}/${basename(path.toString("latin1"))}`;
  return resolve(fs, Buffer.from(link.startsWith("/") ? link : `${parent}/${link}`, "latin1"));
}

export const linkCalls: Handlers<"resolve" | "copyLink"> = {
  resolve: ({ path }, { fs }) => resolve(fs, path),

  /** It replaces only another link. */
  async copyLink({ path, target }, { fs }) {
    const [link, found] = [await fs.readlink(path, "latin1"), await linkAt(fs, target)];
    if (found !== link) {
      if (found !== null) await fs.unlink(target);
      await withParents(fs, target, () => fs.symlink(Buffer.from(link, "latin1"), target));
    }
    await sync(fs, parentOf(target));
  },
};
