/**
 * Keeps the book of notices in `notices.json` on each drive of this node.
 *
 * The secret of the authority seals the routes. A server without it must send too, so it makes a
 * key of its own. Invariant: neither is on the drives.
 */
import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { mustBeInPlace, writePrivate } from "@cfs/drives";
import { blankBook, Copies, emptyBook, encodeBook, liveTargets } from "@cfs/notices";
import type { Book, Notifier, Sealer, TargetOutline } from "@cfs/notices";
import type { TextCipher } from "@cfs/storage";
import type { SecretPlace } from "../trust/authority-secret.ts";
import { SealingKeys } from "../trust/key-secrets.ts";
import { HomeBook, sealerOf } from "./home-book.ts";

export interface NoticeFilesParts {
  readonly self: number;
  /** Default: false. */
  readonly hasHomeCopy?: boolean;
  /** Those that are in service now. */
  readonly drives: () => readonly { readonly path: string; readonly driveId: string }[];
  readonly keys: TextCipher;
  readonly secretPlace: SecretPlace;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

const fileName = "notices.json";
/** Beyond any file that a server writes. */
const fileBytesMax = 16 << 20;

/** For a restore, before a server runs on the drives. */
export async function writeBlankTargets(
  drives: readonly { readonly path: string }[],
  keys: TextCipher,
  outlines: readonly TargetOutline[],
): Promise<void> {
  if (outlines.length === 0) return;
  for (const file of drives.map(({ path }) => join(path, fileName)))
    await writePrivate(file, keys.sealText(file, encodeBook(blankBook(outlines))));
}

export class NoticeFiles {
  readonly #parts: NoticeFilesParts;
  readonly #notifier: Notifier;
  readonly #sealer: Sealer;
  readonly #authorityKeys: () => Promise<Buffer[]>;
  /** By the id of the drive. */
  readonly #copies: Copies<string>;
  readonly #home: HomeBook;
  readonly #homeCopy: Copies<"home">;
  #newestKey: Buffer | undefined;

  constructor(parts: NoticeFilesParts, notifier: Notifier) {
    const { secretPlace, clock, random, logger } = parts;
    const sealingKeys = new SealingKeys(secretPlace);
    this.#parts = parts;
    this.#notifier = notifier;
    this.#authorityKeys = () => sealingKeys.read().catch(() => []);
    this.#sealer = sealerOf(random, secretPlace);
    this.#home = new HomeBook(this.#sealer, secretPlace, parts.self);
    this.#homeCopy = new Copies({
      clock,
      book: () => notifier.book,
      write: (_, book) => this.#home.write(book),
      onFailure: (_, { text }) => logger.warn("a start that fails may send no notice", { file: this.#home.path, reason: text }),
    });
    this.#copies = new Copies({
      clock,
      book: () => notifier.book,
      write: (driveId, book) => this.#write(driveId, book),
      onFailure: (drive, { text }) => logger.warn("a copy of the notices was not written", { drive, reason: text }),
    });
  }

  get isKept(): boolean {
    return this.#copies.isKept;
  }

  async mustHaveKey(): Promise<void> {
    await this.#sealer.key();
  }

  /** Each copy counts as soon as it is read, so a drive that hangs holds up no other. */
  async read(onRead: () => void): Promise<void> {
    const { drives, keys, logger } = this.#parts;
    const read = async (file: string): Promise<void> => {
      try {
        if ((await stat(file)).size > fileBytesMax) throw new CfsError("CORRUPT", "it is too large");
        this.#notifier.merge(await this.#sealer.open(keys.openText(file, await readFile(file, "utf8"))));
        onRead();
      } catch (reason) {
        if ((reason as NodeJS.ErrnoException).code !== "ENOENT")
          logger.warn("a copy of the notices was not read", { file, reason: CfsError.from(reason).text });
      }
    };
    // So the cluster reports the end of what a failed start has sent.
    if (this.#parts.hasHomeCopy === true) this.#notifier.merge({ ...emptyBook, troubles: (await this.#home.read()).troubles });
    await Promise.all(drives().map(({ path }) => read(join(path, fileName))));
  }

  async save(): Promise<void> {
    const [newest = this.#newestKey] = await this.#authorityKeys();
    // The operator removes the old secret soon after adding a new one.
    if (newest !== this.#newestKey) for (const copies of [this.#copies, this.#homeCopy]) copies.forget();
    this.#newestKey = newest;
    const { book } = this.#notifier;
    if (liveTargets(book).some(({ route }) => typeof route === "string")) this.#notifier.merge(await this.#sealer.unseal(book));
    const { drives, hasHomeCopy } = this.#parts;
    await Promise.all([
      this.#copies.update(drives().map(({ driveId }) => driveId)),
      this.#homeCopy.update(hasHomeCopy === true ? ["home"] : []),
    ]);
  }

  async #write(driveId: string, book: Book): Promise<void> {
    const { drives, keys } = this.#parts;
    const path = drives().find((one) => one.driveId === driveId)?.path;
    if (path === undefined) throw new CfsError("NO_DEVICE", "the drive is gone");
    await mustBeInPlace({ path, driveId });
    const file = join(path, fileName);
    await writePrivate(file, keys.sealText(file, await this.#sealer.seal(book)));
  }
}
