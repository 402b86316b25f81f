/**
 * Clients of two gateways put, get and delete a few keys, with and without conditions. Meanwhile
 * the server pauses and crashes, and gateways are killed. One order must explain all answers.
 */
import { hash } from "node:crypto";
import { ManualClock } from "@cfs/core/testing";
import { MemoryServer } from "@cfs/testkit";
import { checkLinearizable, History, type Model } from "@cfs/testkit/linearizability";
import { SimRandom } from "@cfs/testkit/sim";
import { expect, test, vi } from "vitest";
import { DirectGateway, type Reply, turn } from "../testing/direct-gateway.ts";

/** The value 0 means no object. A condition of 0 is If-None-Match, and any other is If-Match. */
type Input = { readonly key: string } & (
  | { readonly kind: "get" }
  | { readonly kind: "set"; readonly value: number; readonly condition: number | null }
);
/** A get returns the value, and a set whether it took place. */
type Output = number | boolean;

const model: Model<number, Input, Output> = {
  initial: 0,
  step(state, input, output) {
    if (input.kind === "get") return output === null || output === state ? state : null;
    const holds = input.condition === null || input.condition === state;
    return output !== null && output !== holds ? null : holds ? input.value : state;
  },
  keyOf: String,
  objectOf: ({ key }) => key,
};

const keys = ["top", "a/b/one", "a/b/two"];
const bodyOf = (value: number): string => `${value} `.repeat(value % 3 === 0 ? 3000 : 3);
const etagOf = (value: number): string => `"${hash("md5", bodyOf(value))}"`;

const bugs = {
  answerBeforeSync: ({ vfs }: DirectGateway) => void (vfs.whenDurable = () => undefined),
  swapWithoutCompare({ vfs: { swaps } }: DirectGateway) {
    const swap = swaps.swap.bind(swaps);
    swaps.swap = (change, caller) =>
      swap({ ...change, isExpected: (now, names) => now?.kind === "file" || change.isExpected(now, names) }, caller);
  },
};

function send(gateway: DirectGateway, input: Input): Promise<Reply> {
  if (input.kind === "get") return gateway.get(input.key, { onPiece: turn });
  const { key, value, condition } = input;
  const headers = condition === null ? {} : condition === 0 ? { "if-none-match": "*" } : { "if-match": etagOf(condition) };
  if (value === 0) return gateway.delete(key, { headers });
  const body = Buffer.from(bodyOf(value));
  return gateway.put(key, [body.subarray(0, 4), turn, body.subarray(4)], { headers });
}

class Run {
  readonly history = new History<Input, Output>();
  readonly problems: string[] = [];
  readonly server: MemoryServer;
  readonly gateways: DirectGateway[];
  readonly #clock = new ManualClock({ tickMs: 1 });
  readonly #random: SimRandom;
  readonly #plant: (gateway: DirectGateway) => void;
  readonly #kills = new Map<DirectGateway, PromiseWithResolvers<null>>();
  readonly #seen = new Map<string, number>();
  #lastValue = 0;

  constructor(seed: number, plant: (gateway: DirectGateway) => void) {
    this.#random = new SimRandom(seed);
    this.#plant = plant;
    this.server = new MemoryServer({ isDurableAtOnce: false, placement: { shardCount: 1 + 2 * (seed % 2), isScattered: true } });
    // A real server takes a lease back only when the commands under it are durable.
    const { sharing } = this.server;
    const release = sharing.release.bind(sharing);
    sharing.release = (...args) => (this.server.makeDurable(), release(...args));
    this.gateways = [this.#start(), this.#start()];
  }

  #start(): DirectGateway {
    const gateway = new DirectGateway(this.server, this.#clock);
    this.#plant(gateway);
    this.#kills.set(gateway, Promise.withResolvers());
    return gateway;
  }

  #input(): Input {
    const key = keys[this.#random.below(keys.length)] as string;
    const seen = this.#seen.get(key) ?? 0;
    const choice = this.#random.below(10);
    if (choice < 3) return { kind: "get", key };
    if (choice < 5) return { kind: "set", key, value: 0, condition: choice === 3 && seen > 0 ? seen : null };
    return { kind: "set", key, value: ++this.#lastValue, condition: choice === 5 ? null : choice === 6 ? 0 : seen };
  }

  async ask(client: number, input: Input = this.#input()): Promise<void> {
    const gateway = this.gateways[client % 2] as DirectGateway;
    const operation = this.history.call(client, input);
    const reply = await Promise.race([send(gateway, input), this.#kills.get(gateway)?.promise]);
    if (!reply || !this.gateways.includes(gateway)) return;
    const isOk = reply.code === null;
    if (!isOk && reply.code !== "NoSuchKey" && reply.code !== "PreconditionFailed") return void this.problems.push(reply.text);
    const value = input.kind === "set" ? input.value : isOk ? Number.parseInt(reply.text) : 0;
    if (input.kind === "get" && isOk && (reply.text !== bodyOf(value) || reply.headers["etag"] !== etagOf(value)))
      this.problems.push(`object ${value} is not whole`);
    if (isOk || input.kind === "get") this.#seen.set(input.key, value);
    this.history.answer(operation, input.kind === "get" ? value : isOk);
    // The moment after an answer is the worst one.
    if (isOk && input.kind === "set" && this.#random.chance(0.1)) await this.#kill(client % 2);
  }

  async #fault(): Promise<void> {
    const at = this.#random.below(2);
    const gateway = this.gateways[at] as DirectGateway;
    const choice = this.#random.below(400);
    if (choice < 40) gateway.remote.pause();
    else if (choice < 44) this.server.crash();
    else if (choice < 48) await this.#kill(at);
  }

  async #kill(at: number): Promise<void> {
    const gateway = this.gateways[at] as DirectGateway;
    this.#kills.get(gateway)?.resolve(null);
    this.gateways[at] = this.#start();
    // Its requests run on here, unlike those of a dead process.
    gateway.remote.submit = () => {};
    await gateway.remote.close();
  }

  async during<T>(work: Promise<T>, hasFaults: boolean): Promise<T> {
    let isDone = false;
    const done = work.finally(() => (isDone = true));
    for (let step = 0; !isDone; step++) {
      if (step > 100_000) throw new Error("the clients hang");
      if (hasFaults) await this.#fault();
      for (const { remote } of this.gateways) if (this.#random.below(6) === 0) remote.resume();
      if (this.#random.below(2) === 0) this.server.makeDurable();
      this.#clock.advance(2);
      await turn();
    }
    return done;
  }
}

async function problemsOf(seed: number, plant: (gateway: DirectGateway) => void = () => {}): Promise<string[]> {
  const run = new Run(seed, plant);
  const [first] = run.gateways as [DirectGateway];
  await run.during(
    first.prepare().then(() => first.vfs.syncAll()),
    false,
  );
  const client = async (number: number): Promise<void> => {
    for (let count = 0; count < 20; count++) await run.ask(number);
  };
  await run.during(Promise.all([0, 1, 2, 3, 4].map(client)), true);
  await run.during(Promise.all(keys.map((key, number) => run.ask(number, { kind: "get", key }))), false);
  const verdict = checkLinearizable(model, run.history.operations);
  return [...run.problems, ...run.server.divergences, ...(verdict.kind === "linearizable" ? [] : [JSON.stringify(verdict)])];
}

const seeds = Array.from({ length: process.env["CFS_LONG"] === "1" ? 1000 : 20 }, (_, index) => index + 1);

test("the history of two gateways is linearizable", { timeout: 600_000 }, async () => {
  for (const seed of seeds) expect(await problemsOf(seed), `seed ${seed}`).toEqual([]);
});

test("gateways that put different keys share their directory, and recall it no more", async () => {
  const run = new Run(2, () => {});
  const [first] = run.gateways as [DirectGateway];
  const putAll = (round: string) => async (gateway: DirectGateway, rank: number) => {
    for (let at = 0; at < 20; at++) expect((await gateway.put(`a/b/${round}-${rank}-${at}`, [Buffer.from("text")])).code).toBeNull();
  };
  await run.during(first.prepare(), false);
  await run.during(Promise.all(run.gateways.map(putAll("meet"))), false);
  const recalls = vi.spyOn(run.server.sharing.leases, "onRecall");
  await run.during(Promise.all(run.gateways.map(putAll("shared"))), false);
  expect(recalls.mock.calls).toEqual([]);
});

test.for(Object.entries(bugs))("it finds the planted bug %s", { timeout: 600_000 }, async ([, plant]) => {
  let found = "";
  for (const seed of seeds) if (!found.includes("violation")) found = (await problemsOf(seed, plant)).join();
  expect(found).toContain("violation");
});
