/**
 * Compares the changes of names in the logs with those that the mounts have sent. It knows them by
 * their content, because the number of a later command hides one that a shard has passed over.
 *
 *   once  no command takes effect twice, and one that counts as durable has taken effect
 */
import type { ClientId } from "@cfs/core";
import { decodeCommands } from "@cfs/namespace";
import type { Command, Entry, Outcome } from "@cfs/namespace";
import type { RemoteListener } from "@cfs/vfs";

import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { MountHistory } from "./mount-history.ts";
import type { Mounted } from "./mount-node.ts";

interface Sent {
  readonly clientId: ClientId;
  readonly seq: number;
  isApplied: boolean;
}

export class EffectWatch {
  checkCount = 0;
  readonly #sim: Simulation;
  readonly #history: MountHistory;
  /** By `textOf`. A burst can have equal commands. */
  readonly #sent = new Map<string, Sent[]>();
  readonly #places = new Set<string>();
  /** By "CLIENT SHARD". */
  readonly #seqs = new Map<string, number>();

  constructor(sim: Simulation, history: MountHistory) {
    this.#sim = sim;
    this.#history = history;
  }

  watch({ session }: Mounted): void {
    const [listener, submit] = [session.listener as RemoteListener, session.submit.bind(session)];
    const open = new Map<Sent, string>();
    session.submit = (seq, command, ...rest) => {
      const [text, sent] = [textOf(command), { clientId: session.clientId, seq, isApplied: false }];
      if (text !== null) {
        this.#sent.set(text, [...(this.#sent.get(text) ?? []), sent]);
        open.set(sent, text);
      }
      submit(seq, command, ...rest);
    };
    session.listener = {
      ...listener,
      onProgress: (progress) => {
        for (const [sent, text] of open) {
          if (sent.seq > progress.durableSeq) continue;
          open.delete(sent);
          if (sent.clientId === session.clientId && this.#isDue(sent)) this.#fail(`${text} counts as durable, but no log has it`);
        }
        listener.onProgress(progress);
      },
    };
  }

  /** Returns the commands that take effect now. Each replica reports the same `place`. */
  applied(shard: number, { clientId, seq, command }: Entry, { errno, postponed }: Outcome, place: string): readonly Command[] {
    if (errno !== 0 || postponed !== undefined || this.#places.has(place)) return [];
    this.#places.add(place);
    if (clientId !== null && seq <= (this.#seqs.get(`${clientId} ${shard}`) ?? 0)) return [];
    this.#seqs.set(`${clientId} ${shard}`, seq);
    const commands = command.type === "decide" ? decodeCommands(command.crossing.commands) : [command];
    for (const text of commands.map(textOf)) {
      const all = this.#sent.get(text ?? "");
      if (all === undefined) continue;
      this.checkCount++;
      const sent = all.find((one) => this.#isDue(one) && (clientId === null || one.clientId === clientId));
      if (sent === undefined) this.#fail(`${text} takes effect again, or after its mount has withdrawn it`);
      else sent.isApplied = true;
    }
    return commands;
  }

  #isDue({ clientId, seq, isApplied }: Sent): boolean {
    return !isApplied && !this.#history.isWithdrawn(clientId, seq);
  }

  #fail(text: string): void {
    this.#sim.fail(new SafetyViolation("once", text));
  }
}

function textOf(command: Command): string | null {
  if (command.type !== "makeNode" && command.type !== "unlink" && command.type !== "rename") return null;
  return `${command.type} ${command.parent}/${command.name} at ${command.time.sec}.${command.time.nsec}`;
}
