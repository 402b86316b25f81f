/**
 * The programs of one mount: one after the other changes files and names and looks at them, and now
 * and then waits until all of it is durable.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Caller, NewNode, ReadResult } from "@cfs/vfs";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { Deed, MountHistory } from "./mount-history.ts";
import { done, exists, missing } from "./mount-model.ts";
import type { Input, Output } from "./mount-model.ts";
import type { Mounted } from "./mount-node.ts";
import type { MountPlan } from "./mount-plan.ts";

export const superuser: Caller = { uid: 0, gid: 0, pid: 1, groups: null };
const plainFile: NewNode = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null };
const readWrite = 0o2;
const plain = { killSetId: false, fromPageCache: false } as const;
export const nameCount = 4;
/** A file that has so many records is cut. */
const recordsMax = 24;
const readBytesMax = 1 << 20;

/** Programs on real mounts list the names as well (test/mounts). */
type Drawn = Exclude<Input, { readonly kind: "listed" | "place" }>;

/** What all mounts work on. */
export interface Places {
  /** The directories over which the names are spread. */
  readonly names: readonly InodeNumber[];
  readonly files: readonly InodeNumber[];
  /** Each value is written once in a run. */
  nextValue: number;
}

export interface MountUserParts {
  readonly sim: Simulation;
  readonly random: SimRandom;
  readonly plan: MountPlan;
  readonly history: MountHistory;
  readonly places: Places;
}

export class MountUser {
  isIdle = false;
  /** It begins nothing before this time. */
  restsUntilUs = 0;
  readonly #parts: MountUserParts;
  readonly #mount: Mounted;
  readonly #handles: Map<number, number> = new Map();
  #deed: Deed | null = null;
  #isStopped = false;

  constructor(parts: MountUserParts, mount: Mounted) {
    this.#parts = parts;
    this.#mount = mount;
    mount.onSubmit = (clientId, seq) => {
      if (this.#deed === null) return;
      this.#deed.clientId = clientId;
      this.#deed.ownSeq = seq;
    };
  }

  /** Nothing new is begun. */
  stop(): void {
    this.#isStopped = true;
  }

  async work(): Promise<void> {
    const { random, plan, sim } = this.#parts;
    while (!this.#isStopped) {
      if (sim.nowUs < this.restsUntilUs) await this.#pause(this.restsUntilUs - sim.nowUs);
      if (!random.chance(plan.burstRate)) await this.#pause(random.exponential(plan.thinkMeanUs));
      if (this.#isStopped) break;
      await this.act(this.#draw());
      if (random.chance(plan.syncRate)) await this.sync();
    }
    this.isIdle = true;
  }

  #pause(delayUs: number): Promise<void> {
    return new Promise((resolve) => this.#mount.node.process.after(delayUs, resolve));
  }

  #draw(): Drawn {
    const { random, plan, places } = this.#parts;
    const value = places.nextValue;
    if (random.chance(plan.fileRate)) {
      const file = random.below(plan.fileCount);
      const at = random.below(8);
      const kind = random.pick(["append", "append", "append", "put", "cut", "read", "read", "read", "size"] as const);
      if (kind === "append" || kind === "put") places.nextValue++;
      if (kind === "append") return { kind, file, value };
      if (kind === "put") return { kind, file, at, value };
      return kind === "cut" ? { kind, file, count: random.chance(0.5) ? 0 : at } : { kind, file };
    }
    const name = random.below(nameCount);
    const kind = random.pick(["create", "create", "unlink", "rename", "lookup", "lookup"] as const);
    if (kind === "create") places.nextValue++;
    if (kind === "create") return { kind, name, value };
    return kind === "rename" ? { kind, name, to: (name + random.between(1, nameCount - 1)) % nameCount } : { kind, name };
  }

  /** Does it, and notes what came of it. What a lost session leaves open has no answer. */
  async act(input: Drawn): Promise<void> {
    const { sim, history } = this.#parts;
    const { session, node } = this.#mount;
    // As the front end does before each batch of requests.
    session.checkLeases();
    const deed = history.call(node.process.id, session.clientId, input);
    this.#deed = deed;
    this.#mount.onCall();
    const { lostCount } = this.#mount;
    try {
      const output = await this.#do(input);
      history.answer(deed, output, session.clientId, this.#mount.lastSeq);
      sim.note(node.process.id, wordsOf(input), shownOutput(output), deed.ownSeq);
      if (typeof output === "string" && output.length > recordsMax && "file" in input) {
        this.#deed = null;
        await this.act({ kind: "cut", file: input.file, count: 0 });
      }
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      sim.note(node.process.id, `${input.kind} fails`, reason.message);
      if (this.#mount.lostCount === lostCount)
        throw new SafetyViolation("no errors", `${JSON.stringify(input)} failed on mount ${node.process.id}: ${reason.message}`);
      this.#handles.clear();
    } finally {
      this.#deed = null;
    }
  }

  async #do(input: Drawn): Promise<Output> {
    if ("file" in input) return this.#doFile(input);
    const { vfs } = this.#mount;
    const all = this.#parts.places.names;
    const directoryOf = (number: number): InodeNumber => all[number % all.length] as InodeNumber;
    const names = directoryOf(input.name);
    const name = nameOf(input.name);
    try {
      if (input.kind === "lookup" || input.kind === "create") {
        const entry =
          input.kind === "lookup"
            ? await vfs.lookup(names, name, superuser)
            : await vfs.makeNode(names, name, plainFile, { ...superuser, uid: input.value });
        vfs.forget(entry.attributes.ino, 1);
        return input.kind === "lookup" ? entry.attributes.uid : done;
      }
      if (input.kind === "unlink") await vfs.unlink(names, name, superuser);
      else await vfs.rename(names, name, directoryOf(input.to), nameOf(input.to), 0, superuser);
      return done;
    } catch (reason) {
      const { code } = CfsError.from(reason);
      if (code === "NOT_FOUND") return input.kind === "lookup" ? 0 : missing;
      if (code === "EXISTS") return exists;
      throw reason;
    }
  }

  async #doFile(input: Extract<Input, { readonly file: number }>): Promise<Output> {
    const { vfs } = this.#mount;
    const { plan, places } = this.#parts;
    const { recordBytes } = plan;
    const ino = places.files[input.file] as InodeNumber;
    if (input.kind === "size") return (await vfs.getAttributes(ino)).attributes.sizeBytes / recordBytes;
    if (input.kind === "cut") {
      await vfs.setAttributes(ino, { sizeBytes: input.count * recordBytes }, superuser);
      return done;
    }
    const handle = await this.#open(input.file, ino);
    if (input.kind === "read") return recordsIn(await vfs.read(handle, 0, readBytesMax), recordBytes);
    const offsetBytes = input.kind === "put" ? input.at * recordBytes : 0;
    await vfs.write(handle, offsetBytes, recordOf(input.value, recordBytes), { ...plain, appends: input.kind === "append" });
    return done;
  }

  async #open(file: number, ino: InodeNumber): Promise<number> {
    const known = this.#handles.get(file);
    if (known !== undefined) return known;
    const { handle } = await this.#mount.vfs.open(ino, readWrite, superuser);
    this.#handles.set(file, handle);
    return handle;
  }

  /** Waits until everything is durable; fails when something was lost, and only then. */
  async sync(): Promise<void> {
    const { sim, history } = this.#parts;
    const { session, vfs, node, lastSeq, lostCount, tellsLoss, conflictCount } = this.#mount;
    const { clientId } = session;
    try {
      await vfs.syncAll();
    } catch (reason) {
      sim.note(node.process.id, "sync fails", CfsError.from(reason).message);
      const isLostNow = this.#mount.lostCount !== lostCount;
      if (tellsLoss === "no" && !isLostNow && this.#mount.conflictCount === conflictCount)
        throw new SafetyViolation("no errors", `sync failed on mount ${node.process.id}: ${CfsError.from(reason).message}`);
      this.#mount.tellsLoss = isLostNow ? "may" : "no";
      return;
    }
    if (tellsLoss === "must" || this.#mount.conflictCount !== conflictCount)
      throw new SafetyViolation("losses are reported", `mount ${node.process.id} lost changes, and sync says nothing of it`);
    if (this.#mount.lostCount !== lostCount) return;
    this.#mount.tellsLoss = "no";
    history.promised(clientId, Math.max(lastSeq, this.#mount.redoneSeq));
  }
}

function wordsOf(input: Input): string {
  return Object.values(input).join(" ");
}

/** Records as their numbers. */
function shownOutput(output: Output): string {
  if (typeof output === "number" || output === done || output === exists || output === missing) return `${output}`;
  return `[${Array.from(output, (record) => record.charCodeAt(0)).join(" ")}]`;
}

function nameOf(name: number): Name {
  return `name${name}` as Name;
}

function recordOf(value: number, recordBytes: number): Uint8Array {
  return new Uint8Array(new Uint32Array(recordBytes / 4).fill(value).buffer);
}

/** A character for each record; one that is not whole is no state of any file. */
function recordsIn(result: ReadResult, recordBytes: number): string {
  const bytes = Buffer.concat(result.parts);
  result.release();
  let records = "";
  for (let begin = 0; begin < bytes.length; begin += recordBytes) {
    const value = bytes.readUInt32LE(begin);
    const isWhole = bytes.subarray(begin, begin + recordBytes).equals(recordOf(value, recordBytes));
    records += isWhole ? String.fromCharCode(value) : "torn";
  }
  return records;
}
