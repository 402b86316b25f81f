/** Counts and logs what Kerberos refuses. Each reason has its own line, so none hides another. */
import type { LogFields, Logger } from "@cfs/core";
import { gssFaultTexts } from "@cfs/native";
import type { GssFault } from "@cfs/native";

export type Reason = GssFault | "weak" | "principal";

const texts: Readonly<Record<Reason, string>> = {
  ...gssFaultTexts,
  weak: "a weaker flavour than the share demands",
  principal: "the use of a client's state by another principal",
};

export class KerberosRefusals {
  readonly counts: Record<string, number> = Object.fromEntries(Object.keys(texts).map((reason) => [reason, 0]));
  readonly #logger: Logger;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(reason: Reason, fields: LogFields): void {
    this.counts[reason] = (this.counts[reason] ?? 0) + 1;
    this.#logger.warn(`refused ${texts[reason]}`, fields);
  }
}
