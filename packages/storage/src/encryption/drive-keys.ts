/**
 * The keys of a server: it unlocks drives, gives new ones a data key, and wraps those again
 * (docs/adr/0055). A server without a master key has one too, which leaves all bytes as they are.
 *
 * Invariants: with a master key, a path on no admitted drive is an error, and never plain. At each
 * moment of a rotation, the old master key or the new one opens all drives by itself.
 */
import { basename, dirname, resolve } from "node:path";
import { CfsError, Serial } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { Rocks } from "@cfs/native";

import { commitIdentity, formatOf, identityName, readIdentity, writePendingIdentity } from "../device/identity.ts";
import type { DriveIdentity, KeyWrap } from "../device/identity.ts";
import type { Io } from "../device/io.ts";
import { fromNodeError } from "../device/node-error.ts";
import { DriveCipher } from "./drive-cipher.ts";
import { EncryptedDrive } from "./encrypted-drive.ts";
import { EncryptedIo } from "./encrypted-io.ts";
import { noKey, readMasterKeys, sourceName } from "./master-keys.ts";
import type { KeySource, MasterKey } from "./master-keys.ts";
import { convertMetadata, prepareConversion } from "./unconverted-files.ts";

export interface DriveKeysParts {
  /** Without encryption. */
  readonly io: Io;
  readonly clock: Clock;
  readonly random: Random;
}

/** For the text files at the top of a drive, by their path. */
export type TextCipher = Pick<DriveKeys, "sealText" | "openText">;

export const plainText: TextCipher = { sealText: (_path, text) => text, openText: (_path, text) => text };

export function lacksKey(path: string): CfsError {
  return noKey(`${path} is encrypted, and no key is given`, "name its key with --drive-key-file FILE or --drive-key-command COMMAND");
}

export class DriveKeys {
  /** For everything that uses the drives. */
  readonly io: Io;
  readonly #parts: DriveKeysParts;
  readonly #source: KeySource | null;
  /** All that the source has given, so that a drive which has missed a rotation can come back. */
  readonly #masters = new Map<string, MasterKey>();
  /** By path. */
  readonly #drives = new Map<string, { readonly drive: EncryptedDrive; wraps: readonly KeyWrap[] }>();
  readonly #turns = new Serial();
  #lastId = "";

  private constructor(parts: DriveKeysParts, source: KeySource | null) {
    this.#parts = parts;
    this.#source = source;
    this.io = source === null ? parts.io : new EncryptedIo(parts.io, (path) => this.#drives.get(path)?.drive);
  }

  static async open(parts: DriveKeysParts, source: KeySource | null): Promise<DriveKeys> {
    const keys = new DriveKeys(parts, source);
    if (source === null) return keys;
    const problem = Rocks.encryptionProblem();
    if (problem !== null) {
      const next = "install a package of cfs, or build it with RocksDB 7 or later: node scripts/setup.mjs";
      throw new CfsError("NOT_SUPPORTED", `this build cannot encrypt the state: ${problem}`, { details: { next } });
    }
    await keys.#read(source);
    return keys;
  }

  get isOn(): boolean {
    return this.#source !== null;
  }

  async #read(source: KeySource): Promise<MasterKey> {
    const masters = await readMasterKeys(this.#parts.clock, source);
    for (const master of masters) this.#masters.set(master.id, master);
    const last = masters.at(-1) as MasterKey;
    this.#lastId = last.id;
    return last;
  }

  /**
   * The source must give it twice in a row. With `openssl rand` as the command, all would be lost.
   */
  async #wrappingKey(source: KeySource): Promise<MasterKey> {
    const beforeId = this.#lastId;
    const key = await this.#read(source);
    if (key.id === beforeId || key.id === (await this.#read(source)).id) return key;
    throw noKey(`${sourceName(source)} has another key each time`, "store one key, and let the command print that");
  }

  /** The identity with a new data key, if this server encrypts. */
  async withNewKey(identity: DriveIdentity): Promise<DriveIdentity> {
    if (this.#source === null) return identity;
    const wrap = new DriveCipher(this.#parts.random, identity.driveId).wrap(await this.#wrappingKey(this.#source));
    return withWraps(identity, [wrap]);
  }

  /** Of an encrypted drive. It changes nothing. */
  unlock(path: string, { driveId, wraps = [] }: DriveIdentity): DriveCipher {
    if (this.#source === null) throw lacksKey(path);
    for (const master of this.#masters.values()) {
      for (const wrap of wraps) {
        const cipher = DriveCipher.unwrap(this.#parts.random, driveId, wrap, master);
        if (cipher !== null) return cipher;
      }
    }
    if (wraps.some(({ keyId }) => this.#masters.has(keyId)))
      throw new CfsError(
        "CORRUPT",
        `the data key in ${path}/${identityName} is damaged; restore a copy of this file, or replace the drive`,
      );
    const [needed, given] = [wraps.map(({ keyId }) => keyId).join(" or "), [...this.#masters.keys()].join(", ")];
    const next = "add that key as another line; the drive was not changed";
    throw noKey(`${path} needs the key with the id ${needed}, and ${sourceName(this.#source)} has ${given}`, next);
  }

  /** Makes an open drive usable. A plain one gets a key, and only its containers stay plain. */
  async admit({ path, identity: found }: { readonly path: string; readonly identity: DriveIdentity }): Promise<void> {
    if (!this.isOn) return;
    const { io } = this.#parts;
    try {
      const identity = found.wraps === undefined ? await this.withNewKey(found) : found;
      if (identity !== found) {
        await prepareConversion(io, path);
        await replaceIdentity(io, path, identity);
      }
      const cipher = this.unlock(path, identity);
      await this.#drives.get(path)?.drive.retire(identity.driveId);
      const drive = new EncryptedDrive(io, path, cipher, await convertMetadata(this.#parts, path, cipher));
      this.#drives.set(path, { drive, wraps: identity.wraps ?? [] });
    } catch (reason) {
      throw fromNodeError(reason, `encrypt ${path}`);
    }
  }

  /** The drive that has this path in it. */
  driveOf(path: string): EncryptedDrive {
    for (let at = resolve(path); at !== "/"; at = dirname(at)) {
      const known = this.#drives.get(at);
      if (known !== undefined) return known.drive;
    }
    throw new CfsError("NO_KEY", `${path} is on no drive that this server has unlocked`);
  }

  /** The master keys that open a drive. */
  keyIdsOf(path: string): string[] {
    return this.#drives.get(path)?.wraps.map(({ keyId }) => keyId) ?? [];
  }

  stateKeyOf(directory: string): Buffer | undefined {
    return this.isOn ? this.driveOf(directory).cipher.stateKey : undefined;
  }

  sealText(path: string, text: string): string {
    return this.isOn ? this.driveOf(path).cipher.sealText(basename(path), text) : text;
  }

  openText(path: string, text: string): string {
    return this.isOn ? this.driveOf(path).cipher.openText(basename(path), text) : text;
  }

  /**
   * Reads the source again, and makes its last key the only one of these drives. Returns how many
   * have changed. `io` is the one that gives up drives that hang.
   */
  rotate(io: Io, paths: readonly string[]): Promise<number> {
    return this.#turns.run(async () => {
      if (this.#source === null) throw noKey("this server has no key", "start it with --drive-key-file or --drive-key-command");
      const master = await this.#wrappingKey(this.#source);
      const stale = paths.filter((path) => this.keyIdsOf(path).join() !== master.id);
      for (const keepsOld of [true, false]) for (const path of stale) await this.#wrapAgain(io, path, master, keepsOld);
      return stale.length;
    });
  }

  async #wrapAgain(io: Io, path: string, master: MasterKey, keepsOld: boolean): Promise<void> {
    const [known, identity] = [this.#drives.get(path), await readIdentity(io, path)];
    if (known?.drive.cipher.driveId !== identity.driveId) throw new CfsError("NO_DEVICE", `${path} is drive ${identity.driveId} now`);
    const old = keepsOld ? (identity.wraps ?? []).filter(({ keyId }) => keyId !== master.id) : [];
    const wraps = [...old, known.drive.cipher.wrap(master)];
    await replaceIdentity(io, path, withWraps(identity, wraps));
    known.wraps = wraps;
  }
}

function withWraps(identity: DriveIdentity, wraps: readonly KeyWrap[]): DriveIdentity {
  return { ...identity, format: formatOf({ ...identity, wraps }), wraps };
}

async function replaceIdentity(io: Io, path: string, identity: DriveIdentity): Promise<void> {
  await writePendingIdentity(io, path, identity);
  await commitIdentity(io, path);
}
