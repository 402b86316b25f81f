/**
 * Finds which reasons of a verdict follow from which, so that people get one warning for one cause.
 * Pure.
 *
 * Invariants: no reason is dropped, and none changes its level or text. A fault that has a cure of
 * its own is no consequence. A cause names no file or directory.
 */
import type { Reason } from "@cfs/api";
import type { ServerFacts } from "./cluster-health.ts";
import { outageCodes, reason } from "./reasons.ts";
import type { ReasonCode } from "./reasons.ts";

export interface CauseFacts {
  /** The server that judges. Reasons about it have no subject. */
  readonly self?: number;
  readonly servers: readonly Pick<ServerFacts, "number" | "isUp" | "domains">[];
  readonly drives: readonly { readonly driveId: string; readonly node: number }[];
  readonly voters: readonly number[];
  /** Shards without a majority wait for these. */
  readonly darkServers?: readonly number[];
}

/** One for each largest zone, rack or host whose servers are all down, if it has several. */
export function domainReasons(reasons: readonly Reason[], { servers }: CauseFacts): Reason[] {
  const left = new Set(reasons.filter(({ code }) => code === "server-down").map(({ subject }) => Number(subject)));
  if (left.size < 2) return [];
  const places = servers.flatMap(({ number, domains = [] }) => domains.map((domain) => ({ number, domain })));
  const largestFirst = [...Map.groupBy(places, ({ domain }) => domain)].sort(([, one], [, other]) => other.length - one.length);
  return largestFirst.flatMap(([subject, members]) => {
    if (members.length < 2 || !members.every(({ number }) => left.has(number))) return [];
    for (const { number } of members) left.delete(number);
    const text = `${subject.replace("=", " ")} is down, with its ${members.length} servers`;
    return reason("domain-down", text, { subject, advice: "check its power and its network, and start the servers again" });
  });
}

class Causes {
  readonly #byCode: ReadonlyMap<string, readonly Reason[]>;
  readonly #serverByDrive: ReadonlyMap<string, number>;
  readonly #facts: CauseFacts;

  constructor(reasons: readonly Reason[], facts: CauseFacts) {
    this.#byCode = Map.groupBy(reasons, ({ code }) => code);
    this.#serverByDrive = new Map(facts.drives.map(({ driveId, node }) => [driveId, node]));
    this.#facts = facts;
  }

  /** The rules lead only from effects to faults, or to the first of a kind, so this ends. */
  rootOf(one: Reason): Reason {
    const parent = this.#parentOf(one) ?? one;
    return parent === one ? one : this.rootOf(parent);
  }

  #all(...codes: readonly ReasonCode[]): Reason[] {
    return codes.flatMap((code) => this.#byCode.get(code) ?? []);
  }

  #first(...codes: readonly ReasonCode[]): Reason | undefined {
    return this.#all(...codes)[0];
  }

  #serverOf({ code, subject }: Reason): number | undefined {
    if (code.startsWith("drive-")) return this.#serverByDrive.get(subject);
    return subject === "" ? this.#facts.self : Number(subject);
  }

  #onServerOf(one: Reason, ...codes: readonly ReasonCode[]): Reason | undefined {
    const server = this.#serverOf(one);
    return this.#all(...codes).find((other) => this.#serverOf(other) === server);
  }

  #onDriveOf(one: Reason, code: ReasonCode): Reason | undefined {
    return this.#byCode.get(code)?.find(({ subject }) => subject === one.subject);
  }

  #whyBehind(one: Reason): Reason | undefined {
    return this.#onServerOf(one, "server-down", "server-silent", "server-overloaded", "server-maintenance");
  }

  get #absentServer(): Reason | undefined {
    const isDown = ({ subject }: Reason): boolean => this.#facts.servers.some(({ number, isUp }) => !isUp && String(number) === subject);
    return this.#first("shards-dark", "server-down") ?? this.#all("server-maintenance").find(isDown);
  }

  /** The census does not say which loss took which fragment. An unplanned one gets the blame. */
  get #loss(): Reason | undefined {
    return (
      this.#first("shards-dark", "server-down", "drive-lost", "drives-silent", "server-silent") ??
      this.#absentServer ??
      this.#first("drive-suspect")
    );
  }

  #parentOfDown({ code, subject }: Reason): Reason | undefined {
    const { servers, darkServers = [] } = this.#facts;
    const meant = servers.filter(({ number, domains }) => String(number) === subject || domains?.includes(subject));
    const domain = code === "server-down" ? this.#all("domain-down").find((one) => meant[0]?.domains?.includes(one.subject)) : undefined;
    const dark = meant.some(({ number }) => darkServers.includes(number)) ? this.#first("shards-dark") : undefined;
    return this.#first(...outageCodes) ?? domain ?? dark;
  }

  /** The tier reports only sentences. */
  #parentOfTier({ text }: Reason): Reason | undefined {
    const saying = (pattern: RegExp): Reason | undefined => this.#all("tier").find((one) => pattern.test(one.text));
    if (text.startsWith("the bucket gets nothing new")) return this.#first("shards-dark");
    if (text.startsWith("garbage stays")) return saying(/^the S3 tier does not work/);
    return /^(the bucket is .* behind|no upload)/.test(text) ? saying(/^(the S3 tier|no upload)/) : undefined;
  }

  /** Only its error tells whether a worker is stuck for a cause that has a warning. */
  #parentOfStuck({ subject, text }: Reason): Reason | undefined {
    const [name = "", , , server = ""] = subject.split(" ");
    const code = /: ([A-Z_]{2,}): /.exec(text)?.[1];
    const isWaiting = code === undefined || ["UNREACHABLE", "TIMED_OUT", "AGAIN"].includes(code);
    const outage = name.startsWith("tier-")
      ? this.#all("tier").find((one) => /^(the S3 tier does not|no upload)/.test(one.text))
      : undefined;
    const silent = this.#all("drives-silent", "server-silent").find((one) => this.#serverOf(one) === Number(server));
    const wait = isWaiting ? (this.#first(...outageCodes, "shards-dark") ?? silent) : undefined;
    const absent = isWaiting && code !== undefined ? this.#first("server-down") : undefined;
    const space = code === "NO_SPACE" || name === "journal" ? this.#first("space-full", "reserve-used") : undefined;
    const repair = name === "repairer" ? this.#first("repair-failed") : code === "CORRUPT" ? this.#first("state-damaged") : undefined;
    // One cause often stops the same worker on all servers.
    return outage ?? wait ?? absent ?? space ?? repair ?? this.#all("worker-stuck").find((one) => one.subject.startsWith(`${name} `));
  }

  #parentOf(one: Reason): Reason | undefined {
    switch (one.code) {
      case "server-down":
        return this.#parentOfDown(one) ?? this.#onServerOf(one, "server-silent", "server-loses-packets");
      case "no-coordinator":
        return this.#first("server-stopped");
      case "shards-dark":
        return this.#first(...outageCodes);
      case "domain-down":
        return this.#parentOfDown(one);
      case "server-behind":
        // After a fail-over, many servers catch up at once.
        return this.#whyBehind(one) ?? this.#all("server-behind").find((other) => this.#whyBehind(other) === undefined);
      case "drive-suspect":
      case "drive-slow":
        return this.#onServerOf(one, "drives-silent", "server-silent") ?? this.#onDriveOf(one, "drive-failing");
      case "drive-draining":
        return this.#onDriveOf(one, "drive-failing");
      case "drive-failing":
      case "drive-degrading":
        return this.#onDriveOf(one, "drive-lost");
      case "drive-hot":
        // Disks share their fans, and servers their air.
        return this.#byCode.get(one.code)?.[0];
      case "state-copies":
        return this.#onServerOf(one, "drive-lost", "drives-silent", "server-silent", "drive-suspect");
      case "no-spare-server":
        // With one voter, the cure is a third server.
        return this.#facts.voters.length === 1 ? undefined : (this.#absentServer ?? this.#first("server-behind", "server-maintenance"));
      case "scrub-overdue":
        return this.#absentServer;
      case "data-unreadable":
      case "data-degraded":
      case "no-drive":
      case "no-redundancy":
      case "not-checked":
      case "setting-unmet":
      case "reencoding":
        return this.#loss;
      case "data-at-risk":
      case "repair-waits":
      case "healing":
        // A replaced drive is no reason any more, while its data is still rebuilt.
        return this.#loss ?? this.#first("data-degraded");
      case "no-place":
      case "move-blocked":
        return this.#first("space-full") ?? this.#loss ?? this.#first("space-low", "drive-full");
      case "reserve-used":
        return this.#first("space-full", "reserve-used");
      case "space-low":
        return this.#first("reserve-used");
      case "drive-full":
      case "class-full":
      case "reencoding-waits":
        return this.#first("space-full", "space-low", "drive-full");
      case "state-damaged":
      case "repair-failed":
        return this.#first(one.code);
      case "worker-stuck":
        return this.#parentOfStuck(one);
      case "tier":
        return this.#parentOfTier(one);
      default:
        return undefined;
    }
  }
}

/** In the same order. A cause that a reason has already stays. */
export function withCauses(reasons: readonly Reason[], facts: CauseFacts): Reason[] {
  const causes = new Causes(reasons, facts);
  const pairs = reasons.map((one) => [one, causes.rootOf(one)] as const);
  const heads = new Set(pairs.flatMap(([one, root]) => (one === root ? [] : root)));
  return pairs.map(([one, root]) =>
    heads.has(root) ? { ...one, cause: `${root.code} ${root.subject}`.trim(), isConsequence: one !== root } : one,
  );
}
