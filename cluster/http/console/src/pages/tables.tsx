import type { JSX } from "preact";
import { query } from "../api/client";
import { Graph } from "../components/graph";
import { Badge, Panel, PollFailure } from "../components/parts";
import { Table } from "../components/table";
import { duration, identifier } from "../format";
import { usePoll } from "../poll";
import { link } from "../route";

interface Relation {
  name: string;
  kind: string;
  connector: string | null;
  comment: string | null;
  definition: string | null;
  depends_on: string[];
}
interface View {
  name: string;
  state: string;
  freshness_ms: number;
  lag_ms: number | null;
  job_id: string;
  error: string | null;
}

const RELATIONS = `SELECT
    CASE schema_name WHEN 'public' THEN name ELSE schema_name || '.' || name END AS name,
    kind, connector, comment, definition, depends_on
  FROM rainstorm.relations WHERE kind <> 'system view' ORDER BY 1`;

export function TablesPage({ selected }: { selected: string | null }): JSX.Element {
  const relations = usePoll((signal) => query<Relation>(RELATIONS, { signal }), [], {
    intervalMs: 3000,
  });
  const views = usePoll(
    (signal) => query<View>("SELECT * FROM rainstorm.materialized_views", { signal }),
    [],
  );
  const ofView = (cell: (view: View) => JSX.Element | string) => (relation: Relation) => {
    const view = views.data?.find((it) => it.name === relation.name);
    return view && cell(view);
  };
  const chosen = relations.data?.find((it) => it.name === selected);
  return (
    <>
      <h1>Tables and views</h1>
      <PollFailure error={relations.error ?? views.error} />
      <div class="panel">
        <Table
          label="Tables and views"
          rows={relations.data}
          keyOf={(it) => it.name}
          empty="There are no tables. Create one on the SQL page."
          columns={[
            ["Name", (it) => <NameLink name={it.name} />],
            ["Kind", kindOf],
            ["Depends on", (it) => it.depends_on.join(", "), "wrap"],
            [
              "State",
              ofView((it) => (
                <>
                  <Badge state={it.state} /> {it.error}
                </>
              )),
              "wrap",
            ],
            ["Behind by", ofView((it) => duration(it.lag_ms)), "number"],
            ["Freshness", ofView((it) => duration(it.freshness_ms)), "number"],
            ["Job", ofView((it) => <a href={link("jobs", { id: it.job_id })}>{it.job_id}</a>)],
          ]}
        />
      </div>
      {chosen && <Definition relation={chosen} />}
      {relations.data && <Dependencies relations={relations.data} />}
    </>
  );
}

function kindOf({ kind, connector }: Relation): string {
  return connector ? `${connector} ${kind}` : kind;
}

function NameLink({ name }: { name: string }): JSX.Element {
  return (
    <a class="clipped" href={link("tables", { name })}>
      {name}
    </a>
  );
}

function Definition({
  relation: { name, comment, definition },
}: {
  relation: Relation;
}): JSX.Element {
  type Column = { name: string; type: string; null: "TRUE" | "FALSE"; key: string };
  const { data, error } = usePoll(
    (signal) => query<Column>(`DESCRIBE ${identifier(name)}`, { signal }),
    [name],
    { intervalMs: null },
  );
  const text = `SELECT * FROM ${identifier(name)} LIMIT 100`;
  return (
    <Panel
      title={name}
      note={
        <>
          {comment} <a href={link("sql", { text })}>Query</a>
        </>
      }
    >
      <PollFailure error={error} />
      {definition && <pre>{definition}</pre>}
      <Table
        label="Columns"
        rows={data}
        empty=""
        columns={[
          ["Column", (it) => it.name],
          ["Type", (it) => it.type],
          ["Nullable", (it) => (it.null === "TRUE" ? "yes" : "no")],
          ["Key", (it) => (it.key ? "primary" : "")],
        ]}
      />
    </Panel>
  );
}

function Dependencies({ relations }: { relations: Relation[] }): JSX.Element | null {
  // A materialized view also names what it reads through a view, which needs no edge of its own.
  const isIndirect = (from: string, user: Relation): boolean =>
    relations.some(
      (it) =>
        it.kind === "view" && user.depends_on.includes(it.name) && it.depends_on.includes(from),
    );
  const edges = relations.flatMap((it) =>
    it.depends_on
      .filter((from) => it.kind === "view" || !isIndirect(from, it))
      .map((from) => ({ from, to: it.name })),
  );
  const linked = relations.filter(({ name }) =>
    edges.some((it) => it.from === name || it.to === name),
  );
  if (edges.length === 0) return null;
  const nodes = linked.map((it) => ({
    id: it.name,
    width: 200,
    height: 54,
    content: (
      <div class="relation">
        <NameLink name={it.name} />
        <span class="muted">{kindOf(it)}</span>
      </div>
    ),
  }));
  return (
    <Panel title="Dependencies">
      <Graph label="Dependencies" direction="LR" nodes={nodes} edges={edges} />
    </Panel>
  );
}
