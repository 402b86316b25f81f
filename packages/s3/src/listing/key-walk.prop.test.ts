/** The walk against a sorted list of all keys: any prefix, delimiter and page, on two gateways. */
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { MemoryServer } from "@cfs/testkit";
import { CachedVfs } from "@cfs/vfs";
import type { SortedListing } from "@cfs/vfs";
import fc from "fast-check";
import { expect, test } from "vitest";
import { nameOfPart } from "../store/key-paths.ts";
import { findEntry, superuser } from "../store/walk.ts";
import { writeStored } from "../store/xattrs.ts";
import { bytesOfText, textOfBytes, walkKeys } from "./key-walk.ts";
import { takePage } from "./list-query.ts";

/** Around "/", and two that UTF-16 sorts the other way round. */
const letters = ["-", ".a", ".z", "0", "a", "\uff5e", "\u{1f600}"];
const textOf = (units: readonly string[], minLength: number, maxLength: number): fc.Arbitrary<string> =>
  fc.string({ unit: fc.constantFrom(...units), minLength, maxLength });
const path = fc.array(fc.oneof(textOf(["a"], 0, 1), textOf(letters, 1, 2)), { minLength: 1, maxLength: 3 });
const node = fc.record({ path, kind: fc.constantFrom("file", "file", "marker", "directory") });
const bound = fc.oneof(fc.constant(""), textOf([...letters, "a/", "a/", "/", "\0"], 1, 3));
const delimiter = fc.oneof(fc.constantFrom("", "/", "/"), textOf([...letters, "/"], 1, 2));
const query = fc.record({ prefix: bound, delimiter, after: bound, countMax: fc.integer({ min: 1, max: 6 }) });
type Drawn<Arbitrary> = Arbitrary extends fc.Arbitrary<infer Value> ? Value : never;

const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

function modelOf(keys: ReadonlySet<string>, { prefix, delimiter: cut, after }: Drawn<typeof query>): string[] {
  const lines = new Map<string, string>();
  for (const key of keys) {
    if (!key.startsWith(prefix)) continue;
    const [first = "", ...more] = cut === "" ? [] : key.slice(prefix.length).split(cut);
    if (more.length === 0) lines.set(key, `object ${key}`);
    else lines.set(prefix + first + cut, `prefix ${prefix}${first}${cut}`);
  }
  return [...lines]
    .filter(([key]) => byBytes(key, after) > 0)
    .toSorted(([a], [b]) => byBytes(a, b))
    .map(([, line]) => line);
}

/** Returns its key; null for a plain directory, and where something else is in the way. */
async function make(vfs: CachedVfs, { path: names, kind }: Drawn<typeof node>): Promise<string | null> {
  let at: InodeNumber = rootInode;
  for (const [index, text] of names.entries()) {
    const name = nameOfPart(bytesOfText(text));
    const wanted = kind === "file" && index === names.length - 1 ? "file" : "directory";
    if (wanted === "file" && text === "") return null;
    const fresh = { kind: wanted, mode: 0o755, umask: 0, rdev: 0, target: null } as const;
    const found = (await findEntry(vfs, at, name, superuser)) ?? (await vfs.makeNode(at, name, fresh, superuser)).attributes;
    if (found.kind !== wanted) return null;
    at = found.ino;
  }
  if (kind === "marker") await writeStored(vfs, at, "object", {});
  return kind === "directory" ? null : names.join("/") + (kind === "marker" ? "/" : "");
}

function expectModel(change: (sorted: SortedListing) => SortedListing, numRuns: number): Promise<void> {
  const nodes = fc.array(node, { maxLength: 30, size: "max" });
  const property = fc.asyncProperty(nodes, fc.array(query, { minLength: 6, maxLength: 6 }), async (drawn, queries) => {
    const server = new MemoryServer();
    await using owner = new AsyncDisposableStack();
    const connect = (): CachedVfs => new CachedVfs({ remote: server.connect(), clock: systemClock(), logger: silentLogger });
    const [writer, other] = [owner.use(connect()), owner.use(connect())];
    for (const vfs of [writer, other]) Object.assign(vfs, { sorted: change(vfs.sorted) });
    const keys = new Set<string>();
    for (const one of drawn) keys.add((await make(writer, one)) ?? "");
    keys.delete("");
    for (const one of queries) {
      const [prefix, cut] = [bytesOfText(one.prefix), bytesOfText(one.delimiter)];
      const lines: string[] = [];
      for (let after = bytesOfText(one.after), count = 0, isTruncated = true; isTruncated && count < 100; count++) {
        const reader = { vfs: count % 2 === 0 ? writer : other, caller: superuser };
        const page = await takePage(
          walkKeys(reader, rootInode, { prefix, delimiter: cut, after, countHint: one.countMax + 1 }),
          one.countMax,
        );
        lines.push(...page.items.map(({ kind, key }) => `${kind} ${textOfBytes(key)}`));
        [after, isTruncated] = [page.items.at(-1)?.key ?? "", page.isTruncated];
      }
      expect(lines).toEqual(modelOf(keys, one));
    }
  });
  return fc.assert(property, { numRuns, endOnFailure: true });
}

test("pages that two gateways give in turn are the sorted keys", () => expectModel((sorted) => sorted, 80));

test("the same holds when the server gives one entry at a time", () =>
  expectModel((sorted) => ({ page: (ino, asked, caller) => sorted.page(ino, { ...asked, limit: 1 }, caller) }), 40));

test("the planted bug sortWithoutSlash is found", async () => {
  const sortWithoutSlash = (sorted: SortedListing): SortedListing => ({
    async page(ino, asked, caller) {
      const { entries, next } = await sorted.page(ino, asked, caller);
      return { entries: entries.toSorted((a, b) => (a.name < b.name ? -1 : 1)), next };
    },
  });
  await expect(expectModel(sortWithoutSlash, 200)).rejects.toThrow(/Property failed/);
});
