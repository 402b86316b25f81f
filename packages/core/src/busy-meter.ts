/**
 * For how long the threads of a process, the cores, the links and some drives have been busy. Two
 * readings around a piece of work show which part has limited it.
 *
 * Invariant: it has no timer, and reads only /proc and /sys. What the kernel hides is left out.
 */
import { readdir, readFile, stat } from "node:fs/promises";

export interface BusyPart {
  readonly kind: "thread" | "cores" | "link" | "drive";
  /** The same in each reading. Threads can share a name. */
  readonly key: string;
  readonly name: string;
  /** It grows as fast as the time while the part is at its limit. */
  readonly busyMs: number;
}

const tickMs = 10;

const textOf = (path: string): Promise<string> => readFile(path, "latin1").catch(() => "");
const namesIn = (path: string): Promise<string[]> => readdir(path).catch(() => []);
const numbersIn = async (path: string): Promise<number[]> => ((await textOf(path)).match(/-?\d+/g) ?? []).map(Number);

/** As /sys/dev/block names it; gnu_dev_major(3) has the bits. */
async function deviceOf(folder: string): Promise<string> {
  const { dev } = await stat(folder, { bigint: true });
  return `${((dev >> 8n) & 0xfffn) | ((dev >> 32n) & ~0xfffn)}:${(dev & 0xffn) | ((dev >> 12n) & 0xffffff00n)}`;
}

export class BusyMeter {
  readonly #root: string;
  /** By folder; null until it has answered. It is asked once, because a drive can hang. */
  readonly #devices = new Map<string, string | null>();

  /** `root` has `proc` and `sys`. */
  constructor(root = "") {
    this.#root = root;
  }

  /** Resolves when `read` knows the drives of these folders, which may be never. */
  async follow(folders: readonly string[]): Promise<void> {
    const devices = this.#devices;
    for (const folder of devices.keys()) if (!folders.includes(folder)) devices.delete(folder);
    const learn = async (folder: string): Promise<void> => {
      devices.set(folder, null);
      devices.set(folder, await deviceOf(folder).catch(() => null));
    };
    await Promise.all(folders.filter((folder) => !devices.has(folder)).map(learn));
  }

  async read(pid: number): Promise<BusyPart[]> {
    return (await Promise.all([this.threadsOf(pid), this.#cores(), this.#links(), this.#drives()])).flat();
  }

  async threadsOf(pid: number): Promise<BusyPart[]> {
    const tasks = `${this.#root}/proc/${pid}/task`;
    const read = async (key: string): Promise<BusyPart[]> => {
      const [[ranNs], name] = await Promise.all([numbersIn(`${tasks}/${key}/schedstat`), textOf(`${tasks}/${key}/comm`)]);
      if (ranNs === undefined) return [];
      return [{ kind: "thread", key, name: key === String(pid) ? "event loop" : `thread ${name.trim()}`, busyMs: ranNs / 1e6 }];
    };
    return (await Promise.all((await namesIn(tasks)).map(read))).flat();
  }

  async #cores(): Promise<BusyPart[]> {
    const text = await textOf(`${this.#root}/proc/stat`);
    const count = text.match(/^cpu\d/gm)?.length;
    if (count === undefined) return [];
    // user, nice, system, idle, iowait, irq, softirq, steal
    const ticks = (text.match(/ \d+/g) ?? []).slice(0, 8).map(Number).toSpliced(3, 2);
    const busyMs = (ticks.reduce((sum, one) => sum + one, 0) * tickMs) / count;
    return [{ kind: "cores", key: "cores", name: count === 1 ? "core" : `${count} cores`, busyMs }];
  }

  async #links(): Promise<BusyPart[]> {
    const links = `${this.#root}/sys/class/net`;
    const read = async (link: string): Promise<BusyPart[]> => {
      const files = ["speed", "statistics/tx_bytes", "statistics/rx_bytes"];
      const [mbps = 0, sent = 0, received = 0] = await Promise.all(
        files.map(async (file) => (await numbersIn(`${links}/${link}/${file}`))[0]),
      );
      // Loopback and most virtual links state no speed.
      if (mbps <= 0) return [];
      return Object.entries({ outgoing: sent, incoming: received }).map(([way, bytes]) => {
        const name = `${way} link ${link} (${mbps} Mbit/s)`;
        return { kind: "link", key: name, name, busyMs: (bytes * 8) / (mbps * 1000) };
      });
    };
    const parts: BusyPart[] = [];
    // A host of containers has hundreds, which state a speed that is no limit.
    for (const link of await namesIn(links)) if (!link.startsWith("veth")) parts.push(...(await read(link)));
    return parts;
  }

  async #drives(): Promise<BusyPart[]> {
    const read = async ([device, folder]: readonly [string, string]): Promise<BusyPart[]> => {
      // io_ticks: the time with a request in flight (the kernel's Documentation/block/stat.rst).
      const busyMs = (await numbersIn(`${this.#root}/sys/dev/block/${device}/stat`))[9];
      return busyMs === undefined ? [] : [{ kind: "drive", key: device, name: `drive ${folder}`, busyMs }];
    };
    const folders = new Map([...this.#devices].flatMap(([folder, device]) => (device === null ? [] : [[device, folder] as const])));
    return (await Promise.all([...folders].map(read))).flat();
  }
}
