/** The four figures of the overview. Each leads to the page that explains it. */
import { fullnessOf, fullText } from "@cfs/api/space-figures";
import type { Fullness } from "@cfs/api/space-figures";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { base, detailsOf, unlessSilent, useNodes, useStatus } from "../api.ts";
import { Meter, toneOfFullness } from "../parts/meter.tsx";
import { LoadedPanel } from "../parts/panel.tsx";

const marksMax = 48;

function Figure({ value, children }: { readonly value: string; readonly children: ComponentChildren }): JSX.Element {
  return (
    <p class="figure">
      <strong>{value}</strong> {children}
    </p>
  );
}

/** One mark for each, or a bar where they are too many. */
function Marks({ areUp }: { readonly areUp: readonly boolean[] }): JSX.Element {
  if (areUp.length > marksMax) return <Meter part={areUp.filter(Boolean).length} whole={areUp.length} tone="ok" />;
  return (
    <div class="marks" aria-hidden="true">
      {areUp.map((isUp) => (
        <span class={isUp ? "ok" : "critical"} />
      ))}
    </div>
  );
}

export function ServersTile(): JSX.Element {
  return (
    <LoadedPanel title="Servers" width="quarter" answer={unlessSilent(useNodes())}>
      {({ nodes }) => {
        const down = nodes.filter(({ state }) => state !== "NODE_UP").map(({ number }) => number);
        const which = down.length === 1 ? `Server ${down[0]} is down` : `${down.length} are down`;
        return (
          <>
            <Figure value={formatCount(nodes.length - down.length)}>of {formatCount(nodes.length)} up</Figure>
            <Marks areUp={nodes.map(({ state }) => state === "NODE_UP")} />
            <a href={`${base}servers`}>{down.length === 0 ? "See each server" : which}</a>
          </>
        );
      }}
    </LoadedPanel>
  );
}

export function DrivesTile(): JSX.Element {
  return (
    <LoadedPanel title="Drives" width="quarter" answer={unlessSilent(useStatus())}>
      {({ drives }) => {
        const areUp = drives.map(({ state }) => state === "DRIVE_ONLINE");
        return (
          <>
            <Figure value={formatCount(areUp.filter(Boolean).length)}>of {formatCount(drives.length)} ok</Figure>
            <Marks areUp={areUp} />
            <a href={`${base}servers`}>See each drive</a>
          </>
        );
      }}
    </LoadedPanel>
  );
}

function DriveFullness(fullness: Fullness): JSX.Element {
  const { takenBytes, totalBytes } = fullness;
  return (
    <>
      <small>The drives are {fullText(fullness)}</small>
      <Meter part={takenBytes} whole={totalBytes} tone={toneOfFullness(takenBytes, totalBytes)} />
    </>
  );
}

export function SpaceTile(): JSX.Element {
  return (
    <LoadedPanel title="Space" width="quarter" answer={useStatus()}>
      {(status) => {
        return (
          <>
            <Figure value={formatBytes(status.usedBytes)}>
              used, space for <span class="whole">{formatBytes(status.availableBytes)}</span> more
            </Figure>
            <DriveFullness {...fullnessOf(status)} />
            <a href={`${base}usage`}>Who has filled it?</a>
          </>
        );
      }}
    </LoadedPanel>
  );
}

export function MountsTile(): JSX.Element {
  return (
    <LoadedPanel title="Mounts" width="quarter" answer={useStatus()}>
      {(status) => (
        <>
          <Figure value={formatCount(status.connections - (status.gatewayCount ?? 0))}>
            {status.gatewayCount ? `connected, and ${counted(status.gatewayCount, "gateway")}` : "connected"}
          </Figure>
          <Marks areUp={(detailsOf(status).sessions ?? []).map(({ isConnected }) => isConnected)} />
          <a href={`${base}mounts`}>
            {status.waits.length === 0 ? "Who causes load?" : counted(status.waits.length, "request waits", "requests wait")}
          </a>
        </>
      )}
    </LoadedPanel>
  );
}
