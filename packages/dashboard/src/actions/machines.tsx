/** Lets a server or a client in: makes its token, and shows the command for that machine. */
import type { Tenant } from "@cfs/api";
import { parseDuration, tenantGrant, UsageError, within } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call, useCall, useNodes } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { Command } from "../parts/command.tsx";
import { duration, shown } from "../text.ts";
import { Select, TenantSelect, useTyped } from "./fields.tsx";
import { absolutePath, commandLine } from "./typed.ts";

const roles = {
  user: ["Mounts", "mounts the file system, and its root user is nobody there"],
  root: ["Mounts, with root", "mounts the file system, and its root user is root there"],
  viewer: ["Viewer", "looks at the cluster, sees no file names, and cannot mount"],
  operator: ["Operator", "makes the changes that destroy nothing, and cannot mount"],
  admin: ["Administrator", "can change and destroy everything"],
  "tenant-admin": ["Administrator of a tenant", "manages the snapshots, trash, keys and settings of one tenant, and cannot mount"],
} as const;
type Role = keyof typeof roles;

const drivesMax = 256;
const parseLifetime = within(parseDuration, "1s", "7d");

function driveWords(text: string): string[] {
  const paths = text.trim().split(/(?:\s*,\s*|\s+)(?=\/)/);
  if (paths.length > drivesMax) throw new UsageError(`name ${drivesMax} drives at most`);
  return paths.flatMap((path) => ["--data", absolutePath(path)]);
}

/** The shell runs `echo` itself, so no list of processes shows the token. */
async function invite(
  role: "ROLE_NODE" | "ROLE_CLIENT",
  grants: readonly string[],
  command: string,
  lifetimeMs: number,
): Promise<JSX.Element> {
  const { token } = await call("tokenCreate", { role, grants, ttlSeconds: Math.ceil(lifetimeMs / 1000) });
  return (
    <>
      <p>Run this on the new machine. It works once, within {duration(lifetimeMs)}, and is not shown again.</p>
      <Command text={`echo ${token} | ${command}`} />
    </>
  );
}

function ServerForm(): JSX.Element {
  const drives = useTyped("", driveWords);
  const keyFile = useTyped("", absolutePath, "");
  const lifetime = useTyped("1h", parseLifetime);
  const isEncrypted = useCall("encryptionStatus", {}, { everyMs: 60_000 }).data?.drives.some(({ keyIds }) => keyIds.length > 0) ?? false;
  const join = commandLine("server join --token -", ...(drives.value ?? []), ...(keyFile.value ? ["--drive-key-file", keyFile.value] : []));
  const effect = (
    <>
      <p>You get a command with a token. Whoever runs it starts a server, which stores data and can read all files.</p>
      <p>
        That server cannot issue certificates: the secret of the authority never passes a browser. For one that can, and that systemd runs,
        use <code>cfs setup token</code> on a server.
      </p>
    </>
  );
  return (
    <ActionForm
      effect={effect}
      command={commandLine("admin token create --node --ttl", lifetime.text)}
      isReady={drives.value !== undefined && lifetime.value !== undefined && (!isEncrypted || Boolean(keyFile.value))}
      submit="Create the command"
      run={() => invite("ROLE_NODE", [], join, lifetime.value ?? 0)}
    >
      <Field label="Drives" hint="Empty directories of the new machine, such as /srv/d1 /srv/d2" {...drives.props} />
      {isEncrypted && (
        <Field label="Key file" hint="This cluster encrypts its drives. The file lies on the new machine" {...keyFile.props} />
      )}
      <Field label="Valid for" hint="Up to 7d" {...lifetime.props} />
    </ActionForm>
  );
}

/** A call names a tenant by its id, and a command by its name. */
function grantsOf(role: Role, tenant: Tenant | undefined): { readonly grants: string[]; readonly words: string[] } {
  if (role === "tenant-admin") return { grants: [`${role}:${tenant?.id}`], words: ["--grant", `${role}:${tenant?.name ?? "NAME"}`] };
  const grants = role === "user" ? [] : [role];
  const words = grants.flatMap((grant) => ["--grant", grant]);
  return tenant === undefined
    ? { grants, words }
    : { grants: [...grants, tenantGrant(tenant.id)], words: [...words, "--tenant", tenant.name] };
}

function ClientForm(): JSX.Element {
  const [role, setRole] = useState<Role>("user");
  const [chosen, setTenant] = useState<Tenant>();
  const mountpoint = useTyped("/mnt/cfs", absolutePath);
  const lifetime = useTyped("1h", parseLifetime);
  const mounts = role === "user" || role === "root";
  const hasTenant = mounts || role === "tenant-admin";
  const tenant = hasTenant ? chosen : undefined;
  const { grants, words } = grantsOf(role, tenant);
  const enter = mounts ? commandLine("setup mount --token -", mountpoint.value ?? "") : "cfs enrol --token -";
  const isComplete = mounts ? mountpoint.value !== undefined : !hasTenant || tenant !== undefined;
  const reach = tenant === undefined ? "" : ` It reaches only ${shown(tenant.path)}.`;
  return (
    <ActionForm
      effect={`You get a command with a token. The machine that runs it ${roles[role][1]}.${reach}`}
      command={commandLine("admin token create --client", ...words, "--ttl", lifetime.text)}
      isReady={isComplete && lifetime.value !== undefined}
      submit="Create the command"
      run={() => invite("ROLE_CLIENT", grants, enter, lifetime.value ?? 0)}
    >
      <Select label="Role" value={role} onInput={setRole} options={Object.entries(roles).map(([word, [text]]) => [word as Role, text])} />
      {hasTenant && <TenantSelect value={tenant} onInput={setTenant} />}
      {mounts && <Field label="Mount point" hint="The command needs root, and has systemd mount it at each boot" {...mountpoint.props} />}
      <Field label="Valid for" hint="Up to 7d" {...lifetime.props} />
    </ActionForm>
  );
}

function WithoutTokens(): JSX.Element {
  const address = useNodes().data?.nodes.find(({ isSelf }) => isSelf)?.address ?? "HOST:PORT";
  return (
    <div class="form">
      <p>This cluster has no certificates, so a new server or client needs no token.</p>
      <Command text={commandLine("server join --data DIR --seed", address)} />
      <Command text="cfs mount /mnt/cfs" />
      <form method="dialog" class="buttons">
        <button class="button">Close</button>
      </form>
    </div>
  );
}

export function NewMachinesPanel(): JSX.Element | null {
  const me = useMe();
  if (me?.role !== "admin") return null;
  if (!me.calls.includes("tokenCreate"))
    return (
      <div class="actions page">
        <Action call="nodeList" label="Add a server or a client" title="Add a server or a client">
          <WithoutTokens />
        </Action>
      </div>
    );
  return (
    <div class="actions page">
      <Action call="tokenCreate" label="Add a server" title="Add a server">
        <ServerForm />
      </Action>
      <Action call="tokenCreate" label="Add a client" title="Add a client">
        <ClientForm />
      </Action>
    </div>
  );
}
