/** Turns the changes of the feed into the records that S3 sends as notifications. */
import { shownInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { WatchEvent } from "@cfs/namespace";
import { keyOfPath, possiblePath } from "../store/key-paths.ts";
import type { Bucket } from "../store/store.ts";
import { describe } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { despiteRaces, findDirectory, findEntry } from "../store/walk.ts";
import { wants } from "./notification-rules.ts";
import type { EventName, NotificationRule } from "./notification-rules.ts";

export interface Source {
  readonly bucket: Bucket;
  /** Of the bucket, from the root of the file system. */
  readonly path: string;
  readonly region: string;
  readonly rules: readonly NotificationRule[];
}

interface KeyChange {
  readonly name: EventName;
  readonly key: string;
  readonly event: WatchEvent;
}

const [created, removed] = ["ObjectCreated:Put", "ObjectRemoved:Delete"] as const;

function changesOf(event: WatchEvent, top: string): KeyChange[] {
  if (event.type !== "file" || event.kind === "attributes") return [];
  const at = (path: string, exactBytes: string, name: EventName): KeyChange[] => {
    const key = keyOfPath(path.slice(top.length + 1));
    return path.startsWith(`${top}/`) && exactBytes === "" && key !== null ? [{ name, key, event }] : [];
  };
  return [
    ...at(event.from, event.fromBase64, event.kind === "exchanged" ? created : removed),
    ...at(event.path, event.pathBase64, event.kind === "deleted" ? removed : created),
  ];
}

/** The file of the event, if it still has the key. */
function objectOfChange({ bucket }: Source, { key, event }: KeyChange): Promise<StoredObject | null> {
  return despiteRaces(async () => {
    const path = possiblePath(key);
    const directory = path && (await findDirectory(bucket, path.directories));
    const found = directory && (await findEntry(bucket.vfs, directory.ino, path.name as Name, bucket.caller));
    return found !== null && shownInode(found.ino) === event.inode ? describe(bucket.vfs, found) : null;
  });
}

/** Later events of a key have a greater one. */
function sequencerOf(position: string): string {
  const [batch = 0, count = 0] = position.split("-").map(Number);
  return (batch.toString(16).padStart(13, "0") + count.toString(16).padStart(9, "0")).toUpperCase();
}

function recordOf({ bucket, path, region }: Source, { name, key, event }: KeyChange, id: string, object: StoredObject | null): object {
  return {
    eventVersion: "2.1",
    eventSource: "aws:s3",
    awsRegion: region,
    eventTime: new Date(event.timeMs).toJSON(),
    eventName: name,
    s3: {
      s3SchemaVersion: "1.0",
      configurationId: id,
      bucket: {
        name: bucket.name,
        arn: `arn:aws:s3:::${bucket.name}`,
        ownerIdentity: { principalId: String(bucket.attributes.uid) },
        path,
      },
      object: {
        key: encodeURIComponent(key).replaceAll("%2F", "/").replaceAll("%20", "+"),
        size: object?.sizeBytes,
        eTag: object?.etag,
        versionId: object?.versionId ?? undefined,
        sequencer: sequencerOf(event.position),
      },
    },
  };
}

export async function recordsOf(source: Source, events: readonly WatchEvent[]): Promise<object[]> {
  const records: object[] = [];
  /** By key: the inode whose creation was reported last. */
  const reported = new Map<string, number>();
  for (const change of events.flatMap((event) => changesOf(event, source.path))) {
    const { name, key, event } = change;
    if (name === removed) reported.delete(key);
    const rules = source.rules.filter((rule) => wants(rule, name, key));
    if (rules.length === 0 || reported.get(key) === event.inode) continue;
    const object = name === created ? await objectOfChange(source, change) : null;
    // These are the writes of an upload, which had no name then. Its name has an event of its own.
    if (event.kind === "written" && event.isPathLater && object?.isIntact !== false) continue;
    if (name === created) reported.set(key, event.inode);
    records.push(...rules.map(({ id }) => recordOf(source, change, id, object)));
  }
  return records;
}
