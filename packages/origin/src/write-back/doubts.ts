/**
 * S3 cannot take a request back. One without an answer can arrive after later ones, and its
 * condition holds again if the key has got its old bytes back. So such a request leaves a doubt.
 *
 * Invariant: a file whose object is in doubt stays local, and is sent again when the doubt ends.
 */
import { msOf } from "@cfs/core";
import type { Doubt } from "@cfs/namespace";
import type { Condition } from "../bucket.ts";
import type { Errand } from "./errand.ts";

/** S3 refuses a signature after 15 minutes. */
const usualDoubtMs = 20 * 60_000;

function doubtMsOf(errand: Errand): number {
  return errand.parts.node.parts.doubtMs ?? usualDoubtMs;
}

/** A late request that needs an empty key destroys nothing. */
async function doubt(errand: Errand, key: string, etag: string): Promise<void> {
  if (etag !== "") await errand.take({ kind: "doubt", key, etag, untilMs: Math.ceil(msOf(errand.time)) + doubtMsOf(errand) });
}

/** Before any other step for the key. The last errand may have been that of another server. */
export async function doubtLastRequest(errand: Errand, key: string): Promise<void> {
  const own = errand.own(key);
  if (own?.isAsked === true) await doubt(errand, key, own.etag);
}

/** If `send` fails, the record of the key tells the next errand. */
export async function withCondition<Result>(
  errand: Errand,
  key: string,
  oldEtag: string,
  send: (condition: Condition) => Promise<Result>,
): Promise<Result> {
  let isRepeated = false;
  const result = await send({ key, oldEtag, onRepeat: () => void (isRepeated = true) });
  if (isRepeated) await doubt(errand, key, oldEtag);
  return result;
}

/** A doubt that a wrong clock has made must end too. */
export function isOver(errand: Errand, { key, etag }: Doubt): boolean {
  const leftMs = (errand.state.origins.unsent.doubtEndMs(errand.setting.id, key, etag) ?? 0) - msOf(errand.time);
  return leftMs <= 0 || leftMs > 100 * doubtMsOf(errand);
}
