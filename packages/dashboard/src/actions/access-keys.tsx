/** Creates and revokes the access keys of the S3 API. A secret lives only as long as its dialog. */
import type { AccessKey, Tenant } from "@cfs/api";
import { parseOwnerId, UsageError } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { Command } from "../parts/command.tsx";
import { shown, userName } from "../text.ts";
import { Check, TenantSelect, useTyped } from "./fields.tsx";
import { commandLine, flagWords } from "./typed.ts";

const groupsMax = 64;

function parseGroups(text: string): number[] {
  const words = text.split(/[\s,]+/).filter(Boolean);
  if (words.length > groupsMax) throw new UsageError(`a key has ${groupsMax} groups at most`);
  return words.map(parseOwnerId);
}

function CreateForm(): JSX.Element {
  const [name, setName] = useState("");
  const user = useTyped("", parseOwnerId);
  const typedGroups = useTyped("", parseGroups, []);
  const [chosen, setTenant] = useState<Tenant>();
  const [isReadOnly, setReadOnly] = useState(false);
  const own = useMe()?.tenant;
  const tenant = (own ?? chosen)?.name ?? "";
  const uid = user.value ?? 0;
  const [gid = uid, ...groups] = typedGroups.value ?? [];
  const isReady = user.value !== undefined && typedGroups.value !== undefined;
  const reach = tenant === "" ? "all buckets" : `the buckets of tenant ${tenant}`;
  const effect = `Whoever has the key ${isReadOnly ? "reads" : "reads, writes and deletes"} in ${reach}, as ${userName(uid)} with the groups ${[gid, ...groups].join(", ")}.`;
  const words = [
    ...(typedGroups.value ?? []).flatMap((one) => ["--group", one]),
    ...flagWords({ tenant, name }),
    ...(isReadOnly ? ["--read-only"] : []),
  ];
  const run = async (): Promise<JSX.Element> => {
    const { key, secretKey } = await call("keyCreate", { name: name.trim(), uid, gid, groups, tenant, isReadOnly });
    return (
      <>
        <strong>Copy the secret key now. Nothing shows it again.</strong>
        <div class="field">
          Access key
          <Command text={key.accessKey} what="access key" />
        </div>
        <div class="field">
          Secret key
          <Command text={secretKey} what="secret key" />
        </div>
      </>
    );
  };
  return (
    <ActionForm
      effect={isReady ? effect : "Fill in the fields to see the effect."}
      command={commandLine("admin key create --user", user.value ?? "USER", ...words)}
      isReady={isReady}
      submit="Create"
      run={run}
    >
      <Field label="Name" hint="What the key is for" value={name} onInput={setName} />
      <div class="fields">
        <Field label="User id" hint="A number, such as 1000" {...user.props} />
        <Field label="Group ids" hint="Empty for the same number" {...typedGroups.props} />
      </div>
      {!own && <TenantSelect value={chosen} onInput={setTenant} />}
      <Check label="Read only" value={isReadOnly} onInput={setReadOnly} />
    </ActionForm>
  );
}

export function KeyCreateAction(): JSX.Element {
  return (
    <Action call="keyCreate" label="Create a key" title="Create a key">
      <CreateForm />
    </Action>
  );
}

export function KeyRevokeAction({ accessKey, name, uid }: AccessKey): JSX.Element {
  const run = async (): Promise<string> => {
    await call("keyRevoke", { accessKey });
    return "The key is revoked.";
  };
  return (
    <Action call="keyRevoke" label="Revoke" title={`Revoke the key ${accessKey}`}>
      <ActionForm
        effect={`Within 5 seconds, all gateways refuse the key ${shown(name)} of ${userName(uid)} for good. Its objects stay.`}
        command={commandLine("admin key revoke", accessKey)}
        destroys={name.trim() || accessKey}
        submit="Revoke"
        run={run}
      />
    </Action>
  );
}
