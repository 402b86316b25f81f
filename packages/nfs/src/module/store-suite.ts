/** What the gateway relies on in a user's store. Each check has a folder or a tree of its own. */
import { deepStrictEqual, ok, rejects } from "node:assert";
import { createHash } from "node:crypto";
import type { ContentStore, MetadataStore, Store, StoredRecord } from "./store-api.ts";

type Open = () => Store | Promise<Store>;

/** The same in each run, so that a failure can be repeated. */
function noise(sizeBytes: number, seed = 0): Buffer {
  return createHash("shake128", { outputLength: sizeBytes }).update(`${sizeBytes} ${seed}`).digest();
}

async function withStore<Result>(open: Open, work: (store: Store) => Promise<Result>): Promise<Result> {
  const store = await open();
  try {
    return await work(store);
  } finally {
    await store.close?.();
  }
}

const withContent = (open: Open, work: (content: ContentStore) => Promise<void>): Promise<void> =>
  withStore(open, (store) => work(store.content as ContentStore));
const withTree = (open: Open, tree: string, work: (records: MetadataStore) => unknown): Promise<unknown> =>
  withStore(open, async (store) => work((await store.openMetadata?.(tree)) as MetadataStore));

function same(got: Uint8Array | null, wanted: Uint8Array): void {
  ok(
    got instanceof Uint8Array && Buffer.compare(got, wanted) === 0,
    `got ${got?.length ?? "no"} bytes, and not the ${wanted.length} expected`,
  );
}

async function sorted<Item>(items: Iterable<Item> | AsyncIterable<Item>, textOf: (item: Item) => string): Promise<string[]> {
  const texts: string[] = [];
  for await (const item of items) texts.push(textOf(item));
  return texts.toSorted();
}

function mustHold(open: Open, tree: string, wanted: readonly StoredRecord[]): Promise<unknown> {
  const textOf = ({ key, value }: StoredRecord): string => `${Buffer.from(key).toString("hex")}=${Buffer.from(value).toString("hex")}`;
  return withTree(open, tree, async (records) => {
    const got = await sorted(records.load(), textOf);
    ok(got.join() === (await sorted(wanted, textOf)).join(), `got ${got.length} records, and not the ${wanted.length} expected`);
  });
}

type Checks = Readonly<Record<string, (open: Open, name: string) => Promise<unknown>>>;

const contentChecks: Checks = {
  async "an object outlives a restart, and can be replaced and deleted"(open, folder) {
    const key = `${folder}/object`;
    // A view, whose buffer has further bytes.
    for (const bytes of [17 << 20, 7].map((size) => noise(size + 1).subarray(1))) {
      await withContent(open, async (content) => content.put(key, bytes));
      await withContent(open, async (content) => same(await content.get(key, 0, bytes.length + 1), bytes));
    }
    for (let count = 0; count < 2; count++) await withContent(open, async (content) => content.delete(key));
    await withContent(open, async (content) => ok((await content.get(key, 0, 1)) === null, "a missing object is not null"));
  },
  "a range ends where the object ends": (open, folder) =>
    withContent(open, async (content) => {
      const [key, bytes] = [`${folder}/object`, Uint8Array.of(0, 255, 2, 3, 4)];
      await content.put(key, bytes);
      for (const offset of [0, 2, 4, 5, 9]) same(await content.get(key, offset, 2), bytes.subarray(offset, offset + 2));
      await content.delete(key);
    }),
  "calls run at the same time, and a listing has the keys of its folder": (open, folder) =>
    withContent(open, async (content) => {
      const own = Array.from({ length: 20 }, (_, index) => `${folder}/${index}`);
      const keys = [...own, `${folder}0/other`];
      await Promise.all(keys.map(async (key) => content.put(key, Buffer.from(key))));
      const results = await Promise.all(keys.map(async (key) => content.get(key, 0, 100)));
      for (const [index, key] of keys.entries()) same(results[index] ?? null, Buffer.from(key));
      deepStrictEqual(await sorted(content.list(`${folder}/`), String), own.toSorted());
      await Promise.all(keys.map(async (key) => content.delete(key)));
      deepStrictEqual(await sorted(content.list(`${folder}/`), String), []);
    }),
};

const metadataChecks: Checks = {
  async "records of any bytes outlive a restart, and can be replaced and deleted"(open, tree) {
    const keys = [...Array.from({ length: 1280 }, (_, index) => Buffer.alloc(1 + (index >> 8), index & 255)), noise(600)];
    for (const shift of [0, 1]) {
      const wanted = keys.map((key, index) => ({ key, value: noise(index === shift ? 1 << 20 : (index + shift) % 5, index) }));
      await withTree(open, tree, (records) => records.commit(wanted));
      await mustHold(open, tree, wanted);
    }
    for (let count = 0; count < 2; count++)
      await withTree(open, tree, (records) => records.commit(keys.map((key) => ({ key, value: null }))));
    await mustHold(open, tree, []);
  },
  async "each tree has its own records"(open, name) {
    const [key, trees] = [Uint8Array.of(1), [`/${name}`, `/${name}/é 'a'`]];
    await withStore(open, async (store) => {
      for (const tree of trees) await (await store.openMetadata?.(tree))?.commit([{ key, value: Buffer.from(tree) }]);
    });
    for (const tree of trees) {
      await mustHold(open, tree, [{ key, value: Buffer.from(tree) }]);
      await withTree(open, tree, (records) => records.commit([{ key, value: null }]));
    }
  },
  "a second gateway does not get an open tree": (open, tree) =>
    withTree(open, tree, () =>
      rejects(
        withTree(open, tree, () => undefined),
        "the tree was opened twice",
      ),
    ),
};

export async function runStoreSuite(open: Open): Promise<string[]> {
  const checks = await withStore(open, async (store) => {
    const freeBytes = store.freeBytes === undefined ? 0 : await store.freeBytes();
    ok(typeof freeBytes === "number" && freeBytes >= 0, "freeBytes gives no number of bytes");
    return Object.entries({ ...(store.content && contentChecks), ...(store.openMetadata && metadataChecks) });
  });
  ok(checks.length > 0, "the store has neither content nor openMetadata");
  const failures: Error[] = [];
  for (const [index, [name, check]] of checks.entries()) {
    try {
      await check(open, `check-${index}`);
    } catch (cause) {
      failures.push(new Error(`${name}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause }));
    }
  }
  if (failures.length > 0) throw new AggregateError(failures, failures.map(({ message }) => message).join("\n"));
  return checks.map(([name]) => name);
}
