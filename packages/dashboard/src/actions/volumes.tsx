/** Creates, resizes, copies and deletes block volumes. The servers judge names and sizes. */
import type { Tenant, Volume } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import { nameByTime, parseVolumeSize } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { moment, withTenant } from "../text.ts";
import { Select, TenantSelect, useTyped } from "./fields.tsx";
import { commandLine } from "./typed.ts";

/**
 * `cfs volume` takes the tenant from the certificate of its machine. Elsewhere the line would hit
 * another volume of that name, so for a tenant it is a comment.
 */
function volumeLine(tenant: string, verb: string, ...words: readonly string[]): string {
  return (tenant === "" ? "" : `# on a machine of the tenant ${tenant}: `) + commandLine(`volume ${verb}`, ...words);
}

function snapshotOptions({ name, snapshots }: Volume): (readonly [string, string])[] {
  return snapshots.toReversed().map((one) => [`${name}@${one.name}`, `The snapshot ${one.name} of ${moment(one.timeMs)}`]);
}

function CreateForm(): JSX.Element {
  const [name, setName] = useState("");
  const size = useTyped("", parseVolumeSize);
  const [chosen, setTenant] = useState<Tenant>();
  const own = useMe()?.tenant;
  const [tenant, sizeBytes] = [(own ?? chosen)?.name ?? "", size.value ?? 0];
  return (
    <ActionForm
      effect="The volume takes space only for what is written. NBD gateways serve it at once."
      command={volumeLine(tenant, "create", name || "NAME", "--size", size.text.trim() || "SIZE")}
      isReady={name !== "" && size.value !== undefined}
      submit="Create"
      run={() =>
        call("volumeChange", { verb: "create", tenant, name, sizeBytes }).then(() => `The volume ${name} has ${formatBytes(sizeBytes)}.`)
      }
    >
      <Field label="Name" value={name} onInput={setName} />
      <Field label="Size" hint="Such as 20G" {...size.props} />
      {!own && <TenantSelect value={chosen} onInput={setTenant} />}
    </ActionForm>
  );
}

function ResizeForm({ tenant, name, sizeBytes: oldBytes }: Volume): JSX.Element {
  const size = useTyped("", parseVolumeSize);
  const sizeBytes = size.value ?? 0;
  return (
    <ActionForm
      effect={`The volume has ${formatBytes(oldBytes)}, and can never shrink. Its client sees the new size when it connects again.`}
      command={volumeLine(tenant, "resize", name, "--size", size.text.trim() || "SIZE")}
      isReady={size.value !== undefined}
      submit="Resize"
      run={() =>
        call("volumeChange", { verb: "resize", tenant, name, sizeBytes }).then(
          () => `The volume has ${formatBytes(sizeBytes)}. Now grow its file system.`,
        )
      }
    >
      <Field label="New size" hint="Such as 50G" {...size.props} />
    </ActionForm>
  );
}

function SnapshotForm({ tenant, name }: Volume): JSX.Element {
  const [snapshot, setSnapshot] = useState<string>(() => nameByTime("", Date.now(), []));
  return (
    <ActionForm
      effect="The snapshot keeps what the volume holds now, as after a power cut. Its client can go on writing."
      command={volumeLine(tenant, "snapshot", `${name}@${snapshot || "NAME"}`)}
      isReady={snapshot !== ""}
      submit="Create"
      run={() =>
        call("volumeChange", { verb: "snapshot", tenant, name, snapshot }).then(() => `Clients can read it as ${name}@${snapshot}.`)
      }
    >
      <Field label="Name of the snapshot" value={snapshot} onInput={setSnapshot} />
    </ActionForm>
  );
}

function CloneForm(volume: Volume): JSX.Element {
  const { tenant } = volume;
  const [name, setName] = useState("");
  const [source, setSource] = useState(volume.name);
  return (
    <ActionForm
      effect="The new volume shares the data of its source, and takes space only for what changes."
      command={volumeLine(tenant, "clone", source, name || "NAME")}
      isReady={name !== ""}
      submit="Clone"
      run={() => call("volumeChange", { verb: "clone", tenant, name, source }).then(() => `The volume ${name} has the data of ${source}.`)}
    >
      <Field label="Name of the new volume" value={name} onInput={setName} />
      <Select label="From" value={source} onInput={setSource} options={[[volume.name, "What it holds now"], ...snapshotOptions(volume)]} />
    </ActionForm>
  );
}

function RollbackForm(volume: Volume): JSX.Element {
  const { tenant, name } = volume;
  const options = snapshotOptions(volume);
  const [source, setSource] = useState(options[0]?.[0] ?? "");
  const snapshot = source.slice(name.length + 1);
  return (
    <ActionForm
      effect="What the volume holds now goes for good, unless you make a snapshot first. All its snapshots stay. It must be detached."
      command={volumeLine(tenant, "rollback", source)}
      destroys={name}
      submit="Roll back"
      run={() => call("volumeRollback", { tenant, name, snapshot }).then(() => `The volume has the data and the size of ${source}.`)}
    >
      <Select label="To" value={source} onInput={setSource} options={options} />
    </ActionForm>
  );
}

function DeleteForm(volume: Volume): JSX.Element {
  const { tenant, snapshotCount, usedBytes } = volume;
  const [name, setName] = useState(volume.name);
  const isWhole = name === volume.name;
  const withSnapshots = isWhole && snapshotCount > 0;
  const whole = `The volume${snapshotCount > 0 ? ` with its ${counted(snapshotCount, "snapshot")}` : ""}`;
  return (
    <ActionForm
      effect={
        isWhole
          ? `${whole} goes for good. It holds ${formatBytes(usedBytes)}. Its clones stay.`
          : "The snapshot goes for good. The volume and all clones stay."
      }
      command={volumeLine(tenant, "delete", name, ...(withSnapshots ? ["--snapshots"] : []))}
      destroys={name}
      submit="Delete"
      run={() => call("volumeDelete", { tenant, name, withSnapshots }).then(() => `${name} is deleted.`)}
    >
      {snapshotCount > 0 && (
        <Select label="What" value={name} onInput={setName} options={[[volume.name, whole], ...snapshotOptions(volume)]} />
      )}
    </ActionForm>
  );
}

export function VolumeCreateAction(): JSX.Element {
  return (
    <Action call="volumeChange" label="Create a volume" title="Create a volume">
      <CreateForm />
    </Action>
  );
}

export function VolumeActions({ volume }: { readonly volume: Volume }): JSX.Element {
  const isReady = volume.state === "ready";
  const actions = [
    ["Resize", "volumeChange", ResizeForm, isReady],
    ["Snapshot", "volumeChange", SnapshotForm, isReady],
    ["Clone", "volumeChange", CloneForm, isReady],
    ["Roll back", "volumeRollback", RollbackForm, isReady && volume.snapshots.length > 0],
    // Without its record, the form could not say what goes.
    ["Delete", "volumeDelete", DeleteForm, volume.state !== "unknown"],
  ] as const;
  return (
    <>
      {actions.map(
        ([label, name, Form, isOffered]) =>
          isOffered && (
            <Action key={label} call={name} label={label} title={`${label} the volume ${withTenant(volume)}`}>
              <Form {...volume} />
            </Action>
          ),
      )}
    </>
  );
}
