/**
 * `~/.cfs/CLUSTER/notices-NUMBER.json`: the targets, for a server that cannot open its drives.
 *
 * Invariant: of the troubles it has only that this server does not run. The others can name files,
 * and stay on the drives, which may be encrypted.
 */
import { mkdir, readFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { isDefect } from "@cfs/core";
import type { Random } from "@cfs/core";
import { writePrivate } from "@cfs/drives";
import { emptyBook, Sealer } from "@cfs/notices";
import type { Book } from "@cfs/notices";
import type { SecretPlace } from "../trust/authority-secret.ts";
import { SealingKeys } from "../trust/key-secrets.ts";
import { notRunningCode } from "./verdict-view.ts";

export function sealerOf(random: Random, place: SecretPlace): Sealer {
  const keys = new SealingKeys(place);
  return new Sealer(random, join(place.home, ".cfs", place.clusterId, "notices.key"), () => keys.read().catch(() => []));
}

export class HomeBook {
  readonly path: string;
  readonly #sealer: Sealer;
  readonly #self: number;

  constructor(sealer: Sealer, { home, clusterId }: SecretPlace, self: number) {
    this.path = join(home, ".cfs", clusterId, `notices-${self}.json`);
    this.#sealer = sealer;
    this.#self = self;
  }

  /** A file that is missing or damaged counts as empty. The next run writes a new one. */
  async read(): Promise<Book> {
    try {
      return await this.#sealer.open(await readFile(this.path, "utf8"));
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      return emptyBook;
    }
  }

  async write({ targets, troubles }: Book): Promise<void> {
    const rows = troubles.rows.filter(({ code, subject }) => code === notRunningCode && subject === String(this.#self));
    await mkdir(dirname(this.path), { recursive: true, mode: 0o700 });
    await writePrivate(this.path, await this.#sealer.seal({ targets, troubles: { rows, floor: 0 } }));
  }
}
