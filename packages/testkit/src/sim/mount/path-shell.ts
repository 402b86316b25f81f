/** Calls on a vfs by paths, for tests that read like a shell session. */
import { rootInode, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { namesIn } from "@cfs/vfs";
import type { AttributeChange, Attributes, Caller, Vfs } from "@cfs/vfs";

import { plainFile } from "./crowd-program.ts";
import { superuser } from "./mount-user.ts";

const readWrite = 0o2;
const truncate = 0o1000;
const plain = { killSetId: false, fromPageCache: false } as const;

export class PathShell {
  readonly vfs: Vfs;
  readonly #caller: Caller;
  readonly #root: InodeNumber;

  constructor(vfs: Vfs & { readonly root?: InodeNumber }, caller: Caller = superuser) {
    this.vfs = vfs;
    this.#caller = caller;
    this.#root = vfs.root ?? rootInode;
  }

  async stat(path: string): Promise<Attributes> {
    if (path === "") return (await this.vfs.getAttributes(this.#root, false)).attributes;
    const { attributes } = await this.vfs.lookup(...(await this.place(path)), this.#caller);
    this.vfs.forget(attributes.ino, 1);
    return attributes;
  }

  async place(path: string): Promise<[InodeNumber, Name]> {
    const at = path.lastIndexOf("/");
    return [at < 0 ? this.#root : (await this.stat(path.slice(0, at))).ino, path.slice(at + 1) as Name];
  }

  /** Creates the file if it is missing. */
  async open(path: string, flags: number = readWrite): Promise<number> {
    const { entry, file } = await this.vfs.create(...(await this.place(path)), plainFile, flags, this.#caller);
    this.vfs.forget(entry.attributes.ino, 1);
    return file.handle;
  }

  async write(path: string, text: string): Promise<void> {
    await this.#writeTo(await this.open(path, readWrite | truncate), text, false);
  }

  async append(path: string, text: string): Promise<void> {
    await this.#writeTo(await this.open(path), text, true);
  }

  async #writeTo(handle: number, text: string, appends: boolean): Promise<void> {
    await this.vfs.write(handle, 0, Buffer.from(text), { ...plain, appends });
    await this.vfs.release(handle);
  }

  /** As copy_file_range(2) does it. */
  async copy(from: string, to: string): Promise<void> {
    const handles = [await this.open(from), await this.open(to)] as const;
    await this.vfs.copyRange(handles[0], 0, handles[1], 0, 1 << 20, this.#caller);
    for (const handle of handles) await this.vfs.release(handle);
  }

  async mkdir(path: string): Promise<void> {
    const made = await this.vfs.makeNode(...(await this.place(path)), { ...plainFile, kind: "directory", mode: 0o777 }, this.#caller);
    this.vfs.forget(made.attributes.ino, 1);
  }

  async remove(path: string): Promise<void> {
    const [{ kind }, place] = [await this.stat(path), await this.place(path)];
    await (kind === "directory" ? this.vfs.removeDirectory(...place, this.#caller) : this.vfs.unlink(...place, this.#caller));
  }

  async rename(from: string, to: string): Promise<void> {
    await this.vfs.rename(...(await this.place(from)), ...(await this.place(to)), 0, this.#caller);
  }

  async link(from: string, to: string): Promise<void> {
    const linked = await this.vfs.link((await this.stat(from)).ino, ...(await this.place(to)), this.#caller);
    this.vfs.forget(linked.attributes.ino, 1);
  }

  async change(path: string, change: AttributeChange): Promise<void> {
    await this.vfs.setAttributes((await this.stat(path)).ino, change, this.#caller);
  }

  async tag(path: string, value: string): Promise<void> {
    await this.vfs.setXattr((await this.stat(path)).ino, "user.tag", Buffer.from(value), 0, false, this.#caller);
  }

  /**
   * Every file by its path, as its text with "." for holes. An unusual mode and the tag follow in
   * brackets. Empty directories end with a slash.
   */
  async tree(path = ""): Promise<Record<string, string>> {
    const { ino, kind, mode } = await this.stat(path);
    if (kind === "file")
      return { [path]: `${await this.#text(ino)}${mode === plainFile.mode ? "" : ` (${mode.toString(8)})`}${await this.#tagOf(ino)}` };
    const names = (await namesIn(this.vfs, ino, this.#caller)).filter((name) => name !== "." && name !== "..");
    const tree: Record<string, string> = names.length === 0 ? { [`${path}/`]: "" } : {};
    for (const name of names) Object.assign(tree, await this.tree(path === "" ? name : `${path}/${name}`));
    return tree;
  }

  async #text(ino: InodeNumber): Promise<string> {
    const { handle } = await this.vfs.open(ino, 0, this.#caller);
    const read = await this.vfs.read(handle, 0, 1 << 20);
    const text = Buffer.concat(read.parts).toString().replaceAll("\0", ".");
    read.release();
    await this.vfs.release(handle);
    return text;
  }

  async #tagOf(ino: InodeNumber): Promise<string> {
    const tag = await unless(["NO_DATA"], () => this.vfs.getXattr(ino, "user.tag"));
    return tag === null ? "" : ` (${Buffer.from(tag).toString()})`;
  }
}
