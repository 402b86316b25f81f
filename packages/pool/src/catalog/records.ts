/**
 * The records of a content file. A later record replaces an earlier one of the same thing.
 *
 *   1 header     | JSON |                                                             v = varint
 *   2 counters   | next inode v | next body v |
 *   3 item       | number v | kind 1 | rdev v | target | 5 numbers v | 4 times | body v |
 *                | links v: parent v, name | attributes v: name, value | columns |
 *   4 no item    | number v |
 *   5 body       | id v | column 1 | flags 1 | size v | reserved v | restored blocks v |
 *   6 no body    | id v |
 *   7 stripe     | index v | stripe-format.ts, or nothing |
 */
import { assert, ByteReader, ByteWriter, CfsError, inodeNumber, type Name, rootInode, shownInode } from "@cfs/core";
import { blankInode, readKind, writeKind } from "@cfs/namespace";
import { Body } from "./body.ts";
import type { Catalog, Header } from "./catalog.ts";
import { Item } from "./tree.ts";

const tag = { header: 1, counters: 2, item: 3, noItem: 4, body: 5, noBody: 6, stripe: 7 } as const;
const flag = { absent: 1, ownsNames: 2, damaged: 4 } as const;
const chunkBytes = 1 << 20;
const noBytes = new Uint8Array();

/** Encodes one commit: what has changed, or everything. */
export class RecordWriter {
  readonly #catalog: Catalog;
  readonly #isWhole: boolean;
  readonly #writer = new ByteWriter(4096);
  readonly #chunks: Uint8Array[] = [];

  /** It encodes the tree at once, because programs change the tree while the commit runs. */
  constructor(catalog: Catalog, isWhole: boolean) {
    this.#catalog = catalog;
    this.#isWhole = isWhole;
    for (const item of isWhole ? catalog.tree.items.values() : [...catalog.tree.changed, ...catalog.accessed]) this.#item(item);
  }

  /** `header` is null if it has not changed. */
  finish(header: string | null): Uint8Array[] {
    const { bodies, changedBodies, stripes, nextInode, nextBody } = this.#catalog;
    if (header !== null) this.#begin(tag.header).utf8(header);
    this.#begin(tag.counters).varint(nextInode).varint(nextBody);
    for (const body of this.#isWhole ? bodies.values() : changedBodies) this.#body(body);
    for (const index of this.#isWhole ? stripes.records.indexes() : stripes.changed)
      this.#begin(tag.stripe)
        .varint(index)
        .latin1(stripes.records.get(index) ?? "");
    return [...this.#chunks, this.#writer.take()];
  }

  #begin(kind: number): ByteWriter {
    if (this.#writer.length >= chunkBytes) this.#chunks.push(this.#writer.take());
    return this.#writer.u8(kind);
  }

  #item({ inode, body, links, xattrs, columns }: Item): void {
    const writer = this.#begin(inode.nlink === 0 ? tag.noItem : tag.item).varint(shownInode(inode.ino));
    if (inode.nlink === 0) return;
    writeKind(writer, inode.kind);
    writer.varint(inode.rdev).bytes(inode.target ?? noBytes);
    writer.varint(inode.mode).varint(inode.flags).varint(inode.uid).varint(inode.gid).varint(inode.sizeBytes);
    writer.i64(inode.atimeSec).u32(inode.atimeNsec).i64(inode.mtimeSec).u32(inode.mtimeNsec);
    writer.i64(inode.ctimeSec).u32(inode.ctimeNsec).i64(inode.birthSec).u32(inode.birthNsec);
    writer.varint(body?.id ?? 0).varint(links.length);
    for (const { parent, name } of links) writer.varint(shownInode(parent)).latin1(name);
    writer.varint(xattrs?.size ?? 0);
    for (const [name, value] of xattrs ?? []) writer.latin1(name).bytes(value);
    writer.varint(columns.length);
    for (const column of columns) writer.u8(column);
  }

  #body(body: Body): void {
    if (!this.#catalog.bodies.has(body.id)) return void this.#begin(tag.noBody).varint(body.id);
    const flags =
      (body.isAbsent ? flag.absent : 0) | (body.ownsNames ? flag.ownsNames : 0) | (this.#catalog.damaged.has(body) ? flag.damaged : 0);
    const writer = this.#begin(tag.body).varint(body.id).u8(body.column).u8(flags);
    writer.varint(body.storedBytes).varint(body.reservedBytes).varint(body.restoredBlocks);
  }
}

/** Fills an empty catalog. */
export class RecordReader {
  readonly #catalog: Catalog;
  readonly #bodyIds = new Map<number, number>();

  constructor(catalog: Catalog) {
    this.#catalog = catalog;
  }

  read(chunk: Uint8Array): void {
    const catalog = this.#catalog;
    for (const reader = new ByteReader(chunk, "a content file"); reader.remaining > 0;) {
      const kind = reader.u8();
      if (kind === tag.header) catalog.header = JSON.parse(reader.utf8()) as Header;
      else if (kind === tag.counters) [catalog.nextInode, catalog.nextBody] = [reader.varint(), reader.varint()];
      else if (kind === tag.item) this.#item(reader);
      else if (kind === tag.noItem) catalog.tree.items.delete(reader.varint());
      else if (kind === tag.body) this.#body(reader);
      else if (kind === tag.noBody) catalog.bodies.delete(reader.varint());
      else if (kind === tag.stripe) catalog.stripes.records.set(reader.varint(), reader.latin1() || undefined);
      else throw new CfsError("CORRUPT", `a content file has a record of kind ${kind}`);
    }
  }

  /** Derives directories, link counts and free space. */
  finish(): void {
    const { tree, bodies, dead, damaged, stripes, header } = this.#catalog;
    for (const [number, item] of tree.items) {
      const isDirectory = item.children !== null;
      item.inode.nlink += isDirectory ? 2 : item.links.length;
      if (isDirectory) item.inode.parent = item.links[0]?.parent ?? rootInode;
      for (const link of item.links) {
        const parent = tree.item(link.parent);
        parent.children?.set(link.name, item);
        parent.inode.entryCount++;
        if (isDirectory) parent.inode.nlink++;
      }
      item.body = bodies.get(this.#bodyIds.get(number) ?? 0) ?? null;
      assert(isDirectory === (item.body === null), "everything but a directory has a body");
      if (item.body !== null) item.body.ino = item.inode.ino;
    }
    for (const body of bodies.values()) if (body.ino === 0) dead.add(body);
    for (const body of bodies.values()) if (body.isAbsent) (this.#catalog.absentCounts[body.column] as number)++;
    for (const body of damaged) if (body.ino === 0) damaged.delete(body);
    stripes.index(header.blockBytes);
  }

  #item(reader: ByteReader): void {
    const [number, kind, rdev, target] = [reader.varint(), readKind(reader), reader.varint(), reader.bytes()];
    const inode = blankInode(inodeNumber(number, 0), kind, rdev, kind === "symlink" ? Uint8Array.from(target) : null);
    for (const field of ["mode", "flags", "uid", "gid", "sizeBytes"] as const) inode[field] = reader.varint();
    [inode.atimeSec, inode.atimeNsec, inode.mtimeSec, inode.mtimeNsec] = [reader.i64(), reader.u32(), reader.i64(), reader.u32()];
    [inode.ctimeSec, inode.ctimeNsec, inode.birthSec, inode.birthNsec] = [reader.i64(), reader.u32(), reader.i64(), reader.u32()];
    const item = new Item(inode);
    this.#bodyIds.set(number, reader.varint());
    item.links = Array.from({ length: reader.varint() }, () => ({
      parent: inodeNumber(reader.varint(), 0),
      name: reader.latin1() as Name,
    }));
    for (let count = reader.varint(); count > 0; count--) (item.xattrs ??= new Map()).set(reader.latin1(), Uint8Array.from(reader.bytes()));
    if (item.xattrs !== null) inode.xattrNames = [...item.xattrs.keys()].sort();
    const columns = reader.bytes();
    if (columns.length > 0) item.columns = [...columns];
    this.#catalog.tree.items.set(number, item);
  }

  #body(reader: ByteReader): void {
    const body = new Body(reader.varint(), reader.u8());
    const flags = reader.u8();
    body.isAbsent = (flags & flag.absent) !== 0;
    body.ownsNames = (flags & flag.ownsNames) !== 0;
    body.sizeBytes = body.storedBytes = reader.varint();
    body.reservedBytes = reader.varint();
    body.restoredBlocks = reader.varint();
    if ((flags & flag.damaged) !== 0) this.#catalog.damaged.add(body);
    this.#catalog.bodies.set(body.id, body);
  }
}
