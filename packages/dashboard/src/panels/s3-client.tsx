/** What an S3 client needs for the buckets: an address and a key. */
import type { Gateway, GatewayListReply } from "@cfs/api";
import type { JSX } from "preact";
import { post, usePoll } from "../api.ts";
import { useMay } from "../me.ts";
import { Command } from "../parts/command.tsx";
import { Panel } from "../parts/panel.tsx";
import { shown } from "../text.ts";

const addressesMax = 3;

/** A gateway that listens on all addresses is reached by the name of its host. */
const addressOf = ({ host, address }: Gateway): string => address.replace(/^(?:0\.0\.0\.0|\[::\])(?=:)/, () => host);

function Addresses({ gateways, omittedCount }: GatewayListReply): JSX.Element {
  const all = gateways.filter(({ kind, state }) => kind === "s3" && state === "connected").map(addressOf);
  if (all.length > 0) return <p>The S3 API is at {shown(all.slice(0, addressesMax).join(", "))}.</p>;
  return (
    <>
      <p>{omittedCount > 0 ? "This command lists the addresses:" : "No S3 gateway is connected. This command tells how to start one:"}</p>
      <Command text={omittedCount > 0 ? "cfs admin gateway list" : "cfs gateway s3 --help"} />
    </>
  );
}

export function S3ClientPanel(): JSX.Element {
  const [mayList, mayCreate] = [useMay("gatewayList"), useMay("keyCreate")];
  const ask = async (signal: AbortSignal): Promise<GatewayListReply | null> =>
    mayList ? post("gatewayList", { isPoll: true }, { signal }) : null;
  const { data } = usePoll(["s3 addresses", mayList], ask, { everyMs: 10_000 });
  return (
    <Panel title="Connect an S3 client">
      {data && <Addresses {...data} />}
      {!mayList && <p>An administrator of the cluster knows the address of the S3 API.</p>}
      <p>A client needs an access key. {mayCreate ? "This command makes one:" : "An administrator makes one with this command:"}</p>
      <Command text="cfs admin key create --user USER" />
    </Panel>
  );
}
