/** The trash in several shards against a model, and a purge at each step of a restore. */
/* oxlint-disable vitest/no-standalone-expect, vitest/expect-expect -- what is expected stands in the methods that every test calls */
import { errnoByCode, rootInode, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { checkState } from "../check/check.ts";
import type { ClientCommand, Command } from "../commands.ts";
import * as keys from "../format/keys.ts";
import { rulesVersionMax } from "../rules-version.ts";
import type { FileKind } from "../state/records.ts";
import { DrawnCommands } from "../testing/drawn-commands.ts";
import type { Draw } from "../testing/drawn-commands.ts";
import { runs } from "../testing/runs.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import type { Work } from "../testing/sharded-world.ts";
import { clientId, root } from "../testing/world.ts";
import { homeShardOf } from "../transaction/transact.ts";
import type { TrashId } from "./trash-records.ts";

const begin = { sec: 1000, nsec: 0 };

class Bed {
  readonly world: ShardedWorld;
  #now = begin.sec;

  constructor(shardCount: number, isTiny = false) {
    this.world = new ShardedWorld(shardCount, [clientId], begin, { isTiny });
    this.everywhere({ type: "raiseRules", version: rulesVersionMax });
  }

  time() {
    return { sec: ++this.#now, nsec: 0 };
  }

  /** Each directory goes to the next shard. */
  newInode(kind: FileKind, parent: InodeNumber): InodeNumber {
    const slot = shardKeyOf(parent) + (kind === "directory" ? 1 : 0);
    return this.world.newInode(clientId, slot % this.world.shards.length, slot);
  }

  server(shard: number, command: Command): void {
    expect(this.world.answer({ kind: "propose", shard, entry: { clientId: null, seq: 0, seqCount: 0, command } })).toMatchObject({
      errno: 0,
    });
  }

  everywhere(command: Command): void {
    for (const shard of this.world.shards.keys()) this.server(shard, command);
  }

  setTrash(directory: InodeNumber): void {
    const settings = { number: 1, roots: [{ root: directory, path: "/", keepMs: 5 }] };
    this.everywhere({ type: "changeTrash", change: { kind: "settings", settings } });
  }

  begin(command: ClientCommand): Work {
    const shard = homeShardOf(command, this.world.shards.length);
    return this.world.begin({ shard, clientId, seq: this.world.nextSeq(clientId, shard), seqCount: 1, command });
  }

  run(command: ClientCommand): number {
    return (this.begin(command).finish() as { errno: number }).errno;
  }

  make(kind: FileKind, parent: InodeNumber, name: string): InodeNumber {
    const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: null, ino: this.newInode(kind, parent) };
    expect(this.run({ type: "makeNode", parent, name: name as Name, ...node, caller: root, time: this.time() })).toBe(0);
    return node.ino;
  }

  remove(parent: InodeNumber, name: string): TrashId {
    const { ino, kind } = this.world.shardOf(parent).state.dirent(parent, name as Name) ?? expect.unreachable();
    const time = this.time();
    expect(this.run({ type: "unlink", parent, name: name as Name, directory: kind === "directory", caller: root, time })).toBe(0);
    expect(this.run({ type: "reap", ino })).toBe(0);
    return { parent, ino, name: name as Name, timeUs: time.sec * 1e6 };
  }

  restoring({ ino, ...restores }: TrashId, parent = restores.parent): ClientCommand {
    return { type: "link", restores, ino, parent, name: restores.name, caller: root, time: this.time() };
  }

  purge(id: TrashId): void {
    this.server(shardKeyOf(id.ino) % this.world.shards.length, { type: "changeTrash", change: { kind: "purge", ids: [id] } });
  }

  has(ino: InodeNumber): boolean {
    return this.world.shardOf(ino).state.inode(ino) !== null;
  }

  async entries(): Promise<string[]> {
    const lists = await Promise.all(this.world.shards.map(({ state }) => state.trash.list(0, null, 10_000)));
    return lists.flat().map(keys.trashEntryKey).sort();
  }

  async problems(): Promise<string[]> {
    await this.world.records();
    const found = await checkState(this.world.shards.map(({ kv }) => kv));
    return [...found.map(({ message }) => message), ...this.world.shards.flatMap(({ state }) => [...state.damage])];
  }
}

/** Random commands on names. Returns the entries that they should have left. */
function play(bed: Bed, drawn: DrawnCommands, moves: readonly Draw[]): TrashId[] {
  const entries: TrashId[] = [];
  for (const command of [drawn.openRoot(), ...moves.map((move) => () => drawn.draw(move))]) {
    const next = typeof command === "function" ? command() : command;
    if (next === null) continue;
    const at = (parent: InodeNumber, name: Name) => ({ parent, name, ino: drawn.model.nodes.get(parent)?.children.get(name)?.ino });
    const isReplacing =
      next.type === "rename" && (next.flags & 2) === 0 && at(next.parent, next.name).ino !== at(next.newParent, next.newName).ino;
    const lost = next.type === "unlink" ? at(next.parent, next.name) : isReplacing ? at(next.newParent, next.newName) : null;
    const errno = drawn.follow(next);
    // A mount hides what it has reaped, and sends nothing for it.
    if (errno === errnoByCode.STALE_HANDLE) continue;
    expect(bed.run(next), JSON.stringify(next)).toBe(errno);
    if (errno === 0 && lost?.ino !== undefined && "time" in next) entries.push({ ...lost, ino: lost.ino, timeUs: next.time.sec * 1e6 });
  }
  return entries;
}

const number = fc.nat(0xffff);
// More removals than an even draw has.
const what = fc.oneof(number, fc.constantFrom(5, 5, 6));
const draws = fc.array(fc.tuple(what, number, number, number, number, number), { minLength: 1, maxLength: 150, size: "max" });

test("each removed name has an entry, and restores and purges keep exactly what is needed", async () => {
  const property = fc.asyncProperty(draws, fc.integer({ min: 1, max: 4 }), fc.boolean(), async (moves, shardCount, isTiny) => {
    const bed = new Bed(shardCount, isTiny);
    bed.setTrash(rootInode);
    const drawn = new DrawnCommands({ time: () => bed.time(), newInode: (kind, parent) => bed.newInode(kind, parent) }, begin);
    const entries = play(bed, drawn, moves);
    const names = new Map<string, InodeNumber>();
    for (const { ino, children } of drawn.model.nodes.values())
      for (const [name, child] of children) names.set(`${ino}/${name}`, child.ino);
    const open = new Set(drawn.model.nodes.keys());
    const isNamed = (ino: InodeNumber): boolean => ino === rootInode || [...names.values()].includes(ino);
    const compare = async (): Promise<void> => {
      expect(await bed.entries()).toEqual(entries.map(keys.trashEntryKey).sort());
      const needed = drawn.used.filter((ino) => isNamed(ino) || open.has(ino) || entries.some((entry) => entry.ino === ino));
      expect(drawn.used.filter((ino) => bed.has(ino))).toEqual(needed);
      expect(await bed.problems()).toEqual([]);
    };
    await compare();
    bed.world.restart(0);
    for (const [index, id] of entries.toReversed().entries()) {
      const isPurged = (moves[index]?.[5] ?? 0) % 4 === 0;
      const isFree = isNamed(id.parent) && !names.has(`${id.parent}/${id.name}`);
      if (!isPurged) expect(bed.run(bed.restoring(id)) === 0).toBe(isFree);
      if (!isPurged && isFree) names.set(`${id.parent}/${id.name}`, id.ino);
      // Also behind the restore, as by a worker that has read its list before.
      if (isPurged || isFree) bed.purge(entries.splice(entries.indexOf(id), 1)[0] as TrashId);
    }
    await compare();
    for (const ino of open) expect(bed.run({ type: "reap", ino })).toBe(0);
    open.clear();
    for (const id of entries.splice(0)) bed.purge(id);
    await compare();
  });
  await fc.assert(property, { numRuns: runs(40) });
});

test.each(["file", "directory"] as const)("a purge at any step of a restore across shards leaves the %s whole or gone", async (kind) => {
  const ends = new Set<boolean>();
  for (let steps = 0, isLast = false; !isLast; steps++) {
    const bed = new Bed(3);
    bed.setTrash(rootInode);
    const target = bed.make("directory", bed.make("directory", rootInode, "a"), "b");
    bed.make(kind, rootInode, "x");
    const id = bed.remove(rootInode, "x");
    const work = bed.begin(bed.restoring(id, target));
    for (let step = 0; step < steps && !work.isDone; step++) work.step(0);
    isLast = work.isDone;
    bed.purge(id);
    const isRestored = (work.finish() as { errno: number }).errno === 0;
    ends.add(isRestored);
    expect([bed.has(id.ino), bed.world.shardOf(target).state.dirent(target, id.name) !== null]).toEqual([isRestored, isRestored]);
    expect([await bed.entries(), await bed.problems()]).toEqual([[], []]);
  }
  expect(ends.size).toBe(2);
});

test("one shard knows what lies outside, and a directory comes back only once", async () => {
  const bed = new Bed(1);
  const [data, scratch] = [bed.make("directory", rootInode, "data"), bed.make("directory", rootInode, "scratch")];
  bed.setTrash(data);
  bed.make("file", scratch, "x");
  expect(bed.has(bed.remove(scratch, "x").ino)).toBe(false);
  const id = bed.remove(rootInode, "data");
  expect([bed.run(bed.restoring(id)), bed.run(bed.restoring(id, scratch))]).toEqual([0, errnoByCode.NOT_PERMITTED]);
  expect(await bed.problems()).toEqual([]);
});

test("fsck finds each record of the trash that is missing", async () => {
  const damages = [
    [(id: TrashId) => keys.trashEntryKey(id), "belongs to no entry"],
    [(id: TrashId) => keys.expiryKey(0, id), "never expires"],
    [(id: TrashId) => keys.trashHoldKey(id.ino), "does not hold it"],
    [(id: TrashId) => keys.inodeKey(id.ino), "has no inode"],
    [() => keys.trashSumsKey, "a recount gives 1"],
  ] as const;
  for (const [keyOf, message] of damages) {
    const bed = new Bed(1);
    bed.setTrash(rootInode);
    bed.make("file", rootInode, "x");
    const id = bed.remove(rootInode, "x");
    expect(await bed.problems()).toEqual([]);
    bed.world.shardOf(id.ino).kv.write([{ key: keyOf(id), value: null }]);
    expect((await bed.problems()).join()).toContain(message);
  }
});
