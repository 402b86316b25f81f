/** The follower for a cluster with hosts and certificates. It works on the host of a mount. */
// oxlint-disable vitest/no-standalone-expect -- its methods run inside a test
import type { Reason, Verdict } from "@cfs/api";
import { expect } from "vitest";
import type { ReasonCode } from "../../packages/server/src/admin/reasons.ts";
import type { Server } from "../troubles/server.ts";
import type { Mount, Site } from "../troubles/site.ts";

export class SiteFollower {
  readonly #site: Site;
  readonly cfs: (line: string) => Promise<string>;

  constructor(site: Site, mount: Mount, { address }: Server) {
    this.#site = site;
    this.cfs = (line) => mount.cfs(...line.split(" "), "--server", address);
  }

  async #verdict(): Promise<Verdict | undefined> {
    return (JSON.parse((await this.cfs("admin status --json")) || "{}") as { verdict?: Verdict }).verdict;
  }

  /** Waits until the status names the trouble as a cause. */
  async advice(code: ReasonCode): Promise<Reason> {
    let head: Reason | undefined;
    await this.#site.until(`the status names ${code}`, async () => {
      head = (await this.#verdict())?.reasons.find((one) => one.code === code && !one.isConsequence);
      return head !== undefined;
    });
    expect(await this.cfs("admin status")).toContain(`next: ${head?.command}\n`);
    return head ?? expect.unreachable("it was named");
  }

  endsHealthy(): Promise<void> {
    return this.#site.until("the status is ok", async () => (await this.#verdict())?.level === "ok");
  }
}
