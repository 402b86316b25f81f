/**
 * The secret that opens the key of the authority. It lies apart from the drives, so that a stolen
 * drive cannot issue certificates: in a file that the operator names, or in
 * `~/.cfs/CLUSTER/authority.secret` of the user who runs the server.
 *
 * The file may have several secrets, one in each line. The last one seals new keys.
 */
import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { CfsError, readSmallFile, Serial, UsageError } from "@cfs/core";
import type { Random } from "@cfs/core";
import { writePrivate } from "@cfs/drives";
import { isGoodVoucher, openKey, sealKey } from "@cfs/trust";
import type { SealedKey } from "@cfs/trust";

const lengthMin = 8;
/** Of two first secrets, one would be lost with all that it has sealed. */
const choices = new Serial();
const keyPurpose = "cfs authority";

export interface SecretPlace {
  readonly home: string;
  readonly clusterId: string;
  /** Null: the usual place. */
  readonly file: string | null;
}

function pathOf({ home, clusterId, file }: SecretPlace): string {
  return file ?? join(home, ".cfs", clusterId, "authority.secret");
}

/** Empty when there is no file at the usual place. */
export async function readSecrets(place: SecretPlace): Promise<string[]> {
  const path = pathOf(place);
  let text: string;
  try {
    text = readSmallFile(path, "a secret").toString().trim();
  } catch (cause) {
    if (cause instanceof UsageError) throw new CfsError("TOO_BIG", cause.message);
    if (place.file === null && (cause as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw new CfsError("NOT_FOUND", `the secret of the authority cannot be read from ${path}`, { cause });
  }
  const secrets = text.split(/\s*\n\s*/);
  if (secrets.some((secret) => secret.length < lengthMin))
    throw new CfsError("INVALID", `a secret in ${path} is shorter than ${lengthMin} characters`);
  return secrets;
}

/** For a new authority: what the operator has chosen, or a new random one at the usual place. */
export function chooseSecret(place: SecretPlace, random: Pick<Random, "bytes">): Promise<string> {
  return choices.run(async () => {
    const known = (await readSecrets(place)).at(-1);
    if (known !== undefined) return known;
    const secret = Buffer.from(random.bytes(new Uint8Array(32))).toString("base64url");
    await keepSecrets(place, [secret]);
    return secret;
  });
}

/**
 * Adds them to the file at the usual place. A file that the operator has named is never changed.
 */
export async function keepSecrets(place: SecretPlace, secrets: readonly string[]): Promise<void> {
  if (place.file !== null || secrets.length === 0) return;
  const older = (await readSecrets(place)).filter((secret) => !secrets.includes(secret));
  const path = pathOf(place);
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  // The nodes of a host share this file.
  await writePrivate(path, `${[...older, ...secrets].join("\n")}\n`, `${path}.${process.pid}.tmp`);
}

/** The keys of authorities that this node has opened. */
export class AuthorityKeys {
  readonly #place: SecretPlace;
  readonly #random: Pick<Random, "bytes">;
  readonly #open: Map<string, string> = new Map();
  /** Each attempt takes a tenth of a second, so none is repeated. */
  readonly #tried: Set<string> = new Set();

  constructor(random: Pick<Random, "bytes">, place: SecretPlace) {
    this.#random = random;
    this.#place = place;
  }

  /** PEM; null while the key is locked. */
  keyOf(key: SealedKey | null): string | null {
    return this.#open.get(key?.sealed ?? "") ?? null;
  }

  async seal(text: string): Promise<SealedKey> {
    const key = sealKey(this.#random, text, await chooseSecret(this.#place, this.#random), keyPurpose);
    this.#open.set(key.sealed, text);
    return key;
  }

  /** None unless the voucher was made with the newest secret: an older one may have leaked. */
  async secretsFor(voucher: Uint8Array, tokenSecret: Uint8Array, nowSec: number): Promise<readonly string[]> {
    const secrets = voucher.length === 0 ? [] : await readSecrets(this.#place);
    const newest = secrets.at(-1);
    return newest !== undefined && isGoodVoucher(voucher, newest, tokenSecret, nowSec) ? secrets : [];
  }

  /** Tries the secrets that the file has now. Resolves with the error if all new ones are wrong. */
  async unlock(key: SealedKey | null): Promise<CfsError | null> {
    if (key === null || this.#open.has(key.sealed)) return null;
    let failure: CfsError | null = null;
    for (const secret of (await readSecrets(this.#place)).toReversed()) {
      if (this.#tried.has(key.salt + secret)) continue;
      this.#tried.add(key.salt + secret);
      try {
        this.#open.set(key.sealed, openKey(key, secret, keyPurpose));
        return null;
      } catch (reason) {
        failure = CfsError.from(reason);
      }
    }
    return failure;
  }
}
