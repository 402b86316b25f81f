/** Says that the server of this page is gone, and leads to the dashboards of the others. */
import { shellWord } from "@cfs/core/shown-text";
import type { SpareLink } from "@cfs/server";
import { keepPreviousData, useQuery } from "@tanstack/preact-query";
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { post, useNodes } from "./api.ts";
import { Command } from "./parts/command.tsx";
import { Icon } from "./parts/icon.tsx";
import { clockTime } from "./text.ts";

/** Far below the life of a link. */
const sparesEveryMs = 180_000;
const serversMax = 4;

export function SilenceNotice(): JSX.Element | null {
  const nodes = useNodes();
  const others = nodes.data?.nodes.filter(({ isSelf, state }) => !isSelf && state === "NODE_UP") ?? [];
  const spares = useQuery({
    queryKey: ["spare-links", others.map(({ number }) => number)],
    queryFn: () => post<readonly SpareLink[]>("spare-links", {}),
    enabled: others.length > 0,
    refetchInterval: sparesEveryMs,
    refetchIntervalInBackground: true,
    refetchOnWindowFocus: false,
    placeholderData: keepPreviousData,
  });
  const links = useRef<readonly SpareLink[]>([]);
  links.current = spares.data ?? links.current;
  if (nodes.error?.status !== 0) return null;
  const self = nodes.data?.nodes.find(({ isSelf }) => isSelf);
  const addresses = others.slice(0, serversMax).map(({ address }) => address);
  return (
    <section class="notice critical" role="alert">
      <Icon name="critical" />
      <div>
        <h2>This server does not answer</h2>
        <p>
          {self === undefined ? "It" : `Server ${self.number}`} is down, or the network to it is.{" "}
          {nodes.data === undefined ? "" : `What you see is from ${clockTime(nodes.dataUpdatedAt)}. `}
          This page keeps trying.
        </p>
        <div class="actions">
          {links.current.map(({ node, url }) => (
            <a key={node} class="button" href={url} rel="noreferrer">
              Go on at server {node}
            </a>
          ))}
        </div>
        {links.current.length === 0 && (
          <Command text={addresses.length === 0 ? "cfs status" : `cfs admin dashboard --server ${shellWord(addresses.join(","))}`} />
        )}
      </div>
    </section>
  );
}
