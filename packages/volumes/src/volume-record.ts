/** What a back end stores about one volume, as JSON, and which names and sizes are valid. */
import { CfsError, formatBytes } from "@cfs/core";
import { blockBytes } from "./backend.ts";

export const recordFormat = 1;
/** These keep a record inside one extended attribute of 64 KiB. */
export const recordLimits = { snapshots: 200, attachments: 100, history: 16 } as const;
const sizeBytesMax = 2 ** 46;

export interface Attachment {
  readonly client: string;
  readonly isReadOnly: boolean;
  /** What follows the slash in the export name. Null for a client that uses the plain name. */
  readonly key: string | null;
}

/** The next writer, which may connect while the current one runs. */
export interface Migration {
  readonly client: string;
  readonly key: string;
  readonly epoch: number;
  /** The fencing token of the current writer, from when its gateway flushes each write. */
  readonly sourceToken: string | null;
  readonly isOpened: boolean;
  /** The client of the source has not ended its connection. Gateways of 0.4.0 never set it. */
  readonly isSourceThere?: boolean;
  /** The guest of the target runs, and waits for the right to write. */
  readonly isTargetRunning?: boolean;
}

/** A writer by the plain name that has not ended its connection, with what it has opened. */
export interface PlainClient {
  /** The machine of its gateway, and its own address. */
  readonly place: string;
  readonly image: string;
  readonly epoch: number;
}

export interface SnapshotRecord {
  readonly name: string;
  readonly image: string;
  readonly sizeBytes: number;
  readonly createdAt: string;
}

export interface Change {
  readonly type:
    | "created"
    | "resized"
    | "attached"
    | "detached"
    | "fenced"
    | "snapshot-created"
    | "snapshot-deleted"
    | "rolled-back"
    | "migration-started"
    | "migration-cancelled"
    | "handed-over"
    | "deleted";
  /** The client, the snapshot, the source or the size. */
  readonly detail: string;
  readonly at: string;
  /** The version of the record that has this change first. */
  readonly version: number;
}

export interface VolumeRecord {
  readonly format: number;
  /** Counts the changes of this record from 1. */
  readonly version: number;
  readonly name: string;
  readonly image: string;
  readonly sizeBytes: number;
  readonly createdAt: string;
  /** After a rollback: the image that the volume was created with. */
  readonly firstImage?: string;
  /** After a rollback: the image of that snapshot. */
  readonly baseImage?: string;
  /** What it was cloned or imported from. */
  readonly source: string | null;
  readonly phase: "creating" | "importing" | "ready" | "deleting";
  /** An import goes on at this offset. */
  readonly importedBytes: number;
  /** Counts the writers. */
  readonly epoch: number;
  /** One writer, or any number of readers. */
  readonly attachments: readonly Attachment[];
  /** Read it with `migrationOf`. */
  readonly migration?: Migration | null;
  /** A client that used the plain name was fenced, and could come back by that name. */
  readonly isPlainNameClosed: boolean;
  /** Gateways of 0.4.0 keep the field as it is. */
  readonly plainClients?: readonly PlainClient[];
  readonly snapshots: readonly SnapshotRecord[];
  /** An image that is half made or half removed. The next change of the volume removes it. */
  readonly garbage: string | null;
  readonly history: readonly Change[];
}

export function checkName(name: string, of: "volume" | "snapshot" | "client"): string {
  if (/^[A-Za-z0-9][\w.-]{0,63}$/.test(name)) return name;
  throw new CfsError("INVALID", `${JSON.stringify(name.slice(0, 80))} is not a valid name for a ${of}`, {
    details: { next: 'use up to 64 letters, digits, ".", "_" and "-", and begin with a letter or a digit' },
  });
}

/** Splits VOLUME or VOLUME@SNAPSHOT. */
export function splitName(text: string): { readonly name: string; readonly snapshot: string | null } {
  const at = text.indexOf("@");
  if (at === -1) return { name: checkName(text, "volume"), snapshot: null };
  return { name: checkName(text.slice(0, at), "volume"), snapshot: checkName(text.slice(at + 1), "snapshot") };
}

export function checkSize(sizeBytes: number): number {
  if (sizeBytes > 0 && sizeBytes <= sizeBytesMax && sizeBytes % blockBytes === 0) return sizeBytes;
  throw new CfsError("INVALID", `a volume cannot have ${sizeBytes} bytes`, {
    details: { next: `use a multiple of 4 KiB up to ${formatBytes(sizeBytesMax)}, such as 512M or 20G` },
  });
}

/** Differs from that of an earlier volume with the same name. */
export function identityOf({ image, firstImage = image }: VolumeRecord): string {
  return firstImage;
}

/** The volume itself, or one of its snapshots. */
export function contentOf(record: VolumeRecord, snapshot: string | null): SnapshotRecord {
  const found = snapshot === null ? record : record.snapshots.find(({ name }) => name === snapshot);
  if (found !== undefined) return found;
  throw new CfsError("NOT_FOUND", `volume ${record.name} has no snapshot ${snapshot}`, {
    details: { next: `list its snapshots: cfs volume describe ${record.name}` },
  });
}

export function mustBeReady({ name, phase }: VolumeRecord): void {
  if (phase === "ready") return;
  throw new CfsError("BUSY", `volume ${name} is in the state "${phase}"`, {
    details: { next: `wait for the command that does this; if it was interrupted, run it again, or run: cfs volume delete ${name}` },
  });
}

/** The key of the claim that a gateway has while the current writer is connected to it. */
export function writerClaim({ image, epoch }: VolumeRecord): string {
  return `${image} ${epoch}`;
}

/** A migration ends with the attachment of its source. A detach by 0.3.0 keeps the field. */
export function migrationOf(record: VolumeRecord): Migration | null {
  const { migration = null } = record;
  return migration !== null && hasWriter(record, migration.epoch - 1) ? migration : null;
}

export function hasWriter(record: VolumeRecord, epoch: number): boolean {
  return record.epoch === epoch && record.attachments[0]?.isReadOnly === false;
}
