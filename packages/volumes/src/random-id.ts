/** Ids of images, attachments and writers. */
import type { Random } from "@cfs/core";

/** 16 hex digits. */
export function randomId(random: Random): string {
  return Buffer.from(random.bytes(new Uint8Array(8))).toString("hex");
}
