/** Maintenance, drain and removal of a server, or of all servers of its host. */
import type { Node } from "@cfs/api";
import { counted } from "@cfs/core/format";
import { hostNameOf, parseGrace } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { useId, useState } from "preact/hooks";
import { call, useHealth, useNodes, usePoll } from "../api.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { Loaded } from "../parts/panel.tsx";
import { duration, sentence, shown } from "../text.ts";
import { AddDriveAction } from "./drives.tsx";
import { Check, useTyped } from "./fields.tsx";
import { Following, moveText } from "./moves.tsx";
import { isAccepted, Preview, Refused, usePreview } from "./preview.tsx";
import { commandLine } from "./typed.ts";

interface ServerProps {
  readonly number: number;
}

interface Chosen {
  readonly nodes: readonly Node[];
  readonly servers: readonly number[];
  /** "Server 3" or "Host n1". */
  readonly name: string;
  /** For the command. */
  readonly word: string | number;
  readonly field: JSX.Element | null;
}

function useChosen(number: number): Chosen {
  const all = useNodes().data?.nodes ?? [];
  const [isWhole, setWhole] = useState(false);
  const own = all.filter((node) => node.number === number);
  const host = own.map(hostNameOf)[0] ?? "";
  const mates = all.filter((node) => hostNameOf(node) === host);
  // Each rack may have a host of this name, and a command takes digits for the number of a server.
  const places = new Set(mates.map(({ labels }) => labels.filter((label) => /^(?:zone|rack)=/.test(label)).join()));
  const isHost = mates.length > 1 && places.size === 1 && /^[a-z]/i.test(host);
  const field = isHost ? (
    <Check label={`All ${mates.length} servers of the host ${shown(host)}`} value={isWhole} onInput={setWhole} />
  ) : null;
  if (isHost && isWhole) return { nodes: mates, servers: mates.map((node) => node.number), name: `Host ${shown(host)}`, word: host, field };
  return { nodes: own, servers: [number], name: `Server ${number}`, word: number, field };
}

/** The first call covers all, unless the coordinator runs 0.2.0, which ignores `others`. */
async function forEach(
  servers: readonly number[],
  change: (chosen: { number: number; others: number[] }) => Promise<unknown>,
): Promise<void> {
  for (const [at, number] of servers.entries()) await change({ number, others: servers.slice(at + 1) });
}

function HandOver({ servers, name }: Pick<Chosen, "servers" | "name">): JSX.Element {
  return (
    <Loaded answer={usePoll([useId()], (signal) => call("maintenanceList", {}, signal), { everyMs: 1_000 })}>
      {(reply) => {
        const own = reply.servers.filter(({ number }) => servers.includes(number));
        const shardCount = own.reduce((sum, { leads }) => sum + leads, 0);
        if (own.length < servers.length) return <p>The maintenance has ended.</p>;
        if (shardCount > 0)
          return (
            <p>
              {name} still serves {counted(shardCount, "shard")}. Do not stop it yet.
            </p>
          );
        if (reply.risk !== "") return <p>Programs may wait if you stop it now. {sentence(reply.risk)}</p>;
        return (
          <p>
            {name} is in maintenance, and {own.some(({ isUp }) => isUp) ? "you can stop it" : "is down"}.
          </p>
        );
      }}
    </Loaded>
  );
}

function MaintenanceForm({ number }: ServerProps): JSX.Element {
  const { nodes, servers, name, word, field } = useChosen(number);
  const time = useTyped("2h", parseGrace);
  const mayFail = useHealth().data?.verdict.mayFail;
  const answer = usePreview("preview", { change: "maintenance", servers });
  const shardCount = nodes.reduce((sum, { leads }) => sum + leads, 0);
  const effect = (): JSX.Element => (
    <>
      <p>
        {name} hands {counted(shardCount, "shard")} over. It may then be off for{" "}
        {time.value === undefined ? "that time" : duration(time.value)}, and no data moves.
      </p>
      {mayFail && <p>What may fail now without a loss: {shown(mayFail.text)}. While it is off, it counts as failed.</p>}
      {nodes.some(({ isSelf }) => isSelf) && <p>It serves this page. When it stops, go on at another server.</p>}
    </>
  );
  const run = async (): Promise<JSX.Element> => {
    await forEach(servers, (chosen) => call("maintenanceStart", { ...chosen, durationSec: Math.ceil((time.value ?? 0) / 1000) }));
    return <HandOver servers={servers} name={name} />;
  };
  return (
    <ActionForm
      effect={<Preview answer={answer}>{effect}</Preview>}
      command={commandLine("admin maintenance start", word, "--for", time.text)}
      isReady={isAccepted(answer) && time.value !== undefined}
      submit="Start maintenance"
      run={run}
    >
      <Field label="Duration" hint="It ends by itself after this time, up to 7d" {...time.props} />
      {field}
    </ActionForm>
  );
}

function EndMaintenanceForm({ number }: ServerProps): JSX.Element {
  const { nodes, servers, name, word, field } = useChosen(number);
  const isUp = nodes.every(({ state }) => state === "NODE_UP");
  const effect = isUp ? `${name} takes its share of the work again.` : `${name} is down. Start it, or the others rebuild its data.`;
  const run = async (): Promise<string> => {
    await Promise.all(servers.map((one) => call("maintenanceStop", { number: one })));
    return `${name} is out of maintenance.`;
  };
  return (
    <ActionForm effect={effect} command={commandLine("admin maintenance stop", word)} submit="End maintenance" run={run}>
      {field}
    </ActionForm>
  );
}

function DrainForm({ number }: ServerProps): JSX.Element {
  const { servers, name, word, field } = useChosen(number);
  const answer = usePreview("preview", { change: "drain", servers });
  const effect = (
    <Preview answer={answer}>
      {(reply) => (
        <p>
          {name} gives its data and its votes away. {moveText(reply)} The data keeps its redundancy all the time, and you can undo the
          drain.
        </p>
      )}
    </Preview>
  );
  const run = async (): Promise<JSX.Element> => {
    await forEach(servers, (chosen) => call("nodeDrain", chosen));
    return <Following nodes={servers} done="Somebody has ended the drain." />;
  };
  return (
    <ActionForm effect={effect} command={commandLine("admin node drain", word)} isReady={isAccepted(answer)} submit="Drain" run={run}>
      {field}
    </ActionForm>
  );
}

function UndrainForm({ number }: ServerProps): JSX.Element {
  const { servers, name, word, field } = useChosen(number);
  const run = async (): Promise<string> => {
    await forEach(servers, (chosen) => call("nodeDrain", { ...chosen, undo: true }));
    return `${name} takes data again.`;
  };
  return (
    <ActionForm
      effect={`${name} gets new data again. It gets its full share only by a rebalance.`}
      command={commandLine("admin node undrain", word)}
      submit="Undo drain"
      run={run}
    >
      {field}
    </ActionForm>
  );
}

function RemoveForm({ number }: ServerProps): JSX.Element {
  const { nodes, servers, name, word, field } = useChosen(number);
  // It would lose its access in the middle of the call.
  const isSelf = nodes.some((node) => node.isSelf);
  const answer = usePreview("preview", isSelf ? undefined : { change: "remove-node", servers });
  const effect = isSelf ? (
    <Refused why="this server serves the page" next="open the dashboard of another server, or use the command" />
  ) : (
    <Preview answer={answer}>
      {(reply) => (
        <p>
          {name} leaves the cluster, and can never come back. {moveText(reply)}
        </p>
      )}
    </Preview>
  );
  const run = async (): Promise<JSX.Element> => {
    await forEach(servers, (chosen) => call("nodeRemove", chosen));
    return <Following nodes={servers} done={`${name} is removed, and the others have its data.`} />;
  };
  return (
    <ActionForm
      effect={effect}
      command={commandLine("admin node remove", word)}
      destroys={name.toLowerCase()}
      isReady={isAccepted(answer)}
      submit="Remove"
      run={run}
    >
      {field}
    </ActionForm>
  );
}

export function RemoveServerAction({ number }: ServerProps): JSX.Element {
  return (
    <Action call="nodeRemove" label="Remove" title={`Remove server ${number}`}>
      <RemoveForm number={number} />
    </Action>
  );
}

export function ServerActions({ node: { number, state, isDraining, maintenanceUntilSec } }: { readonly node: Node }): JSX.Element {
  return (
    <div class="actions">
      {maintenanceUntilSec > 0 ? (
        <Action call="maintenanceStop" label="End maintenance" title={`End maintenance of server ${number}`}>
          <EndMaintenanceForm number={number} />
        </Action>
      ) : (
        <Action call="maintenanceStart" label="Maintenance" title={`Maintenance of server ${number}`}>
          <MaintenanceForm number={number} />
        </Action>
      )}
      {isDraining ? (
        <Action call="nodeDrain" label="Undo drain" title={`Undo drain of server ${number}`}>
          <UndrainForm number={number} />
        </Action>
      ) : (
        <Action call="nodeDrain" label="Drain" title={`Drain server ${number}`}>
          <DrainForm number={number} />
        </Action>
      )}
      {state === "NODE_UP" ? <AddDriveAction node={number} /> : <RemoveServerAction number={number} />}
    </div>
  );
}
