/** Line drawings on a grid of 20. They only decorate: a word always stands beside them. */
import type { JSX } from "preact";

const ring = "M10 2.5a7.5 7.5 0 1 0 0 15a7.5 7.5 0 0 0 0-15";
export type IconName = keyof typeof paths;

const paths = {
  overview: "M2 10h3.5l2.5-6l4 12l2.5-6h3.5",
  servers: "M3 3.5h14v5h-14zM3 11.5h14v5h-14zM6 6h.01M6 14h.01",
  hosts: "M5 5h10v10h-10zM8 2v3M12 2v3M8 15v3M12 15v3M2 8h3M2 12h3M15 8h3M15 12h3",
  gateways: "M2.5 10h5M7.5 10l4-5.5h6M7.5 10h10M7.5 10l4 5.5h6",
  buckets: "M3.5 5.5c0-3.3 13-3.3 13 0c0 3.3-13 3.3-13 0l1.8 10c.4 2.5 9 2.5 9.4 0l1.8-10",
  volumes: "M4 5c0-3.2 12-3.2 12 0c0 3.2-12 3.2-12 0v10c0 3.2 12 3.2 12 0v-10M4 10c0 3.2 12 3.2 12 0",
  notices: "M3.5 14.5h13l-1.7-2.5v-4a4.8 4.8 0 0 0-9.6 0v4zM8.5 17.2h3",
  space: `${ring}M10 2.5v7.5l6.2 4.2`,
  files: "M2.5 4.5h5l2 2h8v9.5h-15z",
  file: "M5 2.5h6.5l3.5 3.5v11.5h-10zM11.5 2.5v3.5h3.5",
  usage: "M3 3h14v14h-14zM11 3v14M11 11h6M3 13h8",
  mounts: "M3 4h14v9h-14zM7 17h6M10 13v4",
  snapshots: "M10 3l7.5 4l-7.5 4l-7.5-4zM2.5 10.5l7.5 4l7.5-4M2.5 14l7.5 4l7.5-4",
  policies: "M3 6h14M7 3.5v5M3 14h14M13 11.5v5",
  access: "M4.5 9h11v8h-11zM7 9v-3a3 3 0 0 1 6 0v3M10 12v2",
  sites: "M3 6.5h14M14 3.5l3 3l-3 3M17 13.5h-14M6 10.5l-3 3l3 3",
  events: "M7 5h10M7 10h10M7 15h10M3 5h.01M3 10h.01M3 15h.01",
  theme: "M16.5 12a7 7 0 1 1-8.5-8.5a6.5 6.5 0 0 0 8.5 8.5z",
  leave: "M8 3h-4v14h4M8 10h9M14 7l3 3l-3 3",
  manual: "M10 5.5c-2-1.7-5-1.7-7.5-1.2v11c2.5-.5 5.5-.5 7.5 1.2c2-1.7 5-1.7 7.5-1.2v-11c-2.5-.5-5.5-.5-7.5 1.2v11",
  copy: "M7 7h10v10h-10zM13 7v-4h-10v10h4",
  ok: `${ring}M6.8 10.2l2.2 2.3l4.2-4.8`,
  warning: "M10 3l8 14h-16zM10 8.5v3.5M10 14.5h.01",
  critical: `${ring}M7.5 7.5l5 5M12.5 7.5l-5 5`,
  note: `${ring}M10 9.5v4M10 6.5h.01`,
};

export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
