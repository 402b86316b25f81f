/** Adds, replaces and removes drives. */
import type { Drive, Reason } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { call, detailsOf, useStatus } from "../api.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { shown } from "../text.ts";
import { LocateAction, OldDisks } from "./disks.tsx";
import { useDeviceField, withWipeCommand } from "./drive-device.tsx";
import { useTyped } from "./fields.tsx";
import { Following, moveText } from "./moves.tsx";
import { isAccepted, Preview, Refused, usePreview } from "./preview.tsx";
import { absolutePath, commandLine } from "./typed.ts";

interface DriveProps {
  readonly drive: Drive;
}

const shortId = ({ driveId }: Drive): string => driveId.slice(0, 8);
const nameOf = (drive: Drive): string => `the drive ${shown(drive.path) || shortId(drive)} of server ${drive.node}`;
const isLost = ({ state }: Drive): boolean => state === "DRIVE_FAILED" || state === "DRIVE_MISSING";
const mayLeave = ({ state }: Drive): boolean => state !== "DRIVE_AWAY" && state !== "DRIVE_DRAINING";
const hintOf = (node: number): string => `An empty directory on the machine of server ${node}, where the new disk is mounted`;

/** A drive can fail while its dialog is open. After the change, the status no longer has it. */
function useDriveNow({ drive }: DriveProps): Drive {
  return useStatus().data?.drives.find(({ driveId }) => driveId === drive.driveId) ?? drive;
}

function useIsDrive(node: number, path: string | undefined): boolean {
  return useStatus().data?.drives.some((one) => one.node === node && one.path === path && !isLost(one)) ?? false;
}

function AddForm({ node }: { readonly node: number }): JSX.Element {
  const path = useTyped("", absolutePath);
  const device = useDeviceField();
  const isTaken = useIsDrive(node, path.value);
  const command = commandLine("admin drive add --node", node, path.value ?? "DIR", ...device.words);
  const effect = isTaken ? (
    <Refused why="this directory is a drive already" />
  ) : (
    <>
      <p>Server {node} checks the drive, and stores new data there from now on. It remembers the drive after a restart.</p>
      {device.effect}
    </>
  );
  const run = async (): Promise<string> => {
    const { drive } = await call("driveAdd", { node, path: path.value ?? "", ...device.request }).catch(withWipeCommand(command));
    return `The drive is in service${drive?.capacityBytes ? `, with ${formatBytes(drive.capacityBytes - drive.usedBytes)} free` : ""}.`;
  };
  return (
    <ActionForm effect={effect} command={command} isReady={path.value !== undefined && !isTaken && device.isReady} submit="Add" run={run}>
      <Field label="Directory of the new drive" hint={hintOf(node)} {...path.props} />
      {device.field}
    </ActionForm>
  );
}

function ReplaceForm(props: DriveProps): JSX.Element {
  const drive = useDriveNow(props);
  const path = useTyped("", absolutePath);
  const device = useDeviceField();
  const command = commandLine("admin drive replace", shortId(drive), path.value ?? "DIR", ...device.words);
  const isDrive = useIsDrive(drive.node, path.value);
  const isItself = isDrive && path.value === drive.path;
  const { data: status } = useStatus();
  const { unreadableBytes = 0, doubtfulBytes = 0 } = (status && detailsOf(status).protection) ?? {};
  const isDamaged = status?.verdict?.reasons.some(({ code }) => code === "repair-failed") === true;
  const effect = isItself ? (
    <Refused why="this is the drive itself" next="choose another directory" />
  ) : (
    <>
      <p>
        {formatBytes(drive.fragmentBytes)} are {isLost(drive) ? "rebuilt from the other drives" : "moved"}, and the old drive leaves the
        cluster. Programs go on.
      </p>
      {device.effect}
      <OldDisks driveId={drive.driveId} />
      {isDrive && <p>This directory is a drive already, so the server has one drive less afterwards.</p>}
      {unreadableBytes === 0 && doubtfulBytes > 0 && <p>Some file data may need the missing drives, so keep the old one.</p>}
      {isDamaged && <p>Some damaged file data could not be repaired. A new drive does not bring it back, so keep the old one.</p>}
      {unreadableBytes > 0 && (
        <p>{formatBytes(unreadableBytes)} of file data cannot be read now. A new drive does not bring them back, so keep the old one.</p>
      )}
      {status?.verdict?.mayFail && <p>What may fail meanwhile without a loss: {shown(status.verdict.mayFail.text)}.</p>}
    </>
  );
  const run = async (): Promise<JSX.Element> => {
    const request = { oldDriveId: drive.driveId, newPath: path.value ?? "", ...device.request };
    const reply = await call("driveReplace", request).catch(withWipeCommand(command));
    if (reply.drive?.driveId === drive.driveId)
      return <p>This is the same drive as before. It is in service again, and the server repairs what it missed.</p>;
    return <Following nodes={[drive.node]} done="The drive is replaced, and all its data is on other drives." />;
  };
  return (
    <ActionForm
      effect={effect}
      command={command}
      isReady={path.value !== undefined && !isItself && device.isReady}
      submit="Replace"
      run={run}
    >
      <Field label="Directory of the new drive" hint={hintOf(drive.node)} {...path.props} />
      {device.field}
    </ActionForm>
  );
}

function RemoveForm(props: DriveProps): JSX.Element {
  const drive = useDriveNow(props);
  const answer = usePreview("preview", { change: "remove-drive", name: drive.driveId });
  const safety = isLost(drive) ? "If too few drives remain, data has less redundancy until you add one." : "The data keeps its redundancy.";
  const effect = (
    <Preview answer={answer}>
      {(reply) => (
        <p>
          The drive leaves the cluster for good. {moveText(reply)} {safety}
        </p>
      )}
    </Preview>
  );
  const run = async (): Promise<JSX.Element> => {
    await call("driveRemove", { driveId: drive.driveId });
    return <Following nodes={[drive.node]} done="The drive is empty, and you can take it out." />;
  };
  return (
    <ActionForm
      effect={effect}
      command={commandLine("admin drive remove", shortId(drive))}
      destroys={shortId(drive)}
      isReady={isAccepted(answer)}
      submit="Remove"
      run={run}
    />
  );
}

export function AddDriveAction({ node }: { readonly node: number }): JSX.Element {
  return (
    <Action call="driveAdd" label="Add a drive" title={`Add a drive to server ${node}`}>
      <AddForm node={node} />
    </Action>
  );
}

function ReplaceAction({ drive, label }: DriveProps & { readonly label: string }): JSX.Element {
  return (
    <Action call="driveReplace" label={label} title={`Replace ${nameOf(drive)}`}>
      <ReplaceForm drive={drive} />
    </Action>
  );
}

export function DriveActions({ drive }: DriveProps): JSX.Element {
  return (
    <div class={`actions ${drive.state === "DRIVE_ONLINE" ? "calm" : ""}`}>
      <LocateAction driveId={drive.driveId} name={nameOf(drive)} />
      {mayLeave(drive) && (
        <>
          <ReplaceAction drive={drive} label="Replace" />
          <Action call="driveRemove" label="Remove" title={`Remove ${nameOf(drive)}`}>
            <RemoveForm drive={drive} />
          </Action>
        </>
      )}
    </div>
  );
}

function Remedies({ id }: { readonly id: string }): JSX.Element {
  const drive = useStatus().data?.drives.find(({ driveId }) => driveId === id);
  return (
    <div class="actions">
      {drive !== undefined && mayLeave(drive) && <ReplaceAction drive={drive} label="Replace the drive" />}
      <LocateAction driveId={id} name={drive === undefined ? `the drive ${id.slice(0, 8)}` : nameOf(drive)} />
    </div>
  );
}

/** The remedy for a reason of the verdict, where a browser can apply it. */
export function ReasonAction({ code, subject }: Pick<Reason, "code" | "subject">): JSX.Element | null {
  return /^drive-(?:lost|suspect|failing|worn|retired)$/.test(code) ? <Remedies id={subject} /> : null;
}
