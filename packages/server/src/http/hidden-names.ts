/**
 * /metrics and /healthz need no login. So they name only servers and drives, and no directory,
 * tenant, mount or receiver, unless the server has --http-show-names.
 */
import { viewedWarnings } from "@cfs/api";
import type { Reason } from "@cfs/api";
import { systemRandom } from "@cfs/core";
import { PrivateNames } from "@cfs/metrics";
import type { HttpServerParts } from "./http-server.ts";

type Sources = Pick<HttpServerParts, "metrics" | "health">;

const label = /(\w+)="((?:[^"\\]|\\.)*)"/g;
const privateLabels: ReadonlySet<string> = new Set(["path", "name", "webhook", "target"]);
/** Their `path` is a directory of the server, and none of the file system. */
const driveMetric = /^\w+?_drive_/;
/** The kinds of warnings that speak only of servers, drives and amounts. */
const hardwareKind = /^(?:servers?|drives?|disks?|space|data|no)-/;

function hiddenLine(line: string, names: PrivateNames): string {
  if (driveMetric.test(line)) return line;
  return line.replaceAll(label, (whole, key: string, value: string) =>
    privateLabels.has(key) ? `${key}="${names.aliasOf(value)}"` : whole,
  );
}

/** A viewer has signed in, and so may also read the names of tenants, users and mounts. */
function hiddenReason(reason: Reason): Reason {
  if (hardwareKind.test(reason.code)) return reason;
  return { ...reason, text: `there is a warning of the kind ${reason.code}`, advice: "cfs status has the details" };
}

/** It works on the finished text, so that it also covers a metric that is added later. */
export function withHiddenNames({ metrics, health }: Sources): Sources {
  const names = new PrivateNames(systemRandom());
  return {
    metrics: {
      contentType: metrics.contentType,
      text: async () =>
        (await metrics.text())
          .split("\n")
          .map((line) => hiddenLine(line, names))
          .join("\n"),
    },
    health: () => {
      const whole = health();
      return { ...whole, warnings: viewedWarnings(whole.reasons.map(hiddenReason)) };
    },
  };
}
