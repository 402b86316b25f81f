/** Creates, changes and deletes the buckets of the S3 API. The servers judge names and settings. */
import type { Bucket, BucketSettings, Tenant } from "@cfs/api";
import { counted } from "@cfs/core/format";
import { parseExpiryDays, parseOwnerId } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api.ts";
import type { RequestOf } from "../api.ts";
import { useMay, useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { shown, withTenant } from "../text.ts";
import { Check, Select, TenantSelect, useTyped } from "./fields.tsx";
import { commandLine, flagWords } from "./typed.ts";

type Place = Pick<Bucket, "tenant" | "root" | "name">;
type Wishes = Omit<RequestOf<"bucketSet">, keyof Place>;

function bucketLine(verb: string, { tenant, root, name }: Place, ...words: readonly string[]): string {
  return commandLine(`admin bucket ${verb}`, name || "NAME", ...words, ...flagWords({ tenant, root }));
}

function CreateForm({ roots }: { readonly roots: readonly string[] }): JSX.Element {
  const [name, setName] = useState("");
  const [root, setRoot] = useState(roots[0] ?? "");
  const [user, group] = [useTyped("", parseOwnerId), useTyped<number | null>("", parseOwnerId, null)];
  const [chosen, setTenant] = useState<Tenant>();
  const [hasObjectLock, setObjectLock] = useState(false);
  const [own, mayLock] = [useMe()?.tenant, useMay("bucketSet")];
  const [place, uid] = [{ tenant: (own ?? chosen)?.name ?? "", root, name }, user.value ?? 0];
  return (
    <ActionForm
      effect={`The access keys of this user can use the bucket at once.${hasObjectLock ? " Object lock and versioning stay on for good." : ""}`}
      command={bucketLine(
        "create",
        place,
        ...flagWords({ user: user.text || "USER", group: group.text }),
        ...(hasObjectLock ? ["--object-lock"] : []),
      )}
      isReady={name !== "" && user.value !== undefined && group.value !== undefined}
      submit="Create"
      run={() => call("bucketCreate", { ...place, uid, gid: group.value ?? uid, hasObjectLock }).then(() => `The bucket ${name} is ready.`)}
    >
      <Field label="Name" hint="Lower-case letters, digits and dashes" value={name} onInput={setName} />
      <Field label="User id" hint="The user of its access keys, such as 1000" {...user.props} />
      <Field label="Group id" hint="Empty for the same number" {...group.props} />
      {!own && <TenantSelect value={chosen} onInput={setTenant} />}
      {roots.length > 1 && (
        <Select label="Root of the gateways" value={root} onInput={setRoot} options={roots.map((one) => [one, shown(one)])} />
      )}
      {mayLock && <Check label="Object lock" value={hasObjectLock} onInput={setObjectLock} />}
    </ActionForm>
  );
}

const either = (value: boolean | undefined, yes: string, no: string): string => (value === undefined ? "" : value ? yes : no);

function effectOf({ hasVersioning, isPublic, expireDays, expireVersionsDays }: Wishes): string {
  const expiry = (what: string, days: number | undefined, since: string): string => {
    if (days === undefined) return "";
    return days === 0
      ? `Gateways keep all ${what}.`
      : `Gateways delete ${what} ${counted(days, "day")} after they were ${since}, also those that exist now.`;
  };
  const sentences = [
    either(
      hasVersioning,
      "The bucket keeps what S3 clients replace or delete.",
      "The bucket keeps no new versions. Those that exist stay.",
    ),
    either(
      isPublic,
      "Everybody who reaches a gateway can read its objects without a key, except those with aws:kms or SSE-C.",
      "A read needs a key, also for objects with a public ACL.",
    ),
    expiry("objects", expireDays, "written"),
    expiry("old versions", expireVersionsDays, "replaced"),
  ];
  return sentences.filter(Boolean).join(" ");
}

function SettingsForm({ place, old }: { readonly place: Place; readonly old: BucketSettings }): JSX.Element {
  const [hasVersioning, setVersioning] = useState(old.versioning === "Enabled");
  const [isPublic, setPublic] = useState(old.access === "public");
  const [keepsAcls, setKeepsAcls] = useState(true);
  const objects = useTyped(String(old.expireDays || ""), parseExpiryDays, 0);
  const versions = useTyped(String(old.expireVersionsDays || ""), parseExpiryDays, 0);
  // Only what the person has changed, so that the change of somebody else stays.
  const wishes: Wishes = {
    ...(hasVersioning !== (old.versioning === "Enabled") && { hasVersioning }),
    ...((isPublic !== (old.access === "public") || !keepsAcls) && { isPublic }),
    ...(objects.value !== undefined && objects.value !== old.expireDays && { expireDays: objects.value }),
    ...(versions.value !== undefined && versions.value !== old.expireVersionsDays && { expireVersionsDays: versions.value }),
  };
  const flags = flagWords({
    versioning: either(wishes.hasVersioning, "on", "off"),
    access: either(wishes.isPublic, "public", "private"),
    "expire-days": String(wishes.expireDays ?? ""),
    "expire-versions-days": String(wishes.expireVersionsDays ?? ""),
  });
  return (
    <ActionForm
      effect={effectOf(wishes) || "Nothing is changed yet."}
      command={bucketLine("set", place, ...flags)}
      destroys={
        wishes.hasVersioning === false || wishes.isPublic || wishes.expireDays || wishes.expireVersionsDays ? place.name : undefined
      }
      isReady={flags.length > 0 && objects.value !== undefined && versions.value !== undefined}
      submit="Save"
      run={() => call("bucketSet", { ...place, ...wishes }).then(() => "The settings are in force.")}
    >
      {old.hasObjectLock ? (
        <small>Object lock keeps versioning on.</small>
      ) : (
        <Check label="Keep versions" value={hasVersioning} onInput={setVersioning} />
      )}
      {old.access === "custom" ? (
        <small>An S3 client has set who has access. Change that there.</small>
      ) : (
        <Check label="Everybody may read" value={isPublic} onInput={setPublic} />
      )}
      {old.access === "per-object" && !isPublic && (
        <Check label="Objects with a public ACL stay public" value={keepsAcls} onInput={setKeepsAcls} />
      )}
      {old.hasCustomRules ? (
        <small>An S3 client has set lifecycle rules. Change them there.</small>
      ) : (
        <>
          <Field label="Days until objects expire" hint="Empty for never" {...objects.props} />
          <Field label="Days until old versions expire" hint="Empty for never" {...versions.props} />
        </>
      )}
    </ActionForm>
  );
}

export function BucketCreateAction({ roots }: { readonly roots: readonly string[] }): JSX.Element {
  return (
    <Action call="bucketCreate" label="Create a bucket" title="Create a bucket">
      <CreateForm roots={roots} />
    </Action>
  );
}

export function BucketActions({ tenant, root, name, path, settings }: Bucket): JSX.Element {
  const place = { tenant, root, name };
  return (
    <>
      {settings !== null && (
        <Action call="bucketSet" label="Settings" title={`Settings of the bucket ${withTenant(place)}`}>
          <SettingsForm place={place} old={settings} />
        </Action>
      )}
      <Action call="bucketDelete" label="Delete" title={`Delete the bucket ${withTenant(place)}`}>
        <ActionForm
          effect={`The bucket ${shown(path)} goes, with its settings and unfinished uploads. The servers refuse this while it has an object or a version.`}
          command={bucketLine("delete", place)}
          destroys={name}
          submit="Delete"
          run={() => call("bucketDelete", place).then(() => "The bucket is deleted.")}
        />
      </Action>
    </>
  );
}
