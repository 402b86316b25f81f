/** The troubles of servers and metadata, by the test that follows their advice. */
import { readFileSync } from "node:fs";
import type { ReasonCode } from "../../packages/server/src/admin/reasons.ts";

const codesByFile: Readonly<Record<string, readonly ReasonCode[]>> = {
  "advice/one-server.test.ts": [
    "repair-waits",
    "repair-failed",
    "state-damaged",
    "state-copies",
    "worker-stuck",
    "server-overloaded",
    "server-stopped",
    "no-issuer",
  ],
  "advice/three-servers.test.ts": ["server-behind", "not-checked", "server-silent", "no-coordinator", "no-drive"],
  "cluster/compare.test.ts": ["replica-differs"],
  "cluster/dark-shards.test.ts": ["shards-dark"],
  "cluster/power-cut.test.ts": ["voters-wait", "logs-contradict"],
  "troubles/large-packets.test.ts": ["server-loses-packets"],
};

/** Only those whose file does ask for their advice. */
export function serverCodesElsewhere(): ReasonCode[] {
  return Object.entries(codesByFile).flatMap(([file, codes]) => {
    const source = readFileSync(new URL(`../${file}`, import.meta.url), "utf8");
    return codes.filter((code) => new RegExp(`follower\\.advice\\([^)]*"${code}"`).test(source));
  });
}
