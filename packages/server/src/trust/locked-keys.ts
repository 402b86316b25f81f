/**
 * Finds the keys of the cluster that this server cannot open, because it lacks the secret that has
 * sealed them. The coordinator warns of those that all servers lack (admin/key-health.ts).
 */
import type { LockedKey } from "@cfs/api";
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { TrustBook } from "@cfs/namespace";
import { openAccessKey } from "@cfs/trust";
import { lockedKeysMax, placeOfKey } from "../admin/key-health.ts";
import { sealedNamedKeys } from "../admin/kms-calls.ts";
import { readSecrets } from "./authority-secret.ts";
import type { SecretPlace } from "./authority-secret.ts";
import { SealingKeys } from "./key-secrets.ts";
import { Seals } from "./kms-secrets.ts";
import { openClientSecret } from "./login/provider-settings.ts";

export interface LockedKeysParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 3_000;

export class LockedKeys {
  /** As of the last look. */
  list: readonly LockedKey[] = [];
  readonly #parts: LockedKeysParts;
  readonly #place: SecretPlace;
  readonly #seals: Seals;
  readonly #sealingKeys: SealingKeys;
  /** By sealed text, for these secrets: some attempts take a tenth of a second. */
  #tried = { secrets: "", opens: new Map<string, boolean>() };

  constructor(parts: LockedKeysParts, place: SecretPlace) {
    this.#parts = parts;
    this.#place = place;
    this.#seals = new Seals(place);
    this.#sealingKeys = new SealingKeys(place);
  }

  /** The result ends the looks. */
  watch(book: () => TrustBook): () => Promise<void> {
    const looks = new Periodic(this.#parts, { intervalMs: lookMs, failure: "checking the keys failed" }, () => this.#look(book()));
    looks.start(0);
    return () => looks.close();
  }

  async #look(book: TrustBook): Promise<void> {
    // Nobody reads with a disabled key, so to disable a lost one ends its warning.
    const named = sealedNamedKeys(book).filter(({ isDisabled }) => !isDisabled);
    const [access, login] = [[...book.accessKeys.values()], book.people.provider?.sealedSecret ?? ""];
    if (named.length + access.length + login.length === 0) return void (this.list = []);
    const secrets = await readSecrets(this.#place).catch((): string[] => []);
    const sealingKeys = access.length === 0 ? [] : await this.#sealingKeys.read().catch((): Buffer[] => []);
    const before = this.#tried.secrets === secrets.join("\n") ? this.#tried.opens : null;
    const opens = new Map<string, boolean>();
    const isLocked = (sealed: string, attempt: () => boolean): boolean => !opens.set(sealed, before?.get(sealed) ?? attempt()).get(sealed);
    const found: LockedKey[] = [];
    for (const { name, tenant, versions } of named)
      if (versions.some(({ sealed }) => isLocked(sealed, () => secrets.some((one) => this.#seals.open(sealed, one) !== ""))))
        found.push({ kind: "named", name, tenant });
    for (const { id, sealed } of access)
      if (isLocked(sealed, () => sealingKeys.some((one) => openAccessKey(id, sealed, one) !== null)))
        found.push({ kind: "access", name: id, tenant: "" });
    if (login !== "" && isLocked(login, () => openClientSecret(login, secrets) !== undefined))
      found.push({ kind: "login", name: "", tenant: "" });
    this.#tried = { secrets: secrets.join("\n"), opens };
    this.list = found.toSorted((one, other) => (placeOfKey(one) < placeOfKey(other) ? -1 : 1)).slice(0, lockedKeysMax);
  }
}
