/** Thrown by a step: run it again when `until` has resolved. */
export class MustWait extends Error {
  override readonly name: string = "MustWait";
  readonly until: () => Promise<void>;
  /** Other mounts get the leases of the operation meanwhile. */
  readonly isLong: boolean;

  constructor(until: () => Promise<void>, isLong: boolean = false) {
    super("must wait");
    this.until = until;
    this.isLong = isLong;
  }
}
