/** The S3 tier: how far the bucket is behind, and where the data is. */
import type { TierStatus } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useCall } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { Command } from "../parts/command.tsx";
import { Sentence } from "../parts/manual.tsx";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { duration, moment, shown } from "../text.ts";

function factsOf(tier: TierStatus): Readonly<Record<string, string>> {
  return {
    Lag: tier.safeMs === 0 ? "no copy yet" : tier.lagMs === 0 ? "none" : duration(tier.lagMs),
    "Not yet safe in the bucket": formatBytes(tier.atRiskBytes),
    "Only on drives": formatBytes(tier.drivesOnlyBytes),
    "On both": formatBytes(tier.bothBytes),
    "Only in the bucket": formatBytes(tier.bucketOnlyBytes),
    "Size of the bucket": formatBytes(tier.bucketBytes),
  };
}

export function TierPanel(): JSX.Element {
  const answer = useCall("tierStatus", {}, { everyMs: 5_000 });
  const known = answer.data?.tier ?? null;
  const tone = known?.isStoreUp === false ? "critical" : known?.state === "active" ? "ok" : "warning";
  return (
    <Panel title="S3 tier" aside={known !== null && <Badge tone={tone}>{known.isStoreUp ? known.state : "does not answer"}</Badge>}>
      <Loaded answer={answer}>
        {({ tier }) =>
          tier === null ? (
            <Empty title="There is no S3 tier">
              It keeps an encrypted copy in a bucket, which survives the loss of all servers.
              <Command text="cfs admin tier set --help" />
            </Empty>
          ) : (
            <>
              <dl class="legend">
                {Object.entries(factsOf(tier)).map(([name, value]) => (
                  <div key={name}>
                    <dt>{name}</dt>
                    <dd>{value}</dd>
                  </div>
                ))}
              </dl>
              <small>
                {shown(tier.url)}
                {tier.safeMs > 0 && ` has everything from before ${moment(tier.safeMs)}.`}
              </small>
              {tier.warnings.map((warning) => (
                <p class="stale">
                  <Sentence text={warning} />
                </p>
              ))}
            </>
          )
        }
      </Loaded>
    </Panel>
  );
}
