/**
 * S3 cannot take a request back. One without an answer can arrive after later ones, and its
 * condition holds again if the key has got its old bytes back. So such a request leaves a doubt.
 *
 * Invariants: a file whose object is in doubt stays local, and is sent again when the doubt ends. A
 * key that is deleted while an upload is in doubt is watched until then, and no listing shows it.
 */
import { msOf } from "@cfs/core";
import type { Doubt, KvState } from "@cfs/namespace";
import type { Condition, Upload } from "../bucket.ts";
import type { Errand } from "./errand.ts";

/** S3 refuses a signature after 15 minutes. */
const usualDoubtMs = 20 * 60_000;

/**
 * These stand in the place of the ETag, which has no such character: the key has some upload in
 * doubt; it is watched; the upload with this token is in doubt.
 */
const [anyUpload, watch, tokenHead] = ["\x01upload", "\x01watch", "\x01="];
const watchRestMsMin = 2_000;

function doubtMsOf(errand: Errand): number {
  return errand.parts.node.parts.doubtMs ?? usualDoubtMs;
}

/** A late request that needs an empty key destroys nothing. */
export async function doubt(errand: Errand, key: string, etag: string): Promise<void> {
  if (etag !== "") await errand.take({ kind: "doubt", key, etag, untilMs: Math.ceil(msOf(errand.time)) + doubtMsOf(errand) });
}

export async function doubtUpload(errand: Errand, key: string, token: string): Promise<void> {
  if (token !== "") await Promise.all([tokenHead + token, anyUpload].map((name) => doubt(errand, key, name)));
}

export function isLateUpload(errand: Errand, key: string, token: string): boolean {
  return errand.isInDoubt(key, tokenHead + token);
}

/** After the deletion of the key, and before the end of its record. */
export async function beginWatch(errand: Errand, key: string): Promise<void> {
  const untilMs = errand.state.origins.unsent.doubtEndMs(errand.setting.id, key, anyUpload);
  if (untilMs !== null) await errand.take({ kind: "doubt", key, etag: watch, untilMs });
}

/** Before an object of the key counts as sent, because its own upload may be in doubt too. */
export async function endWatch(errand: Errand, key: string): Promise<void> {
  if (errand.isInDoubt(key, watch)) await errand.take({ kind: "doubt", key, etag: watch, untilMs: 0 }, [key]);
}

export function isWatch({ etag }: Doubt): boolean {
  return etag === watch;
}

export function isWatched({ origins }: KvState, id: number, key: string): boolean {
  return origins.sums(id).doubtCount > 0 && origins.unsent.doubtEndMs(id, key, watch) !== null;
}

/** Between two looks. Most late requests come soon. */
export function watchRestMs(errand: Errand, { untilMs }: Doubt): number {
  return Math.max(watchRestMsMin, (doubtMsOf(errand) - (untilMs - msOf(errand.time))) / 20);
}

/** Before any other step for the key. The last errand may have been that of another server. */
export async function doubtLastRequest(errand: Errand, key: string): Promise<void> {
  const own = errand.own(key);
  if (own?.isAsked === true) await Promise.all([doubt(errand, key, own.etag), doubtUpload(errand, key, own.token)]);
}

/** If `send` fails, the record of the key tells the next errand. A DELETE has no token. */
export async function withCondition<Result>(
  errand: Errand,
  { key, oldEtag, token }: Upload,
  send: (condition: Condition) => Promise<Result>,
): Promise<Result> {
  let isRepeated = false;
  const result = await send({ key, oldEtag, onRepeat: () => void (isRepeated = true) });
  if (isRepeated) await Promise.all([doubt(errand, key, oldEtag), doubtUpload(errand, key, token)]);
  return result;
}

/** A doubt that a wrong clock has made must end too. The last look of a watch needs the tokens. */
export function isOver(errand: Errand, { key, etag }: Doubt): boolean {
  if (etag.startsWith(tokenHead) && errand.isInDoubt(key, watch)) return false;
  const leftMs = (errand.state.origins.unsent.doubtEndMs(errand.setting.id, key, etag) ?? 0) - msOf(errand.time);
  return leftMs <= 0 || leftMs > 100 * doubtMsOf(errand);
}
