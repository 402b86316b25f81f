/** What two sites tell each other beside their files, as JSON. Unknown fields are ignored. */
import { CfsError, parseAddress } from "@cfs/core";
import { z } from "zod";
import { addressesMax, roles } from "../pair.ts";
import type { Role } from "../replica/ports.ts";

export const keyNumberMax: number = 2 ** 40;

/** The fingerprints of a rotation (program/key-rotation.ts). `next` and `accepted` may be empty. */
export interface KeyCard {
  readonly number: number;
  readonly present: string;
  readonly next: string;
  /** The next one of the other site. */
  readonly accepted: string;
}

/** What a site says about itself. */
export interface Card {
  readonly clusterId: string;
  readonly path: string;
  readonly role: Role;
  readonly isPaused: boolean;
  /** Its administrator has removed the pair. */
  readonly isLeaving: boolean;
  readonly bytesPerSec: number;
  /** Where it listens, on each server that may coordinate. */
  readonly addresses: readonly string[];
  /** Release 0.2.0 sends none. */
  readonly keys?: KeyCard | undefined;
}

/** The first message of each lane, and its answer. Sites repeat it while they are connected. */
export interface Hello extends Card {
  /** Each start of a link has a new one. */
  readonly run: string;
  readonly timeMs: number;
  /** Of the token, at the very first meeting. Empty later. */
  readonly secret: string;
}

function isAddress(text: string): boolean {
  try {
    return parseAddress(text).port > 0;
  } catch {
    return false;
  }
}

export const addressSchema: z.ZodType<string> = z.string().refine(isAddress);

const fingerprint = z.hex().length(64);
const fingerprintOrNone = fingerprint.or(z.literal(""));

export const helloSchema: z.ZodType<Hello> = z.object({
  clusterId: z.hex().length(32),
  path: z.string().max(4096),
  role: z.enum(roles),
  isPaused: z.boolean(),
  isLeaving: z.boolean(),
  bytesPerSec: z.int().min(0),
  addresses: z.array(addressSchema).max(addressesMax),
  keys: z
    .object({ number: z.int().min(0).max(keyNumberMax), present: fingerprint, next: fingerprintOrNone, accepted: fingerprintOrNone })
    .optional(),
  run: z.string().max(64),
  timeMs: z.int().min(0).max(8e15),
  secret: z.hex().max(64),
});

export function encodeJson(value: object): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

export function decodeJson<Value>(schema: z.ZodType<Value>, bytes: Uint8Array): Value {
  try {
    return schema.parse(JSON.parse(Buffer.from(bytes).toString()));
  } catch {
    // The cause could show a secret.
    throw new CfsError("INVALID", "this release cannot read what the other site has sent", { details: { next: "compare: cfs version" } });
  }
}
