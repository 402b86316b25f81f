/** The calls that a node answers in each roster. A call goes to a node of the newest one. */
import { CfsError } from "@cfs/core";
import type { CallsOf, Team } from "./team.ts";

export class Offers {
  /** By the names of the calls, so a part that opens again replaces the last one. */
  readonly #renewals = new Map<string, (team: Team) => void>();
  #team: Team | null = null;

  follow(team: Team): void {
    this.#team = team;
    for (const renew of this.#renewals.values()) renew(team);
  }

  add<Calls extends object>(calls: Calls, once: readonly (keyof Calls)[]): CallsOf<Calls> {
    let present = this.#team?.offer(calls, once);
    this.#renewals.set(Object.keys(calls).join(), (team) => (present = team.offer(calls, once)));
    const pinned = (): CallsOf<Calls> => {
      if (present === undefined) throw new CfsError("AGAIN", "this server does not serve yet");
      return present;
    };
    const ways: Pick<CallsOf<Calls>, keyof CallsOf<Calls>> = {
      pinned,
      ofShard: (shard) => pinned().ofShard(shard),
      ofInode: (ino) => pinned().ofInode(ino),
      everywhere: (call) => pinned().everywhere(call),
    };
    return Object.assign((node: number) => pinned()(node), ways);
  }
}
