/** Takes the place of the network, for tests that move the clock. */
import { failure } from "../failure.ts";
import type { Message } from "../message.ts";
import type { NewTarget } from "../new-target.ts";
import type { Send } from "../notifier.ts";
import type { Standing } from "../trouble-watch.ts";

export function hookTarget(name: string, kind = "json", key: Partial<NewTarget["key"]> = {}): NewTarget {
  const route = { url: `http://127.0.0.1/hidden/${name}`, user: "", password: "", dashboard: "", ca: "", ...key };
  return { name, kind, key: route, to: [], from: "", replaces: false };
}

export const someStanding: Standing = { hostOf: () => "n1", files: "all files are readable", mayFail: { drives: 1, text: "1 drive" } };

/** A title without its source, and without what it says of host, files and spare drives. */
export function bareTitle(title: string): string {
  return title.replace(/^\[.*?\] /, "").replace(/(?<=(?:warning|critical|ended): )(?:[^|]* \| ){1,3}/, "");
}

export class Inbox {
  /** Without tests and heartbeats. */
  readonly messages: Message[] = [];
  /** The names of the targets that fail. */
  readonly down: Set<string> = new Set();
  attemptCount = 0;
  #takenCount = 0;

  readonly send: Send = async (_kind, { url }, message) => {
    this.attemptCount++;
    if (this.down.has(url.split("/").at(-1) ?? "")) throw failure("it is down", "wait");
    if (message.level !== "test") this.messages.push(message);
    return null;
  };

  /** The bare titles since the last call. */
  take(): string[] {
    const news = this.messages.slice(this.#takenCount);
    this.#takenCount = this.messages.length;
    return news.map(({ title }) => bareTitle(title));
  }
}
