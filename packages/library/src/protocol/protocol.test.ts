import { allButRoot, nobodyId } from "@cfs/core";
import { expect, test } from "vitest";
import { MemoryBed } from "../testing/memory-bed.ts";
import { checkProtocol } from "./index.ts";
import type { StartProtocol } from "./index.ts";
import { nodeVfs } from "./node-vfs.ts";

const [root, user] = [
  { uid: 0, gid: 0 },
  { uid: 7, gid: 7 },
] as const;

test("a node follows its file, no name leads upwards, and a user stays within the certificate", async () => {
  await using bed = new MemoryBed();
  await bed.fs.chmod("/", 0o777);
  const vfs = nodeVfs(bed.calls, allButRoot, () => bed.calls.end());
  await vfs.mkdir(vfs.root, "own", 0o700, user);
  using own = await vfs.lookup(vfs.root, "own", user);
  await vfs.rename(vfs.root, "own", vfs.root, "moved", user);
  await expect(vfs.symlink(own, "link", "/x", root)).rejects.toThrow("EACCES");
  await vfs.setAttributes(own, { mode: 0o777 }, user);
  await vfs.symlink(own, "link", "/x", root);
  using link = await vfs.lookup(own, "link", user);
  await vfs.link(own, "second", link, root);
  expect([String(await vfs.readlink(link)), await vfs.stat(link)]).toMatchObject(["/x", { uid: nobodyId, nlink: 2 }]);
  expect(await bed.fs.readdir("/moved")).toEqual(["link", "second"]);
  await expect(vfs.open(link, "r", user)).rejects.toThrow("ELOOP");
  for (const name of ["", ".", "..", "a/b"]) await expect(vfs.lookup(own, name, user)).rejects.toThrow("EINVAL");
  link[Symbol.dispose]();
  await expect(vfs.stat(link)).rejects.toThrow("EBADF");
});

test("the suite names the faults of a protocol that caches, acts as root, leaks and does not sync", async () => {
  await using bed = new MemoryBed();
  await bed.fs.chmod("/", 0o777);
  using leaked = new DisposableStack();
  const start: StartProtocol = async (vfs) => {
    const cache = new Map<string, Buffer>();
    return {
      async read(path) {
        const name = path.join("/");
        await using file = await vfs.open(leaked.use(await vfs.lookup(vfs.root, name, root)), "r", root);
        return cache.set(name, cache.get(name) ?? (await file.readFile())).get(name) as Buffer;
      },
      async write([name = ""], bytes) {
        await using file = await vfs.create(vfs.root, name, 0o644, user);
        await file.writeFile(bytes);
      },
      close: async () => undefined,
    };
  };
  const checked = checkProtocol(
    nodeVfs(bed.calls, null, () => bed.calls.end()),
    user,
    start,
  );
  await expect(checked).rejects.toThrow(/another client: got.*has kept 4 nodes.*mode 0 was read.*no sync.*was acknowledged$/s);
});
