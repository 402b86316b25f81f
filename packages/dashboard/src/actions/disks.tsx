/** Says which disk to pull, and switches the light of its slot. */
import type { Disk, LocatedDrive } from "@cfs/api";
import { conditionOf, diskName, diskRows, disksToPull, figureTexts, readingAge, slotText, staleHealthMs } from "@cfs/api/disk-texts";
import { useMutation } from "@tanstack/preact-query";
import type { JSX } from "preact";
import { call, useCall } from "../api.ts";
import type { CallError } from "../api.ts";
import { useMe } from "../me.ts";
import { Action } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import { Command } from "../parts/command.tsx";
import { Failure, Loaded } from "../parts/panel.tsx";
import { shown } from "../text.ts";
import { commandLine } from "./typed.ts";

interface IdProps {
  readonly driveId: string;
}

export function DiskLine({ disk }: { readonly disk: Disk }): JSX.Element {
  const condition = conditionOf(disk);
  const isOld = disk.health !== null && (disk.whyUnread !== "" || Date.now() - disk.health.measuredMs > staleHealthMs);
  const device = disk.model === "" || disk.goneMs > 0 ? [] : [disk.device];
  return (
    <small>
      {shown([...device, diskName(disk), ...figureTexts(disk), ...(isOld ? [`read ${readingAge(disk, Date.now())}`] : [])].join(" · "))}{" "}
      {condition !== "ok" && condition !== "unknown" && <Badge tone={condition === "gone" ? "critical" : "warning"}>{condition}</Badge>}
    </small>
  );
}

/** For the dialogs that take a drive out. */
export function OldDisks({ driveId }: IdProps): JSX.Element | null {
  const [drive, ...neighbours] = useCall("diskList", { nodes: [], drive: driveId }).data?.drives ?? [];
  if (drive === undefined || drive.disks.length === 0) return null;
  const names = disksToPull(drive.disks).map((disk) => [diskName(disk), slotText(disk)].filter(Boolean).join(", in "));
  return (
    <p>
      {shown(`It lies on ${names.join(" and ")}, in the host ${drive.host}.`)} {neighbours.length > 0 && "Another drive lies there too."}
    </p>
  );
}

function Place({ drives: [drive, ...neighbours] }: { readonly drives: readonly LocatedDrive[] }): JSX.Element | null {
  if (drive === undefined) return null;
  return (
    <>
      <p>
        {shown(
          [
            `Host ${drive.host || "unknown"}`,
            ...drive.labels.filter((label) => !label.startsWith("host=")),
            `the drive is ${drive.state}`,
          ].join(" · "),
        )}
      </p>
      {drive.disks.length === 0 && <p>No disk is known under this drive.</p>}
      {drive.disks.map((disk) => (
        <ul key={`${disk.device} ${disk.serial}`}>
          {diskRows(disk, Date.now()).map(([name, text]) => (
            <li key={name}>
              {name}: <strong>{shown(text)}</strong>
            </li>
          ))}
        </ul>
      ))}
      {neighbours.length > 0 && <p>On the same disk: {shown(neighbours.map(({ path }) => path).join(", "))}</p>}
    </>
  );
}

function Locate({ driveId }: IdProps): JSX.Element {
  const answer = useCall("diskList", { nodes: [], drive: driveId });
  const light = useMutation<unknown, CallError, boolean>({ mutationFn: (isOn) => call("diskLight", { drive: driveId, isOn }) });
  const maySwitch = useMe()?.calls.includes("diskLight") && answer.data?.drives[0]?.disks.some(({ enclosure }) => enclosure !== "");
  return (
    <div class="form">
      <Loaded answer={answer}>{({ drives }) => <Place drives={drives} />}</Loaded>
      <Command text={commandLine("admin drive locate", driveId.slice(0, 8))} />
      <div role="status">
        {light.isPending && "Working…"}
        {light.isSuccess && `The light is ${light.variables ? "on" : "off"}.`}
        {light.error !== null && <Failure error={light.error} />}
      </div>
      <div class="buttons">
        {(maySwitch ? ["on", "off"] : []).map((state) => (
          <button key={state} type="button" onClick={() => light.mutate(state === "on")}>
            Light {state}
          </button>
        ))}
        <button type="button" class="button" onClick={({ currentTarget }) => currentTarget.closest("dialog")?.close()}>
          Close
        </button>
      </div>
    </div>
  );
}

export function LocateAction({ driveId, name }: IdProps & { readonly name: string }): JSX.Element {
  return (
    <Action call="diskList" label="Locate" title={`Locate ${name}`}>
      <Locate driveId={driveId} />
    </Action>
  );
}
