/**
 * Checks what becomes of the changes that a suspended session has left unapplied. Its promises:
 *
 *  - late changes last: each one is applied, or lies below lost+found, or had no data. What was not
 *    applied is reported.
 *  - later work stays: none of them overwrites or removes what another mount has done since.
 *  - no false conflicts: all are applied if no other mount has changed anything meanwhile, or
 *    taken a lock.
 *
 * It judges by the commands of all mounts, and never by the basis that a mount has noted. The
 * commands that replace late ones join the history at the moment of their redo.
 */
import type { ClientId, InodeNumber } from "@cfs/core";
import { isAtimeUpdate } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { LateChange } from "@cfs/vfs";

import { SafetyViolation } from "../violation.ts";
import type { MountHistory } from "./mount-history.ts";
import { done } from "./mount-model.ts";
import type { Input } from "./mount-model.ts";
import type { Places } from "./mount-user.ts";

/** A command as a mount has submitted it. Times count the events of this watch. */
export interface Submitted {
  readonly clientId: ClientId;
  readonly seq: number;
  readonly command: ClientCommand;
  /** Of a write. */
  bytes: Uint8Array;
  /** When its program began the call, and when it was submitted. */
  readonly calledAt: number;
  readonly at: number;
}

export interface LateWatchParts {
  readonly history: MountHistory;
  readonly places: () => Places;
  readonly recordBytes: number;
}

/** The files and names that a command overwrites or removes, and the names that it fills. */
function effectsOf(command: ClientCommand): { readonly destroys: readonly string[]; readonly fills: readonly string[] } {
  const file = "ino" in command ? [`file ${command.ino}`] : [];
  const name = "parent" in command ? [`${command.parent}/${command.name}`] : [];
  if (command.type === "rename")
    return { destroys: [`${command.newParent}/${command.newName}`], fills: [`${command.newParent}/${command.newName}`] };
  if (command.type === "write" || (command.type === "setAttributes" && !isAtimeUpdate(command))) return { destroys: file, fills: file };
  return { destroys: command.type === "unlink" ? name : [], fills: command.type === "makeNode" ? name : [] };
}

function objectsOf(command: ClientCommand): readonly string[] {
  const { destroys, fills } = effectsOf(command);
  return [...destroys, ...fills, ...(command.type === "rename" ? [`${command.parent}/${command.name}`] : [])];
}

function bytesOf(command: ClientCommand, payload: readonly Uint8Array[]): Uint8Array {
  return command.type === "write" && command.source.kind === "inline" ? command.source.bytes.slice() : Buffer.concat(payload);
}

export class LateWatch {
  checkCount = 0;
  /** The commands that have changed lost+found, in their order. */
  readonly kept: Submitted[] = [];
  readonly #parts: LateWatchParts;
  readonly #all: Submitted[] = [];
  /** By client: its late commands, in the order in which it has to redo them. */
  readonly #late: Map<ClientId, Submitted[]> = new Map();
  /** What a name's file was created with. */
  readonly #values: Map<InodeNumber, number> = new Map();
  /** Clients that have lost a lock to another one. */
  readonly unlocked: Set<ClientId> = new Set();
  #now = 0;

  constructor(parts: LateWatchParts) {
    this.#parts = parts;
  }

  tick(): number {
    return ++this.#now;
  }

  submitted(clientId: ClientId, seq: number, command: ClientCommand, payload: readonly Uint8Array[], calledAt: number): Submitted {
    const submitted = { clientId, seq, command, bytes: bytesOf(command, payload), calledAt, at: this.tick() };
    if (command.type === "makeNode") this.#values.set(command.ino, command.caller.uid);
    this.#all.push(submitted);
    return submitted;
  }

  /** The mount has heard that its session was suspended. */
  suspended(clientId: ClientId): void {
    const seqs = new Set(this.#parts.history.withdraw(clientId));
    const late = this.#all.filter((one) => one.clientId === clientId && seqs.has(one.seq));
    this.#late.set(clientId, [...late, ...(this.#late.get(clientId) ?? [])]);
  }

  /** Returns true if the mount has to report the change. */
  redone(mount: number, clientId: ClientId, change: LateChange, replacements: readonly Submitted[]): boolean {
    this.checkCount++;
    const late = this.#late.get(clientId)?.shift();
    if (late?.command.type !== change.command.type) throw violation("late changes last", late, `is not next, but ${change.command.type}`);
    for (const one of replacements) {
      this.#mustSpareOthers(late, one);
      this.#enter(mount, one, change);
    }
    const own = objectsOf(late.command).join();
    const isInPlace = own === "" || replacements.some(({ command }) => objectsOf(command).join() === own);
    if (!isInPlace && !this.unlocked.has(clientId) && !this.#wasAnyChangedSince(late))
      throw violation("no false conflicts", late, "was not applied");
    const { command } = late;
    const hasData = (one: Submitted): boolean =>
      command.type === "makeNode"
        ? one.command.type === "makeNode" && one.command.ino === command.ino
        : one.command.type === "write" && Buffer.from(one.bytes).includes(Buffer.from(late.bytes));
    if ((command.type === "write" || command.type === "makeNode") && !replacements.some(hasData))
      throw violation("late changes last", late, "is neither applied nor kept");
    return !isInPlace && (command.type === "write" || command.type === "setAttributes");
  }

  finished(clientId: ClientId): void {
    const [left] = this.#late.get(clientId) ?? [];
    if (left !== undefined) throw violation("late changes last", left, "was never redone");
  }

  #counts(one: Submitted): boolean {
    return this.#parts.history.isApplied(one.clientId, one.seq);
  }

  /** One conflict can cause others, so it looks at the whole redo. */
  #wasAnyChangedSince({ clientId, calledAt }: Submitted): boolean {
    const { history } = this.#parts;
    const first = this.#all.find((one) => one.clientId === clientId && history.isWithdrawn(clientId, one.seq));
    const since = Math.min(calledAt, first?.calledAt ?? calledAt);
    return this.#all.some((one) => one.clientId !== clientId && one.at > since && objectsOf(one.command).length > 0 && this.#counts(one));
  }

  #mustSpareOthers(late: Submitted, replacement: Submitted): void {
    const { history } = this.#parts;
    const happened = (one: Submitted): boolean =>
      one.clientId === late.clientId ? !history.isWithdrawn(one.clientId, one.seq) : this.#counts(one);
    for (const object of effectsOf(replacement.command).destroys) {
      const last = this.#all.findLast((one) => one.at < replacement.at && objectsOf(one.command).includes(object) && happened(one));
      if (last !== undefined && last.clientId !== late.clientId && last.at > late.at && effectsOf(last.command).fills.includes(object))
        throw violation("later work stays", late, `destroys ${object}, which command ${last.seq} of client ${last.clientId} has changed`);
    }
  }

  /** The replacement takes effect now, as if a program had just asked for it. */
  #enter(mount: number, replacement: Submitted, { basis }: LateChange): void {
    const { history } = this.#parts;
    const inputs = this.#inputsOf(replacement, basis?.named ?? 0);
    if (!this.#isOutside(replacement.command)) this.kept.push(replacement);
    for (const input of inputs) {
      const deed = history.call(mount, replacement.clientId, input);
      deed.ownSeq = replacement.seq;
      history.answer(deed, done, replacement.clientId, replacement.seq);
    }
  }

  #isOutside(command: ClientCommand): boolean {
    const { files, names } = this.#parts.places();
    if (command.type === "rename") return names.includes(command.parent) && names.includes(command.newParent);
    if ("parent" in command) return names.includes(command.parent);
    return command.type === "reap" || isAtimeUpdate(command) || ("ino" in command && files.includes(command.ino));
  }

  #inputsOf({ command, bytes }: Submitted, moved: InodeNumber | 0): Input[] {
    const { files, names } = this.#parts.places();
    const { recordBytes } = this.#parts;
    const numberOf = (parent: InodeNumber, name: string | null): number => (names.includes(parent) ? Number(name?.slice(4)) : -1);
    const file = "ino" in command ? files.indexOf(command.ino) : -1;
    const name = "parent" in command ? numberOf(command.parent, command.name) : -1;
    if (command.type === "rename") {
      const to = numberOf(command.newParent, command.newName);
      if (to < 0) return name < 0 ? [] : [{ kind: "unlink", name }];
      return [name < 0 ? { kind: "place", name: to, value: this.#values.get(moved as InodeNumber) ?? 0 } : { kind: "rename", name, to }];
    }
    if (name >= 0) return [command.type === "makeNode" ? { kind: "create", name, value: command.caller.uid } : { kind: "unlink", name }];
    if (file < 0) return [];
    if (command.type === "setAttributes" && command.sizeBytes !== null)
      return [{ kind: "cut", file, count: command.sizeBytes / recordBytes }];
    if (command.type !== "write" || command.spill) return [];
    return Array.from({ length: bytes.length / recordBytes }, (_, at) => {
      const value = Buffer.from(bytes).readUInt32LE(at * recordBytes);
      return { kind: "put", file, at: command.offsetBytes / recordBytes + at, value };
    });
  }
}

function violation(promise: string, late: Submitted | undefined, what: string): SafetyViolation {
  return new SafetyViolation(promise, `late command ${late?.seq} (${late?.command.type}) of client ${late?.clientId} ${what}`);
}
