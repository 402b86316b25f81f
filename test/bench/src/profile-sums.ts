/** Adds up the samples of `perf script -F comm,pid,tid,ip,sym,dso` by thread and kind of code. */

export interface Row {
  readonly role: string;
  /** "loop" is the main thread. Threads whose names differ only in a number share a row. */
  readonly thread: string;
  count: number;
  readonly kinds: Record<string, number>;
  readonly symbols: Map<string, number>;
}

/** The first one that matches "symbol (file)" counts. */
const patterns: Readonly<Record<string, RegExp>> = {
  kernel: /\(\[(kernel|vdso)[^(]*$/,
  javascript: /^Builtins_|perf-\d+\.map\)$/,
  collector: /v8::internal::.*(Mark|Scaveng|Sweep|Evacuat|RememberedSet|BodyDescriptor|SizeFromMap|FreeList|Heap::)|heap::base::/,
  compiler: /v8::internal::(compiler|maglev|baseline|interpreter|Parser|Scanner)/,
  crypto: /^(ring_core|aes|ossl_|gcm_|CRYPTO_|EVP_|SSL_|tls|sha\d)/,
  libc: /libc\.so[^/]*$/,
  rocksdb: /librocksdb[^/]*$/,
  rust: /\/cfs(\.node[^/]*|-supervisor)\)$/,
  node: /\/node\)$/,
};

export const kinds: readonly string[] = [...Object.keys(patterns), "other"];

export class ProfileSums {
  readonly #roleOf: (pid: number) => string | null;
  readonly #rows: Map<string, Row> = new Map();
  /** A profile has millions of samples, and thousands of places. */
  readonly #kindOf: Map<string, string> = new Map();

  /** `roleOf` gives null for a process that does not count. */
  constructor(roleOf: (pid: number) => string | null) {
    this.#roleOf = roleOf;
  }

  add(line: string): void {
    const [, name = "", pid = "0", tid, place = ""] = /^\s*(.*?)\s+(\d+)\/(\d+)\s+[0-9a-f]+ (.*)$/.exec(line) ?? [];
    // Process 0 is an idle core.
    const role = pid === "0" ? null : this.#roleOf(Number(pid));
    if (role === null) return;
    const thread = role === "other" ? "all" : pid === tid ? "loop" : name.replace(/[-:]?\d+$/, "");
    const row = this.#rows.getOrInsertComputed(`${role} ${thread}`, () => ({ role, thread, count: 0, kinds: {}, symbols: new Map() }));
    const kind = this.#kindOf.getOrInsertComputed(place, () => kinds.find((one) => patterns[one]?.test(place)) ?? "other");
    const symbol = place.replace(/ \([^(]*\)$/, "");
    row.count++;
    row.kinds[kind] = (row.kinds[kind] ?? 0) + 1;
    row.symbols.set(symbol, (row.symbols.get(symbol) ?? 0) + 1);
  }

  /** The busiest comes first. */
  get rows(): Row[] {
    return [...this.#rows.values()].toSorted((one, other) => other.count - one.count);
  }
}
