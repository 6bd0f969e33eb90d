// The Chord ring. Each arc has the color of the node whose point ends it, which is its first owner.

import type { JSX } from "preact";
import { call } from "../api/client";
import type { Ring, RingNode } from "../api/types";
import { Badge, Panel, PollFailure } from "../components/parts";
import { Table } from "../components/table";
import { bytes, count, percent, plural } from "../format";
import { usePoll } from "../poll";
import { color } from "../theme";

/** A node's arcs as a path, and their total length as a part of the ring. */
interface Arcs {
  node: RingNode;
  index: number;
  path: string;
  length: number;
}

function arc(from: number, to: number, radius: number): string {
  const at = (turn: number): string =>
    `${radius * Math.sin(2 * Math.PI * turn)} ${-radius * Math.cos(2 * Math.PI * turn)}`;
  const bend = `A${radius} ${radius} 0 0 1`;
  // One command cannot draw a whole circle.
  return `M${at(from)}${bend} ${at((from + to) / 2)}${bend} ${at(to)}`;
}

function arcsOf({ nodes }: Ring): Arcs[] {
  const all = nodes.map((node, index) => ({ node, index, path: "", length: 0 }));
  const owners = all.filter(({ node }) => node.share > 0);
  const points = owners.flatMap((owner) => owner.node.points.map((at) => ({ owner, at })));
  points.sort((one, other) => one.at - other.at);
  let from = (points.at(-1)?.at ?? 1) - 1;
  for (const { owner, at } of points) {
    owner.path += arc(from, at, 108);
    owner.length += at - from;
    from = at;
  }
  return all;
}

export function RingPanel(): JSX.Element {
  const { data, error } = usePoll(async (signal) => {
    const ring = await call<Ring>("ring", { signal });
    ring.nodes.sort((one, other) => one.name.localeCompare(other.name));
    return { replicas: ring.replicas, arcs: arcsOf(ring) };
  }, []);
  const arcs = data?.arcs ?? [];
  const start = (index: number): number =>
    arcs.slice(0, index).reduce((sum, it) => sum + it.length, 0);
  return (
    <Panel title="Ring" note={data && `each chunk has up to ${plural(data.replicas, "replica")}`}>
      <PollFailure error={error} />
      <div class="ring">
        <svg viewBox="-125 -125 250 250" role="img" aria-label="The ring and each node's share">
          {arcs.map(({ node, index, path, length }) => (
            <g stroke={color(index)} opacity={node.state === "active" ? 1 : 0.3}>
              <title>{node.name}</title>
              <path d={path} stroke-width="24" />
              <path d={arc(start(index), start(index) + length, 82)} stroke-width="10" />
            </g>
          ))}
          <text y="5">{plural(arcs.length, "node")}</text>
        </svg>
        <Table
          label="Storage nodes"
          rows={data?.arcs}
          empty="The ring has no nodes yet."
          columns={[
            [
              "Node",
              (it) => (
                <>
                  <span class="swatch" style={{ background: color(it.index) }} />
                  {it.node.name}
                </>
              ),
            ],
            ["State", (it) => <Badge state={it.node.state} />],
            ["Ring", (it) => percent(it.length), "number"],
            ["Holds", (it) => percent(it.node.share), "number"],
            ["Chunks", (it) => count(it.node.chunks), "number"],
            ["Used", (it) => bytes(it.node.bytes), "number"],
            ["Free", (it) => bytes(it.node.free_bytes), "number"],
          ]}
        />
      </div>
      <p class="empty">
        The outer ring shows the first owner of each range of keys, and the inner ring each node's
        total. With replicas, a node holds more chunks than its part of the ring.
      </p>
    </Panel>
  );
}
