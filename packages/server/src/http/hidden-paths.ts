/** /metrics and /healthz need no role. With --http-hide-paths they show what a viewer may see. */
import { createHmac, randomBytes } from "node:crypto";
import { viewedWarnings } from "@cfs/api";
import type { HttpServerParts } from "./http-server.ts";

type Sources = Pick<HttpServerParts, "metrics" | "health">;

const pathLabel = /(?<=[{,]path=")(?:[^"\\]|\\.)*/;
/** Its path is a directory of the server, and none of the file system. */
const driveLabel = /[{,]drive="/;

/** It works on the finished text, so that it also covers a metric that is added later. */
export function withHiddenPaths({ metrics, health }: Sources): Sources {
  // Series must stay apart, and a hash without a secret would confirm a guessed name.
  const secret = randomBytes(32);
  const alias = (path: string): string => `hidden-${createHmac("sha256", secret).update(path).digest("hex").slice(0, 12)}`;
  const hide = (line: string): string => (driveLabel.test(line.replace(pathLabel, "")) ? line : line.replace(pathLabel, alias));
  return {
    metrics: { contentType: metrics.contentType, text: async () => (await metrics.text()).split("\n").map(hide).join("\n") },
    health: () => {
      const whole = health();
      return { ...whole, warnings: viewedWarnings(whole.reasons) };
    },
  };
}
