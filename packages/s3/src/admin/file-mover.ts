/**
 * Uploads and downloads single files for an administrator, in one session.
 *
 * Invariant: a path is followed name by name from its top, and never through a symbolic link.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { SnapshotFiles } from "@cfs/vfs";
import type { Attributes, CachedVfs, SnapshotOptions, SnapshotRemote } from "@cfs/vfs";
import type { DriveState } from "../buckets/encryption.ts";
import type { NamedKeys } from "../encryption/object-keys.ts";
import { s3Service } from "../operations.ts";
import type { S3Service, ServiceParts } from "../operations.ts";
import { findEntry, hasCode, superuser } from "../store/walk.ts";
import { asCfsError } from "./direct-request.ts";
import { download, snapshotVfs } from "./download.ts";
import type { Receiver } from "./download.ts";
import { upload } from "./upload.ts";
import type { Sender, Target } from "./upload.ts";

export interface MoverParts extends Omit<ServiceParts, "region" | "background" | "drives" | "kms"> {
  readonly vfs: CachedVfs;
  readonly remote: SnapshotRemote;
  readonly snapshotOptions?: SnapshotOptions;
}

export interface FilePlace extends Pick<Target, "names" | "bucketDepth" | "tenant"> {
  readonly hasPlainDrive: boolean;
  /** The directory at which `names` begin. None of them is `.` or `..`. */
  readonly top: InodeNumber;
  /** A file of a snapshot, in place of the present one. */
  readonly old?: { readonly cut: number; readonly ino: InodeNumber } | undefined;
}

/** The certificate of a server gets no secrets, so that a stolen drive opens no object. */
const withheldKeys: NamedKeys = {
  namedKeys: null,
  refresh() {
    const details = { next: "upload the file with an S3 client" };
    return Promise.reject(new CfsError("NO_KEY", "this bucket encrypts its objects, and only S3 gateways get its key", { details }));
  },
};

/** The texts of these errors name steps and inode numbers. */
function forPeople(reason: unknown, { mayReplace }: Sender): unknown {
  const say = (text: string, next: string): CfsError => new CfsError((reason as CfsError).code, text, { cause: reason, details: { next } });
  const what = mayReplace ? "this file; until it has replaced the old one, both need space" : "this file";
  if (hasCode(reason, "QUOTA")) return say(`a quota has no space for ${what}`, "delete files, or raise the quota");
  if (hasCode(reason, "NO_SPACE")) return say(`the drives have no space for ${what}`, "delete files, or add a drive");
  if (hasCode(reason, "NOT_PERMITTED")) return say("the file or its directory is locked", "see its retention, or use another name");
  if (hasCode(reason, "ACCESS_DENIED"))
    return say("the owner of the directory or the bucket may not write here", "change the mode on a mount, or use another directory");
  return asCfsError(reason);
}

export class FileMover {
  readonly #parts: MoverParts;
  readonly #service: S3Service;
  readonly #drives = { encryption: "plain" as DriveState, refresh: (): Promise<void> => Promise.resolve() };
  #snapshots: SnapshotFiles | null = null;

  constructor(parts: MoverParts) {
    this.#parts = parts;
    this.#service = s3Service({ ...parts, region: "us-east-1", drives: this.#drives, kms: withheldKeys });
  }

  async upload(place: FilePlace, sender: Sender): Promise<void> {
    this.#drives.encryption = place.hasPlainDrive ? "plain" : "unknown";
    try {
      await upload(this.#parts.vfs, this.#service, { ...place, line: await this.#lineTo(place) }, sender);
    } catch (reason) {
      throw forPeople(reason, sender);
    }
  }

  async download(place: FilePlace, receiver: Receiver): Promise<void> {
    const { vfs, remote, clock, snapshotOptions } = this.#parts;
    const { old } = place;
    try {
      if (old === undefined) return await download(vfs, await this.#fileAt(place), receiver);
      this.#snapshots ??= new SnapshotFiles(remote, clock, vfs, snapshotOptions);
      await download(await snapshotVfs(this.#snapshots, old.cut, old.ino), old.ino, receiver);
    } catch (reason) {
      throw asCfsError(reason);
    }
  }

  async #fileAt(place: FilePlace): Promise<InodeNumber> {
    const directory = (await this.#lineTo(place)).at(-1) as Attributes;
    const found = await findEntry(this.#parts.vfs, directory.ino, place.names.at(-1) as Name, superuser);
    if (found?.kind === "file") return found.ino;
    throw new CfsError("NOT_FOUND", found === null ? "nothing has this path now" : `this is a ${found.kind}, and not a file`);
  }

  async #lineTo({ top, names }: FilePlace): Promise<Attributes[]> {
    const { vfs } = this.#parts;
    const line = [(await vfs.getAttributes(top, false)).attributes];
    for (const name of names.slice(0, -1)) {
      const next = await findEntry(vfs, (line.at(-1) as Attributes).ino, name, superuser);
      if (next?.kind !== "directory")
        throw new CfsError("NOT_FOUND", next === null ? "its directory does not exist" : `this path leads through a ${next.kind}`);
      line.push(next);
    }
    return line;
  }

  close(): Promise<void> {
    return this.#service.close();
  }
}
