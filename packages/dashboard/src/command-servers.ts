/** The `--server` of the commands that the page shows, so that they work as they are copied. */
import { shellWord } from "@cfs/core/shown-text";
import type { ReplyOf } from "./api.ts";

const serversMax = 3;
const defaultServer = "127.0.0.1:9400";
/** It outlasts a sign-in, whose end also shows a command. */
let servers = defaultServer;

export function learnOwnServer(address: string): void {
  servers = address;
}

/** This server comes first. The others answer when it is gone. */
export function learnServers(nodes: ReplyOf<"nodeList">["nodes"]): void {
  const up = nodes.filter(({ state }) => state === "NODE_UP").toSorted((one, other) => Number(other.isSelf) - Number(one.isSelf));
  servers =
    up
      .slice(0, serversMax)
      .map(({ address }) => address)
      .join() || servers;
}

export function withServers(command: string): string {
  // A quoted name may look like a flag.
  const bare = command.replaceAll(/\\.|\$'(?:\\.|[^'\\])*'|'[^']*'/g, "_");
  const asksServer = /^cfs (?:admin|fsck|mount|policy|status|top|volume)\b/.test(command) && !/ --(?:help|server)\b/.test(bare);
  return asksServer && servers !== defaultServer ? `${command} --server ${shellWord(servers)}` : command;
}
