// Draws a directed graph of cards. dagre places them.

import dagre from "@dagrejs/dagre";
import type { ComponentChildren, JSX } from "preact";
import { useMemo } from "preact/hooks";

export interface GraphNode {
  id: string;
  width: number;
  height: number;
  content: ComponentChildren;
}
export interface GraphEdge {
  from: string;
  to: string;
  label?: string;
}
interface Point {
  x: number;
  y: number;
}
interface Props {
  label: string;
  direction: "TB" | "LR";
  nodes: GraphNode[];
  edges: GraphEdge[];
}
interface Layout {
  width: number;
  height: number;
  centers: Point[];
  routes: Point[][];
}

export function Graph(props: Props): JSX.Element {
  const { label, nodes, edges } = props;
  const shape = JSON.stringify([nodes.map((it) => [it.id, it.width, it.height]), edges]);
  const { width, height, centers, routes } = useMemo(() => layOut(props), [shape]);
  return (
    <div class="scroll" tabIndex={0} role="group" aria-label={label}>
      <div class="graph" style={{ width: `${width}px`, height: `${height}px` }}>
        <svg width={width} height={height} aria-hidden="true">
          <marker
            id="arrow"
            viewBox="0 0 8 8"
            refX="8"
            refY="4"
            markerWidth="6"
            markerHeight="6"
            orient="auto"
          >
            <path d="M0 0 8 4 0 8z" />
          </marker>
          {routes.map((points, index) => {
            const middle = points[Math.floor(points.length / 2)];
            return (
              <g>
                <polyline
                  points={points.map(({ x, y }) => `${x},${y}`).join(" ")}
                  marker-end="url(#arrow)"
                />
                <text x={(middle?.x ?? 0) + 8} y={(middle?.y ?? 0) + 4}>
                  {edges[index]?.label}
                </text>
              </g>
            );
          })}
        </svg>
        {nodes.map((node, index) => {
          const { x, y } = centers[index] ?? { x: 0, y: 0 };
          const [left, top] = [`${x - node.width / 2}px`, `${y - node.height / 2}px`];
          const style = { left, top, width: `${node.width}px`, height: `${node.height}px` };
          return (
            <div key={node.id} class="card" style={style}>
              {node.content}
            </div>
          );
        })}
      </div>
    </div>
  );
}

function layOut({ direction, nodes, edges }: Props): Layout {
  const graph = new dagre.graphlib.Graph({ multigraph: true });
  const size = { width: 0, height: 0 };
  graph.setGraph(
    Object.assign(size, { rankdir: direction, nodesep: 20, ranksep: 44, marginx: 16, marginy: 16 }),
  );
  // dagre writes the positions into these objects. Its keys are numbers, because names are data.
  const keyOf = (id: string): string => String(nodes.findIndex((node) => node.id === id));
  const centers = nodes.map(({ width, height }) => ({ width, height, x: 0, y: 0 }));
  const routes = edges.map(() => ({ points: [] as Point[] }));
  centers.forEach((center, index) => graph.setNode(String(index), center));
  edges.forEach(({ from, to }, index) =>
    graph.setEdge(keyOf(from), keyOf(to), routes[index], String(index)),
  );
  if (nodes.length > 0) dagre.layout(graph as Parameters<typeof dagre.layout>[0]);
  // dagre aims at the centers, so a steep edge would pass behind a neighboring card.
  const side = (id: string, sign: number): Point => {
    const { x = 0, y = 0, width = 0 } = centers[Number(keyOf(id))] ?? {};
    return { x: x + (sign * width) / 2, y };
  };
  if (direction === "LR") {
    edges.forEach(({ from, to }, index) => {
      const route = routes[index];
      const bends = route?.points.slice(1, -1) ?? [];
      if (route) route.points = [side(from, 1), ...(bends.length > 1 ? bends : []), side(to, -1)];
    });
  }
  return { ...size, centers, routes: routes.map((it) => it.points) };
}
