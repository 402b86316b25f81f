/** Creates, limits and removes tenants. */
import type { Tenant, TenantLimits } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import { firstPage } from "@cfs/core/paging";
import { limitReaders, problemOfLimits, settingNamed } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { call } from "../api.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { mountName, sentence, shown } from "../text.ts";
import { directoryHint, useTyped } from "./fields.tsx";
import { isAccepted, Preview, usePreview } from "./preview.tsx";
import { commandLine, flagWords, literalPath } from "./typed.ts";

interface TenantProps {
  readonly tenant: Tenant;
}

interface TypedLimits {
  /** Null while one is wrong. */
  readonly limits: TenantLimits | null;
  readonly text: string;
  readonly words: readonly string[];
  readonly fields: JSX.Element;
}

const namedMountsMax = 10;

function limitsText({ bytesPerSec, opsPerSec, weight, latencyMs }: TenantLimits): string {
  const rates = [bytesPerSec && `${formatBytes(bytesPerSec)}/s`, opsPerSec && `${formatCount(opsPerSec)} operations/s`].filter(Boolean);
  const share = `On a busy server they have the weight ${weight || 100}${latencyMs > 0 ? `, and a target of ${latencyMs} ms` : ""}.`;
  return `Its machines ${rates.length === 0 ? "have no limit" : `together get up to ${rates.join(" and ")}`}. ${share}`;
}

function useLimits(old: TenantLimits | null): TypedLimits {
  // Unlike formatBytes, this does not round, so a field that nobody touches keeps its value.
  const rate = useTyped(old?.bytesPerSec ? settingNamed("quota.bytes").type.format(old.bytesPerSec) : "", limitReaders.rate, 0);
  const ops = useTyped(old?.opsPerSec ? String(old.opsPerSec) : "", limitReaders.ops, 0);
  const weight = useTyped(old?.weight ? String(old.weight) : "", limitReaders.weight, 0);
  const latency = useTyped(old?.latencyMs ? `${old.latencyMs}ms` : "", limitReaders.latency, 0);
  const all = Object.entries({ rate, ops, weight, latency });
  const limits = { bytesPerSec: rate.value ?? 0, opsPerSec: ops.value ?? 0, weight: weight.value ?? 0, latencyMs: latency.value ?? 0 };
  const problem = all.some(([, { value }]) => value === undefined) ? "correct the marked field" : problemOfLimits(limits);
  return {
    limits: problem === null ? limits : null,
    text: problem === null ? limitsText(limits) : sentence(problem),
    // The command keeps a limit that it does not name.
    words: flagWords(Object.fromEntries(all.map(([name, { text }]) => [name, text.trim() || (old === null ? "" : "none")]))),
    fields: (
      <div class="fields">
        <Field label="Rate limit" hint="Such as 500M; empty for none" {...rate.props} />
        <Field label="Operations limit" hint="Each second; empty for none" {...ops.props} />
        <Field label="Weight" hint="Its share of a busy server; 100 is usual" {...weight.props} />
        <Field label="Latency target" hint="Such as 20ms; empty for none" {...latency.props} />
      </div>
    ),
  };
}

function CreateForm(): JSX.Element {
  const name = useTyped("", (text) => text.trim());
  const path = useTyped("", literalPath);
  const { limits, text, words, fields } = useLimits(null);
  const tenant = { name: name.value ?? "NAME", path: path.value ?? "PATH" };
  const answer = usePreview("preview", name.value && path.value ? { change: "create-tenant", ...tenant } : undefined);
  const effect = (
    <Preview answer={answer}>
      {() => (
        <p>
          The tenant reaches only {shown(tenant.path)}, with the files that are there. {text}
        </p>
      )}
    </Preview>
  );
  const run = async (): Promise<string> => {
    await call("tenantCreate", { ...tenant, limits });
    return `Tenant ${tenant.name} has ${shown(tenant.path)}. “Add a client” lets one of its machines in.`;
  };
  return (
    <ActionForm
      effect={effect}
      command={commandLine("admin tenant create", tenant.name, "--path", tenant.path, ...words)}
      isReady={isAccepted(answer) && limits !== null}
      submit="Create"
      run={run}
    >
      <Field label="Name" hint="Up to 63 letters, digits and . _ -" {...name.props} />
      <Field label="Directory" hint={directoryHint} {...path.props} />
      {fields}
    </ActionForm>
  );
}

function LimitsForm({ tenant: { name, limits: old } }: TenantProps): JSX.Element {
  const { limits, text, words, fields } = useLimits(old);
  const run = async (): Promise<string> => {
    await call("tenantSet", { name, limits });
    return `The limits are saved. ${text}`;
  };
  return (
    <ActionForm effect={text} command={commandLine("admin tenant set", name, ...words)} isReady={limits !== null} submit="Save" run={run}>
      {fields}
    </ActionForm>
  );
}

function RemoveForm({ tenant: { id, name, path } }: TenantProps): JSX.Element {
  const answer = usePreview("clientList", { tenantId: id, page: { ...firstPage, limit: namedMountsMax } });
  const machineCount = usePreview("tenantList", {}).data?.tenants.find((one) => one.id === id)?.machineCount;
  const keys = usePreview("keyList", {}).data?.keys.filter(({ tenant }) => tenant === name);
  const mounts = answer.data?.clients ?? [];
  const mountCount = answer.data?.page?.matchCount ?? mounts.length;
  const effect = (): JSX.Element => (
    <>
      <p>
        This ends the access of {machineCount === undefined ? "its machines" : counted(machineCount, "machine")} and{" "}
        {keys === undefined ? "its S3 keys" : counted(keys.length, "S3 key")}. The files in {shown(path)} stay.
      </p>
      <p>
        {mounts.length === 0
          ? "It has no mounts now."
          : `${counted(mountCount, "mount ends", "mounts end")} at once, and unsent changes are lost:`}
      </p>
      {mounts.length > 0 && (
        <p>
          {mounts.map(mountName).join(", ")}
          {mountCount > mounts.length && ", …"}
        </p>
      )}
    </>
  );
  const run = async (): Promise<string> => {
    await call("tenantRemove", { name });
    return `Tenant ${name} is removed. Its files stay.`;
  };
  return (
    <ActionForm
      effect={<Preview answer={answer}>{effect}</Preview>}
      command={commandLine("admin tenant remove", name)}
      destroys={name}
      isReady={answer.isSuccess}
      submit="Remove"
      run={run}
    />
  );
}

export function TenantCreateAction(): JSX.Element {
  return (
    <Action call="tenantCreate" label="Create a tenant" title="Create a tenant">
      <CreateForm />
    </Action>
  );
}

export function TenantActions({ tenant }: TenantProps): JSX.Element {
  return (
    <>
      <Action call="tenantSet" label="Limits" title={`Limits of the tenant ${shown(tenant.name)}`}>
        <LimitsForm tenant={tenant} />
      </Action>
      <Action call="tenantRemove" label="Remove" title={`Remove the tenant ${shown(tenant.name)}`}>
        <RemoveForm tenant={tenant} />
      </Action>
    </>
  );
}
