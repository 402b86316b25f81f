/**
 * A ticket permits a mount to read one fragment from its node. The serving node issues it, and the
 * node of the drive checks it without knowing anything about files.
 *
 *   | version 1 | drive id | container v | offset v | size v | end in seconds v | code 16 |
 *
 * The code is the BLAKE3 hash of a key and all bytes before the code. BLAKE3 resists length
 * extension, so this is a MAC. The key comes from a secret that only nodes have. A rotation changes
 * it, and mounts ask for new tickets then. A place is never used twice. So a ticket gives the bytes
 * that it was issued for, or none.
 * Drive threads check tickets too: native/crates/drive/src/request.rs.
 */
import { hkdfSync, timingSafeEqual } from "node:crypto";
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { blake3 } from "@cfs/native";

export interface TicketPlace {
  readonly driveId: string;
  readonly container: number;
  readonly offsetBytes: number;
  /** With the header page. */
  readonly sizeBytes: number;
}

export interface TicketsParts {
  readonly clock: Pick<Clock, "wallTime">;
  /** Null without certificates: then all clients are on this machine and may read everything. */
  readonly secret: () => string | null;
}

const version = 1;
const codeBytes = 16;
/** A mount uses a ticket for a minute. The rest allows for clocks that differ by an hour. */
const lifeSec = 2 * 60 * 60;
const keyWithoutSecret = new Uint8Array(32);

export class Tickets {
  readonly #parts: TicketsParts;
  readonly #ticket = new ByteWriter(256);
  readonly #hashed = new ByteWriter(256);
  readonly #hash = Buffer.allocUnsafeSlow(32);
  readonly #code = this.#hash.subarray(0, codeBytes);
  #secret: string | null = null;
  #key: Uint8Array | null = null;

  constructor(parts: TicketsParts) {
    this.#parts = parts;
  }

  issue({ driveId, container, offsetBytes, sizeBytes }: TicketPlace): Uint8Array {
    const writer = this.#ticket.begin().u8(version).latin1(driveId).varint(container).varint(offsetBytes).varint(sizeBytes);
    const body = writer.varint(this.#parts.clock.wallTime().sec + lifeSec).take();
    return Buffer.concat([body, this.#codeOf(body)]);
  }

  /** Throws ACCESS_DENIED unless a node of this cluster has issued the ticket lately. */
  check(ticket: Uint8Array): TicketPlace {
    const body = ticket.subarray(0, -codeBytes);
    if (body[0] !== version || !timingSafeEqual(this.#codeOf(body), ticket.subarray(body.length)))
      throw new CfsError("ACCESS_DENIED", "no node of this cluster has issued the ticket");
    const reader = new ByteReader(body, "ticket");
    reader.u8();
    const place = { driveId: reader.latin1(), container: reader.varint(), offsetBytes: reader.varint(), sizeBytes: reader.varint() };
    if (this.#parts.clock.wallTime().sec > reader.varint())
      throw new CfsError("ACCESS_DENIED", "the ticket has expired; compare the clocks of the nodes");
    return place;
  }

  /** It follows the secret. */
  get key(): Uint8Array {
    const secret = this.#parts.secret();
    if (secret !== null && secret !== this.#secret) this.#key = new Uint8Array(hkdfSync("sha256", secret, "", "cfs read tickets", 32));
    this.#secret = secret;
    return this.#key ?? keyWithoutSecret;
  }

  /** The result is valid until the next call. */
  #codeOf(body: Uint8Array): Uint8Array {
    blake3(this.#hashed.begin().raw(this.key).raw(body).lend(), this.#hash);
    return this.#code;
  }
}
