/** Makes and deletes snapshots. */
import type { SnapshotInfo, SnapshotListReply } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import { mountName } from "@cfs/core/shown-text";
import { nameByTime, snapshotName, UsageError } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { call } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { moment, shown } from "../text.ts";
import { directoryHint, useTyped } from "./fields.tsx";
import { isAccepted, Preview, Refused, usePreview } from "./preview.tsx";
import { absolutePath, commandLine, literalPath } from "./typed.ts";

interface CreateProps {
  /** As replies spell it: \xNN is one byte. */
  readonly path?: string | undefined;
}

function CreateForm({ path: given }: CreateProps): JSX.Element {
  const home = useMe()?.tenant?.path ?? "";
  const path = useTyped(given ?? home, literalPath);
  const taken = usePreview("snapshotList", {}).data?.snapshots ?? [];
  // The name is fixed before the call, so a second attempt after a lost answer makes no second one.
  const name = useTyped(nameByTime("", Date.now(), []), (text) => {
    if (taken.some((one) => one.name === text.trim())) throw new UsageError("a snapshot has this name already; choose another one");
    return snapshotName(text.trim());
  });
  // An empty wish fails unless the path is a directory that this role reaches.
  const answer = usePreview(
    "policyPlan",
    path.value === undefined ? undefined : { wishes: [{ path: absolutePath(path.text), set: [], unset: [] }] },
  );
  // Without a field, nothing else shows the problem.
  const effect =
    given !== undefined && path.value === undefined ? (
      <Refused why={path.props.problem} />
    ) : (
      <Preview answer={answer}>
        {() => <p>This keeps {shown(path.value ?? "")} as it is now. It copies no data, and costs space only when files change.</p>}
      </Preview>
    );
  const run = async (): Promise<JSX.Element> => {
    const { snapshot, unflushed } = await call("snapshotCreate", { path: path.value ?? "", name: name.value ?? "" });
    return (
      <>
        <p>
          The snapshot is in .snapshots/{snapshot.name} of {shown(snapshot.path)}.
        </p>
        {unflushed.map((mount) => (
          <p key={mount.clientId}>
            The mount {shown(mountName(mount))} did not answer. The snapshot lacks the changes that it had not sent.
          </p>
        ))}
      </>
    );
  };
  return (
    <ActionForm
      effect={effect}
      command={commandLine("admin snapshot create", path.value ?? "PATH", "--name", name.value ?? "NAME")}
      isReady={isAccepted(answer) && name.value !== undefined}
      submit="Create"
      run={run}
    >
      {given === undefined && <Field label="Directory" hint={directoryHint} {...path.props} />}
      <Field label="Name" hint="Letters, digits and . _ -" {...name.props} />
    </ActionForm>
  );
}

function DeleteForm({ name }: Pick<SnapshotInfo, "name">): JSX.Element {
  // The deletion of a neighbour changes what this one frees.
  const answer = usePreview("snapshotList", { waitMs: 2_000 });
  const snapshot = answer.data?.snapshots.find((one) => one.name === name);
  const effect = ({ isCurrent }: SnapshotListReply): JSX.Element => {
    if (snapshot === undefined) return <Refused why="the snapshot is gone already" />;
    if (snapshot.isLocked) return <Refused why="retention or a legal hold locks this snapshot" />;
    return (
      <p>
        The state of {shown(snapshot.path)} from {moment(snapshot.timeMs)} is lost for good. This frees {isCurrent ? "" : "about "}
        {formatBytes(snapshot.ownBytes)}, before compression and parity.
      </p>
    );
  };
  const run = async (): Promise<string> => {
    await call("snapshotDelete", { name });
    return "The snapshot is deleted. Its space comes back in the background.";
  };
  return (
    <ActionForm
      effect={<Preview answer={answer}>{effect}</Preview>}
      command={commandLine("admin snapshot delete", name)}
      destroys={name}
      isReady={snapshot !== undefined && !snapshot.isLocked}
      submit="Delete"
      run={run}
    />
  );
}

export function SnapshotCreateAction({ path }: CreateProps): JSX.Element {
  return (
    <Action call="snapshotCreate" label="Create a snapshot" title={`Create a snapshot${path === undefined ? "" : ` of ${shown(path)}`}`}>
      <CreateForm path={path} />
    </Action>
  );
}

export function SnapshotDeleteAction({ name }: Pick<SnapshotInfo, "name">): JSX.Element {
  return (
    <Action call="snapshotDelete" label="Delete" title={`Delete the snapshot ${shown(name)}`}>
      <DeleteForm name={name} />
    </Action>
  );
}
