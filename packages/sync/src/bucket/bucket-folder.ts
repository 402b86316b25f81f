/**
 * A prefix of a bucket as a directory. A file is an ordinary object, which any S3 client can read.
 * A directory has its attributes in an empty object whose key ends with a slash.
 *
 * Invariant: a key that is no path, such as `a/../b`, is a problem, and never becomes an entry.
 */
import { constants } from "node:fs";
import type { Readable } from "node:stream";
import { CfsError, inParallel } from "@cfs/core";
import { statusOf } from "@cfs/object-store";
import type { S3Store } from "@cfs/object-store";
import { byteStringOf, isDirectory, isFile, isSymlink, looksSame, textOf } from "../folder.ts";
import type { Content, Difference, Entry, Folder, Piece } from "../folder.ts";
import { blocksOf, changedMeanwhile, pieceBytes } from "../pieces.ts";
import { decodeMetadata, encodeMetadata, givesPrivileges, metadataKey, metadataLengthMax } from "./object-metadata.ts";
import { putObject, upload } from "./uploads.ts";

const keyBytesMax = 1024;
const linkBytesMax = 4095;
const headsAtOnce = 8;
const rangeBytes: number = 16 << 20;

function bareEntry(name: string, mode: number, timeMs = 0): Entry {
  const [uid, gid, mtimeSec] = [process.geteuid?.() ?? 0, process.getegid?.() ?? 0, Math.floor(timeMs / 1000)];
  return {
    name,
    mode,
    uid,
    gid,
    mtimeSec,
    mtimeNsec: 0,
    sizeBytes: 0,
    rdev: 0,
    target: "",
    xattrs: new Map(),
    linkId: "",
    version: "",
    isBare: true,
  };
}

/**
 * The number of a device changes with a boot, so only that of the inode is stored. Extended
 * attributes that do not fit are left out.
 */
function metadataOf(from: Entry): { readonly text: string; readonly isComplete: boolean } {
  const stored = { ...from, linkId: from.linkId.slice(from.linkId.lastIndexOf(":") + 1) };
  const text = encodeMetadata(stored);
  if (text.length <= metadataLengthMax) return { text, isComplete: true };
  // Without its ACL, the group would get the rights of the mask.
  const mode = from.xattrs.has("system.posix_acl_access") ? from.mode & ~0o77 : from.mode;
  return { text: encodeMetadata({ ...stored, mode, xattrs: new Map() }), isComplete: false };
}

function mustFit(from: Entry): void {
  if (!metadataOf(from).isComplete)
    throw new CfsError("TOO_BIG", "its object lacks the extended attributes and ACLs: S3 takes only 1.4 KB");
}

export class BucketFolder implements Folder {
  readonly path: string;
  readonly #store: S3Store;
  /** Empty, or with a slash at its end. */
  readonly #prefix: string;
  readonly #isTrusted: boolean;
  readonly #files: Set<string> = new Set();
  readonly #directories: Set<string> = new Set();

  constructor(store: S3Store, prefix: string, path: string, isTrusted: boolean) {
    this.#isTrusted = isTrusted;
    this.path = path;
    this.#store = store;
    this.#prefix = prefix;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return Promise.resolve();
  }

  async names(): Promise<string[]> {
    let ContinuationToken: string | undefined;
    do {
      const request = { Prefix: this.#prefix, Delimiter: "/", EncodingType: "url", ContinuationToken } as const;
      const page = await this.#store.request((client, Bucket) => client.listObjectsV2({ Bucket, ...request }));
      const nameOf = (key = ""): string => {
        const text = page.EncodingType === "url" ? decodeURIComponent(key.replaceAll("+", " ")) : key;
        return byteStringOf(text.slice(this.#prefix.length));
      };
      // With a slash, nobody takes these for the directory itself or for its parent.
      const marked = (name: string): string => (/^\.{0,2}$/.test(name) ? `${name}/` : name);
      for (const { Key } of page.Contents ?? []) if (nameOf(Key) !== "") this.#files.add(marked(nameOf(Key)));
      for (const { Prefix } of page.CommonPrefixes ?? []) this.#directories.add(marked(nameOf(Prefix).slice(0, -1)));
      ContinuationToken = page.IsTruncated === true ? page.NextContinuationToken : undefined;
      if (page.IsTruncated === true && !ContinuationToken) throw new CfsError("IO", "the store has sent only a part of its listing");
    } while (ContinuationToken !== undefined);
    return [...new Set([...this.#files, ...this.#directories])];
  }

  async describe(names: readonly string[]): Promise<(Entry | CfsError | null)[]> {
    const entries: (Entry | CfsError | null)[] = [];
    await inParallel(names.entries(), headsAtOnce, async ([index, name]) => {
      entries[index] = await this.#describe(name).catch((reason: unknown) => CfsError.from(reason));
    });
    return entries;
  }

  async enter(name: string): Promise<Folder> {
    return new BucketFolder(this.#store, this.#keyOf(name, true), `${this.path}${name}/`, this.#isTrusted);
  }

  read(file: Entry, fromBytes: number): AsyncIterable<Piece> {
    return blocksOf(this.#download(file, fromBytes), fromBytes, file.sizeBytes, pieceBytes);
  }

  difference(from: Entry, there: Entry): Difference {
    if (isDirectory(from) && this.#prefix === "") return "none";
    const { text, isComplete } = metadataOf(from);
    if (there.isBare || !looksSame(from, there) || text !== metadataOf(there).text) return "content";
    return isComplete ? "none" : "attributes";
  }

  /** Its object comes with its attributes. */
  makeDirectory(): Promise<void> {
    return Promise.resolve();
  }

  async put(from: Entry, content: Content): Promise<void> {
    const [key, metadata] = [this.#keyOf(from.name, false), metadataOf(from).text];
    if (isFile(from)) await upload(this.#store, { key, metadata, sizeBytes: from.sizeBytes, content });
    else await putObject(this.#store, key, metadata, Buffer.from(from.target, "latin1"));
    mustFit(from);
  }

  /** A file comes here only for the attributes that do not fit, so that each run reports them. */
  async setAttributes(from: Entry): Promise<void> {
    if (isDirectory(from)) await putObject(this.#store, this.#prefix, metadataOf(from).text, new Uint8Array());
    mustFit(from);
  }

  async remove(there: Entry): Promise<void> {
    const Key = this.#keyOf(there.name, isDirectory(there));
    await this.#store.request((client, Bucket) => client.deleteObject({ Bucket, Key })).catch(unlessMissing);
    for (const names of [this.#files, this.#directories]) names.delete(there.name);
  }

  #keyOf(name: string, isOfDirectory: boolean): string {
    if (name === ".") return this.#prefix;
    if (/[/\0]/.test(name)) throw new CfsError("INVALID", "its key is no path; rename the object");
    if (byteStringOf(textOf(name)) !== name) throw new CfsError("INVALID", "its name is not UTF-8, so it cannot be a key; rename it");
    const key = `${this.#prefix}${textOf(name)}${isOfDirectory ? "/" : ""}`;
    if (Buffer.byteLength(key) > keyBytesMax) throw new CfsError("NAME_TOO_LONG", `a key has at most ${keyBytesMax} bytes`);
    return key;
  }

  async #describe(name: string): Promise<Entry | null> {
    const isOfDirectory = name === "." || this.#directories.has(name);
    if (isOfDirectory && this.#files.has(name))
      throw new CfsError("EXISTS", "the bucket has an object and a prefix of this name; rename one");
    const Key = this.#keyOf(name, isOfDirectory);
    const head = Key === "" ? null : await this.#store.request((client, Bucket) => client.headObject({ Bucket, Key })).catch(unlessMissing);
    const bare = bareEntry(name, isOfDirectory ? constants.S_IFDIR | 0o755 : constants.S_IFREG | 0o644, head?.LastModified?.getTime());
    if (head === null) return isOfDirectory ? bare : null;
    const object = { ...bare, sizeBytes: isOfDirectory ? 0 : (head.ContentLength ?? 0), version: head.ETag ?? "" };
    const text = head.Metadata?.[metadataKey];
    if (text === undefined) return object;
    const metadata = decodeMetadata(text);
    if (isDirectory(metadata) !== isOfDirectory) throw new CfsError("CORRUPT", `its metadata ${metadataKey} is of another kind of file`);
    // Otherwise whoever can write to the bucket could become root on this machine.
    if (!this.#isTrusted && givesPrivileges(metadata))
      throw new CfsError(
        "NOT_PERMITTED",
        "it is a program with privileges, or a device; if you trust all who can write to the bucket, add --trust-bucket",
      );
    // Inodes of several sources can have one number. Only equal objects are names of one file.
    const entry = { ...object, ...metadata, linkId: metadata.linkId && `${object.version} ${text}:${metadata.linkId}`, isBare: false };
    return isFile(entry) ? entry : { ...entry, sizeBytes: 0, target: isSymlink(entry) ? await this.#linkTarget(object) : "" };
  }

  async #linkTarget(object: Entry): Promise<string> {
    let target = "";
    if (object.sizeBytes <= linkBytesMax)
      for await (const { bytes } of this.read(object, 0)) target += Buffer.from(bytes).toString("latin1");
    if (target === "" || target.includes("\0")) throw new CfsError("CORRUPT", "it is a symbolic link, and its content is no path");
    return target;
  }

  async *#download({ name, sizeBytes, version }: Entry, fromBytes: number): AsyncGenerator<Piece> {
    for (let offsetBytes = fromBytes; offsetBytes < sizeBytes;) {
      const lengthBytes = Math.min(rangeBytes, sizeBytes - offsetBytes);
      const request = { Key: this.#keyOf(name, false), Range: `bytes=${offsetBytes}-${offsetBytes + lengthBytes - 1}` };
      const chunks = await this.#store.request(async (client, Bucket) => {
        const { Body, ETag = "", ContentLength } = await client.getObject({ Bucket, ...request });
        if (ETag === version && ContentLength === lengthBytes) return (await (Body as Readable).toArray()) as Buffer[];
        (Body as Readable).destroy();
        return [];
      });
      if (chunks.length === 0) throw changedMeanwhile();
      for (const bytes of chunks) {
        yield { offsetBytes, bytes };
        offsetBytes += bytes.length;
      }
    }
  }
}

function unlessMissing(reason: unknown): null {
  if (statusOf((reason as Error).cause ?? reason) === 404) return null;
  throw reason;
}
