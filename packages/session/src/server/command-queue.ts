/**
 * The order of one client session: commands are proposed, and requests answered, in the order in
 * which they came.
 *
 * Commands are proposed one after the other without waiting for their outcomes; a request waits
 * until everything before it has been applied. Only a read passes what changes other bytes.
 * Commands go to the shard of the inode that they name first. One that needs other shards too waits
 * for all before it, and those behind it wait for it, unless they join it in a chain
 * (look-ahead.ts), or under older rules in a series.
 * Invariant: payload memory is given back exactly once.
 */
import { assert, CfsError, Fifo } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { homeShardOf, isHeavy, mayJoinSeries, seriesCountMaxOf } from "@cfs/namespace";
import type { ClientCommand, GroupMember } from "@cfs/namespace";
import { packedBytesOf } from "../format/allotment-format.ts";
import { UnappliedWrites } from "../writes/unapplied-writes.ts";
import type { ByteRange } from "../writes/unapplied-writes.ts";
import { groupThresholds } from "../writes/write-group.ts";
import { loadForCommand } from "./cold-records.ts";
import { LookAhead } from "./look-ahead.ts";
import type { PushedSegment } from "./ports.ts";
import { Proposals } from "./proposals.ts";
import type { CommandQueueEvents, CommandQueueParts } from "./proposals.ts";
import { commandOf, commandsOf } from "./queue-item.ts";
import type { Item } from "./queue-item.ts";
import { confirmRemoval, confirmRemovalEarly } from "./removed-directories.ts";
import { logOf, whenFilesExist } from "./shard-logs.ts";
import { runSteps } from "./stepped-command.ts";
import { WriteGroups } from "./write-groups.ts";
import type { PayloadWrite, PlacedWrites, PayloadGroup } from "./write-groups.ts";
import { WriteSpace } from "./write-space.ts";

const itemBytes = 1024;

export class CommandQueue {
  readonly #parts: CommandQueueParts;
  readonly #clientId: ClientId;
  readonly #events: CommandQueueEvents;
  readonly #space: WriteSpace;
  readonly #groups: WriteGroups;
  readonly #unapplied = new UnappliedWrites();
  readonly #items: Fifo<Item> = new Fifo();
  readonly #proposals: Proposals;
  readonly #ahead: LookAhead;
  /** Commands whose records are being loaded. They load side by side while they wait here. */
  readonly #loading: Map<ClientCommand, Promise<unknown>> = new Map();
  #working: Promise<void> | null = null;
  #isClosed = false;
  #payloadBytes = 0;

  constructor(parts: CommandQueueParts, clientId: ClientId, events: CommandQueueEvents, marksWrites: () => boolean) {
    this.#parts = parts;
    this.#clientId = clientId;
    this.#events = events;
    const space = (this.#space = new WriteSpace(parts, marksWrites));
    this.#groups = new WriteGroups({ writer: parts.writer, space, spanOf: events.spanOf });
    this.#proposals = new Proposals(parts, clientId, space, {
      ...events,
      onDurable: (seq) => {
        this.#unapplied.applied(seq);
        events.onDurable(seq);
        events.onRoom();
      },
      onLost: (reason) => (this.#isClosed ? undefined : events.onFailed(CfsError.from(reason))),
      giveBack: (payload) => this.#giveBack(payload),
    });
    const mayNeedOthers = (command: ClientCommand): boolean => this.#proposals.mayNeedOthers(command);
    this.#ahead = new LookAhead({ shards: parts.shards, mayNeedOthers, loading: (command) => this.#loading.get(command) }, clientId);
  }

  /** The memory of what waits here, roughly. */
  get queuedBytes(): number {
    return this.#payloadBytes + this.#items.length * itemBytes;
  }

  /** Takes over `payload`. `refusal`: why the command only uses its number, if it does. */
  command(seq: number, command: ClientCommand, payload: Uint8Array | null, refusal: Promise<CfsError | null> | null = null): void {
    if (payload) this.#payloadBytes += payload.length;
    if (command.type === "makeNode" && refusal === null) this.#parts.writer.expectFile?.(command.ino, command.parent);
    this.#unapplied.add(seq, command);
    this.#load(command);
    if (refusal !== null) this.#add({ kind: "judged", seq, command, payload, why: refusal });
    else if (payload === null || command.type !== "write" || payload.length < groupThresholds.writeBytesMin)
      this.#add({ kind: "command", seq, command, payload });
    else this.#gather({ seq, command, payload });
    if (payload !== null) this.#endAtFailure(seq, command);
    this.#work();
  }

  /** A group that the mount has stored. `take` gives its segment when its turn has come. */
  packed(members: readonly GroupMember[], isRefused: Promise<boolean> | null, take: () => PushedSegment): void {
    if (members.some((member) => this.#proposals.isApplied(member)))
      throw new CfsError("AGAIN", "a write that is sent again needs its payload");
    for (const { seq, command } of members) {
      if (command.type === "makeNode") this.#parts.writer.expectFile?.(command.ino, command.parent);
      this.#unapplied.add(seq, command);
      this.#load(command);
    }
    this.#add({ kind: "packed", members, isRefused, take });
    this.#work();
  }

  /**
   * The writes of a group get the outcome of their last number. So nothing may join a write that
   * has failed and is sent again, or it would be acknowledged. An empty request keeps later writes
   * apart.
   */
  #endAtFailure(seq: number, command: ClientCommand): void {
    const session = this.#proposals.homeOf(command).state.session(this.#clientId);
    if (session === null || seq > session.seq || !session.failures.some((failure) => failure.seq === seq)) return;
    this.#add({ kind: "request", answer: () => undefined, passesAtimes: true });
  }

  #load(command: ClientCommand): void {
    const { shards } = this.#parts;
    const look = (): Promise<void> | null => confirmRemovalEarly(shards, command);
    const loading = loadForCommand(shards, command)?.then(look) ?? look();
    if (loading === null) return;
    const end = (): boolean => this.#loading.delete(command);
    this.#loading.set(command, loading.then(end, end));
  }

  #whenLoaded(item: Exclude<Item, { readonly kind: "wait" }>): Promise<unknown> | null {
    if (this.#loading.size === 0 || item.kind === "request") return null;
    const waits = commandsOf(item).flatMap(({ command }) => this.#loading.get(command) ?? []);
    return waits.length === 0 ? null : Promise.all(waits);
  }

  #add(item: Item): void {
    this.#sealLast();
    this.#items.push(item);
  }

  /**
   * Runs `work` when everything that came before has been applied, and never if some is lost. With
   * `passesAtimes` it does not wait for new access times: otherwise a walk over a tree would wait
   * for the log at every step.
   */
  request(work: () => void, passesAtimes = false): void {
    const answer = (): void => (this.#proposals.isAnyLost ? undefined : work());
    if (this.#items.length === 0 && !this.#working) return this.#proposals.whenApplied(answer, passesAtimes);
    this.#add({ kind: "request", answer, passesAtimes });
    this.#work();
  }

  /** As `request`, but it passes earlier commands that leave these bytes as they are. */
  read(range: ByteRange, work: () => void): void {
    const isBehind = this.#working !== null || this.#proposals.isAnyOpen;
    if (isBehind && !this.#proposals.isAnyLost && this.#mayPass(range)) work();
    else this.request(work, true);
  }

  #mayPass(range: ByteRange): boolean {
    return !this.#unapplied.changes(range.ino) || (!this.#unapplied.mayChange(range) && this.#isInside(range));
  }

  /** A write behind the end of a file also adds the hole before it. */
  #isInside({ ino, offsetBytes, lengthBytes }: ByteRange): boolean {
    try {
      return offsetBytes + lengthBytes <= (logOf(this.#parts.shards, ino).state.inode(ino)?.sizeBytes ?? 0);
    } catch {
      // The answer reports the error.
      return false;
    }
  }

  /** As `request`, but later commands wait too: `work` sees the effect of none of them. */
  between(work: () => void): void {
    this.#add({ kind: "request", answer: () => (this.#proposals.isAnyLost ? undefined : work()), passesAtimes: false, holdsBack: true });
    this.#work();
  }

  /** What comes later waits for `work`, which begins when all that came before is applied. */
  waitFor(work: () => Promise<void>, isNeedless?: Promise<boolean>): void {
    this.#add({ kind: "wait", work, isNeedless });
    this.#work();
  }

  #gather(write: PayloadWrite): void {
    const last = this.#items.last;
    const shard = homeShardOf(write.command, this.#parts.shards.list.length);
    if (last?.kind === "group" && last.group.takes(shard, write.payload.length)) return this.#groups.add(last.group, write);
    this.#sealLast();
    this.#items.push({ kind: "group", group: this.#groups.begin(shard, write) });
  }

  #sealLast(): void {
    const last = this.#items.last;
    if (last?.kind === "group") this.#groups.seal(last.group);
  }

  #work(): void {
    if (this.#working || this.#isClosed) return;
    this.#working = this.#run()
      .catch((reason: unknown) => this.#events.onFailed(CfsError.from(reason)))
      .finally(() => {
        this.#working = null;
        if (this.#items.length > 0) this.#work();
        this.#events.onRoom();
      });
  }

  async #run(): Promise<void> {
    // One turn of the loop first, so that what came together is gathered before it is worked on.
    await Promise.resolve();
    for (let item = this.#items.first; item && !this.#isClosed; item = this.#items.first) {
      if (this.#ahead.isActive && !this.#ahead.covers(item)) await this.#endChains();
      if (item.kind === "wait") {
        if (item.isNeedless === undefined || !(await item.isNeedless)) await this.#proposals.allApplied().then(item.work);
        this.#items.shift();
        continue;
      }
      const loaded = this.#whenLoaded(item);
      if (loaded !== null) await loaded;
      if (this.#isClosed) return;
      const admitted = this.#whenAdmitted(item);
      if (admitted !== null) await admitted;
      if (this.#isClosed) return;
      const room =
        item.kind === "request"
          ? null
          : this.#proposals.homeOf(commandOf(item)).whenRoom(item.kind === "command" ? (item.payload?.length ?? 0) : 0);
      if (room !== null) await room;
      // The client may have come back elsewhere, and sends the command again.
      if (this.#isClosed) return;
      const opened =
        item.kind === "request"
          ? null
          : (this.#proposals.openSessions(commandOf(item)) ?? whenFilesExist(this.#parts.shards, commandsOf(item)));
      if (opened !== null) {
        await opened;
      } else if (item.kind === "judged") {
        const why = await item.why;
        // A dark shard has kept the rules from judging. The command must come again.
        if (why?.code === "UNREACHABLE") throw why;
        if (this.#isClosed) return;
        this.#items.shift();
        if (why === null) this.#items.unshift([{ ...item, kind: "command" }]);
        else this.#proposals.reject(item.seq, item.command, item.payload, why);
      } else if (item.kind === "packed") {
        const looked = this.#whenLookedAt(item);
        if (looked !== null) await looked;
        if (this.#isClosed) return;
        const pushed = item.take();
        this.#items.shift();
        this.#proposals.proposePacked(item.members, pushed);
      } else if (item.kind === "group") {
        this.#items.shift();
        await this.#proposeGroup(item.group);
      } else if (
        item.kind === "command" &&
        isHeavy(this.#proposals.homeOf(item.command).state, item.command) &&
        !this.#proposals.isApplied(item)
      ) {
        // The steps follow from the state as the command will find it.
        await this.#proposals.allApplied();
        const rest = await runSteps(this.#proposals.homeOf(item.command), item.command, () => this.#isClosed);
        if (this.#isClosed) return;
        this.#items.shift();
        this.#proposals.propose(item.seq, rest, item.payload);
      } else if (item.kind === "command" && !this.#ahead.isActive && this.#proposals.mayNeedOthers(item.command)) {
        await this.#cross(item);
      } else {
        this.#items.shift();
        if (item.kind === "request") this.#proposals.whenApplied(item.answer, item.passesAtimes);
        else this.#proposals.propose(item.seq, item.command, item.payload);
        if ("holdsBack" in item) await this.#proposals.allApplied();
      }
    }
  }

  /**
   * Writes slow down, and then wait, while garbage is being freed. Groups take their own space. The
   * removal of a directory waits for a look at its names.
   */
  #whenAdmitted(item: Item): Promise<void> | null {
    const { space } = this.#parts;
    // The plan of a chain has had that look, because its commands must not wait for each other.
    if (item.kind === "command" && item.payload === null)
      return this.#ahead.isActive ? null : confirmRemoval(this.#parts.shards, item.command, () => this.#proposals.allApplied());
    if (item.kind === "group") return space.pace?.(item.group.bytes, !item.group.skipsLog) ?? null;
    if (item.kind === "packed") return space.pace?.(packedBytesOf(item.members), false) ?? null;
    if (item.kind !== "command" || item.payload === null || item.command.type !== "write") return null;
    const writes = [item.command];
    return space.pace?.(item.payload.length, true)?.then(() => this.#space.whenTaken(writes) ?? undefined) ?? this.#space.whenTaken(writes);
  }

  /** After a refusal the mount connects again, and each member gets its own answer. */
  #whenLookedAt({ members, isRefused }: Item & { readonly kind: "packed" }): Promise<unknown> | null {
    const allApplied = (): Promise<void> => this.#proposals.allApplied();
    const looks = members.flatMap(({ command }) => confirmRemoval(this.#parts.shards, command, allApplied) ?? []);
    if (isRefused === null && looks.length === 0) return null;
    return Promise.all([isRefused, ...looks]).then(([isSo]) => {
      if (isSo === true) throw new CfsError("AGAIN", "a command of a group is not permitted");
    });
  }

  /** Carries out the first item, or leaves it there when it can go as any other command. */
  async #cross(first: Item & { readonly kind: "command" }): Promise<void> {
    await this.#proposals.allApplied();
    // It may have been in doubt only because of the commands before it.
    if (this.#isClosed || !this.#proposals.mayNeedOthers(first.command)) return;
    if (this.#items.length > 1 && ((await this.#ahead.begin(this.#items)) || this.#isClosed)) return;
    this.#proposeCrossing(first);
    await this.#proposals.allApplied();
  }

  #endChains(): Promise<void> {
    this.#ahead.end();
    return this.#proposals.allApplied();
  }

  /** Proposes the first item, with those behind it that can share its transaction. */
  #proposeCrossing(first: Item & { readonly kind: "command" }): void {
    const log = this.#proposals.homeOf(first.command);
    this.#items.shift();
    if (log.proposeCrossing === undefined || first.payload !== null || this.#proposals.isApplied(first))
      return this.#proposals.propose(first.seq, first.command, first.payload);
    const series = [first];
    const countMax = seriesCountMaxOf(first.command);
    for (let next = this.#items.first; next?.kind === "command" && series.length < countMax; next = this.#items.first) {
      if (!mayJoinSeries(first.command, next.command) || this.#proposals.homeOf(next.command) !== log) break;
      series.push(next);
      this.#items.shift();
    }
    this.#proposals.proposeSeries(log, series);
  }

  async #proposeGroup(group: PayloadGroup): Promise<void> {
    let count = 0;
    for await (const placed of this.#groups.place(group)) {
      // Closed: the client is gone or came back elsewhere and sends these again; proposing them now
      // could do so twice.
      if (this.#isClosed) break;
      count += placed.writes.length;
      this.#proposePlaced(placed);
    }
    this.#giveBackAll(group.writes.slice(count));
  }

  #proposePlaced({ writes, stored }: PlacedWrites): void {
    if (stored !== null && !(stored instanceof CfsError)) {
      this.#giveBackAll(writes);
      return this.#proposals.proposeSegment(writes, stored);
    }
    for (const { seq, command, payload } of writes) {
      if (stored === null) this.#proposals.propose(seq, command, payload);
      else this.#proposals.reject(seq, command, payload, stored);
    }
  }

  #giveBack(payload: Uint8Array): void {
    this.#payloadBytes -= payload.length;
    assert(this.#payloadBytes >= 0, "no payload is given back twice");
    this.#parts.pool.release(payload);
    this.#events.onRoom();
  }

  #giveBackAll(writes: readonly PayloadWrite[]): void {
    for (const { payload } of writes) this.#giveBack(payload);
  }

  /**
   * Stops; what was not proposed is dropped (the client sends it again), what was is waited for.
   */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#ahead.close();
    this.#groups.close();
    this.#space.close();
    await this.#working;
    for (const item of this.#items.takeAll()) {
      if (item.kind === "group") {
        await item.group.stored?.catch(() => undefined);
        this.#giveBackAll(item.group.writes);
      } else if ("payload" in item && item.payload) this.#giveBack(item.payload);
    }
    await this.#proposals.allApplied();
    this.#proposals.report();
  }
}
