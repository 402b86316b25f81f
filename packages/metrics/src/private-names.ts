/** Metrics need no login. So a label has an alias in place of a private name. */
import { createHmac } from "node:crypto";
import { stat } from "node:fs/promises";
import { dirname } from "node:path";
import type { Random } from "@cfs/core";

const listedByAll = 0o055;

export class PrivateNames {
  /** A hash without a secret would confirm a guessed name. */
  readonly #secret: Uint8Array;

  constructor(random: Random) {
    this.#secret = random.bytes(new Uint8Array(32));
  }

  /** Different names get different aliases, so their series stay apart. */
  aliasOf(name: string): string {
    return `hidden-${createHmac("sha256", this.#secret).update(name).digest("hex").slice(0, 12)}`;
  }

  /** A path of this machine, or its alias if some user cannot list a directory above it. */
  async shownPath(path: string): Promise<string> {
    for (let at = path; at !== dirname(at); at = dirname(at)) {
      const { mode } = await stat(dirname(at)).catch(() => ({ mode: 0 }));
      if ((mode & listedByAll) !== listedByAll) return this.aliasOf(path);
    }
    return path;
  }
}
