// The graph of the relations that read each other.

import type { JSX } from "preact";
import type { Relation } from "../../api/catalog";
import { Graph } from "../../components/graph";
import { Badge, Panel } from "../../components/parts";
import { RelationLink, kindOf } from "./parts";

interface Edge {
  from: string;
  to: string;
}
interface Props {
  relations: Relation[];
  /** Limits the graph to this relation, its inputs and its readers, direct or not. */
  around?: string;
}

export function Dependencies({ relations, around }: Props): JSX.Element | null {
  const all = edgesOf(relations);
  const edges = around ? [...reachable(all, around, "to"), ...reachable(all, around, "from")] : all;
  if (edges.length === 0) return null;
  const linked = relations.filter(({ name }) =>
    edges.some((it) => it.from === name || it.to === name),
  );
  const nodes = linked.map((it) => ({
    id: it.name,
    width: 245,
    height: 54,
    content: (
      <div class={it.name === around ? "relation current" : "relation"}>
        <RelationLink name={it.name} />
        <span class="muted clipped">
          {kindOf(it)} {it.status && <Badge state={it.status.state} />}
        </span>
      </div>
    ),
  }));
  return (
    <Panel title="Dependencies">
      <Graph label="Dependencies" direction="LR" nodes={nodes} edges={edges} />
    </Panel>
  );
}

function edgesOf(relations: Relation[]): Edge[] {
  const names = new Set(relations.map((it) => it.name));
  // A materialized view also names what it reads through a view, which needs no edge of its own.
  const isIndirect = (from: string, user: Relation): boolean =>
    relations.some(
      (it) =>
        it.kind === "view" && user.depends_on.includes(it.name) && it.depends_on.includes(from),
    );
  return relations.flatMap((it) =>
    it.depends_on
      // The user may have no privilege on an input.
      .filter((from) => names.has(from) && (it.kind === "view" || !isIndirect(from, it)))
      .map((from) => ({ from, to: it.name })),
  );
}

/** Returns the edges of all paths that lead to a relation, or from it. */
function reachable(edges: Edge[], start: string, end: keyof Edge): Edge[] {
  const reached = new Set([start]);
  for (const name of reached) {
    for (const edge of edges) if (edge[end] === name) reached.add(edge.from).add(edge.to);
  }
  return edges.filter((edge) => reached.has(edge[end]));
}
