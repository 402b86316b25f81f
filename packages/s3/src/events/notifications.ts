/**
 * Sends the changes of a bucket from the feed to one target.
 *
 * Invariant: the stored position moves only past events that the target has taken. So the next
 * gateway may repeat events, and never leaves one out. A lock lets one gateway send at a time.
 * The position is the attribute `sent.TARGET` of the bucket's file of locks.
 */
import { slicesOf } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import type { FeedPage, WatchEvent, WatchQuery } from "@cfs/namespace";
import type { Operation } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { bytesOfText } from "../listing/key-walk.ts";
import { settingOperations } from "../rules/setting-operations.ts";
import { Setting } from "../rules/setting.ts";
import { durably } from "../store/durably.ts";
import type { Bucket, Store } from "../store/store.ts";
import { superuser } from "../store/walk.ts";
import { asOnlyRunner, readProgress, writeProgress } from "../versions/bucket-locks.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { recordsOf } from "./event-records.ts";
import { parseNotifications } from "./notification-rules.ts";
import type { NotificationRule } from "./notification-rules.ts";

/** Resolves when the receiver has taken the JSON. */
export type Target = (body: string, signal: AbortSignal) => Promise<void>;

export interface Webhooks {
  readonly targets: ReadonlyMap<string, Target>;
  readonly feed: {
    /** It waits a moment for events. */
    watch(query: WatchQuery): Promise<FeedPage<WatchEvent>>;
    fetchPath(ino: InodeNumber): Promise<string | null>;
  };
}

export interface SenderParts extends Webhooks {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Pick<Logger, "warn">;
  readonly region: string;
  readonly signal: AbortSignal;
}

export const notificationSetting: Setting<NotificationRule[]> = Setting.ofXml(
  "notification",
  "NotificationConfiguration",
  parseNotifications,
);

const recordsAtOnceMax = 100;
/** To store a position is a change itself, so an idle sender does it seldom. */
const idleSaveMs = 600_000;

const targetsOf = (rules: readonly NotificationRule[] = []): Set<string> => new Set(rules.map(({ target }) => target));

async function present({ feed }: Webhooks): Promise<string> {
  return (await feed.watch({ caller: superuser, path: "", since: "" })).next;
}

async function savePosition(bucket: Bucket, target: string, position: string): Promise<void> {
  await writeProgress(bucket, `sent.${target}`, position);
}

export function notificationOperations(store: Store, webhooks: Webhooks | null): Operation[] {
  return settingOperations(store, {
    setting: notificationSetting,
    names: ["GetBucketNotificationConfiguration", "PutBucketNotificationConfiguration"],
    missing: () => xmlResponse("NotificationConfiguration", {}),
    // The gateway sends no test event either way.
    headers: ["x-amz-skip-destination-validation"],
    async prepare(bucket, rules) {
      const unknown = [...targetsOf(rules)].find((name) => webhooks?.targets.has(name) !== true);
      if (unknown !== undefined)
        throw new S3Error("InvalidArgument", `The gateway has no target ${unknown}. Its operator names them with --webhooks.`);
      const old = await notificationSetting.read(bucket).catch(() => null);
      for (const target of targetsOf(rules)) {
        if (targetsOf(old?.value).has(target)) continue;
        const position = await present(webhooks as Webhooks);
        await durably(bucket.vfs, () => savePosition(bucket, target, position));
      }
    },
  });
}

function post({ targets, signal }: SenderParts, target: string, content: object): Promise<void> {
  return (targets.get(target) as Target)(JSON.stringify(content), signal);
}

async function sendAll(parts: SenderParts, bucket: Bucket, target: string): Promise<void> {
  const { clock, feed, region, signal } = parts;
  const saved = await readProgress(bucket, `sent.${target}`);
  // The feed reports a gap for this position.
  let position = typeof saved === "string" && /^\d+-\d+$/.test(saved) ? saved : "0-0";
  for (let savedMs = -Infinity; !signal.aborted;) {
    const path = await feed.fetchPath(bucket.ino);
    if (path === null) return;
    const page = await feed.watch({ caller: superuser, path: bytesOfText(path), since: position });
    const rules = (await notificationSetting.read(bucket))?.value.filter((rule) => rule.target === target) ?? [];
    if (rules.length === 0) return;
    if (page.isGap) {
      parts.logger.warn("notifications are lost, because the feed does not reach back so far", { bucket: path, target });
      await post(parts, target, { Service: "cfs", Event: "cfs:EventsLost", Bucket: bucket.name, Position: page.next });
    }
    const records = await recordsOf({ bucket, path, region, rules }, page.events);
    for (const Records of slicesOf(records, recordsAtOnceMax)) await post(parts, target, { Records });
    position = page.next;
    if (records.length === 0 && !page.isGap && clock.monotonicMs() < savedMs + idleSaveMs) continue;
    await savePosition(bucket, target, position);
    savedMs = clock.monotonicMs();
  }
}

/** Returns at once if another gateway does it, and else when the bucket drops the target. */
export function sendNotifications(parts: SenderParts, bucket: Bucket, target: string): Promise<void> {
  return asOnlyRunner(bucket, `notify ${target}`, () => sendAll(parts, bucket, target));
}
