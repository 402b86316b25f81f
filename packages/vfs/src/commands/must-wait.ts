/** Thrown by a step: run it again when `until` has resolved. */
export class MustWait extends Error {
  override readonly name: string = "MustWait";
  readonly until: () => Promise<void>;

  constructor(until: () => Promise<void>) {
    super("must wait");
    this.until = until;
  }
}
