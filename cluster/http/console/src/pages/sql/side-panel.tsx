// The panel beside the editor: the schemas with their tables and columns, or the earlier runs.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Choice } from "../../components/parts";
import { identifier, time } from "../../format";
import type { History } from "./history";
import type { TableColumns } from "./names";

const SYSTEM_SCHEMAS = ["rainstorm", "information_schema"];
const TABLES_LISTED_MAX = 200;

interface Props {
  tables?: TableColumns[];
  history: History;
  /** Puts text at the editor's cursor. */
  onInsert: (text: string) => void;
  /** Replaces the editor's text. */
  onRecall: (text: string) => void;
}

export function SidePanel(props: Props): JSX.Element {
  const [tab, setTab] = useState("Schemas");
  return (
    <aside class="panel side" aria-label="Schemas and history">
      <div class="panel-title">
        <Choice names={["Schemas", "History"]} chosen={tab} onChoose={setTab} />
      </div>
      <div class="side-content">
        {tab === "Schemas" ? <Schemas {...props} /> : <Runs {...props} />}
      </div>
    </aside>
  );
}

function Schemas({ tables = [], onInsert }: Props): JSX.Element {
  const [filter, setFilter] = useState("");
  const matches = ({ name }: { name: string }): boolean =>
    name.toLowerCase().includes(filter.toLowerCase());
  const shown = tables.filter((it) => matches(it) || it.columns.some(matches));
  const isSystem = (schema: string): boolean => SYSTEM_SCHEMAS.includes(schema);
  const schemas = [...new Set(shown.map((it) => it.schema))].sort(
    (one, other) => Number(isSystem(one)) - Number(isSystem(other)),
  );
  return (
    <>
      <input
        type="search"
        aria-label="Find a table or a column"
        placeholder="Find a table or a column"
        onInput={(event) => setFilter(event.currentTarget.value)}
      />
      {schemas.map((schema) => {
        const members = shown.filter((it) => it.schema === schema);
        return (
          <details key={schema} open={filter !== "" || !isSystem(schema)}>
            <summary class="muted clipped">{schema}</summary>
            {members.slice(0, TABLES_LISTED_MAX).map((table) => (
              <TableItem key={table.name} table={table} onInsert={onInsert} />
            ))}
            {members.length > TABLES_LISTED_MAX && <p class="empty">Search to find the others.</p>}
          </details>
        );
      })}
      {filter && shown.length === 0 && <p class="empty">Nothing matches.</p>}
    </>
  );
}

function TableItem(props: { table: TableColumns; onInsert: Props["onInsert"] }): JSX.Element {
  const { schema, name, columns } = props.table;
  const path = (schema === "public" ? [name] : [schema, name]).map(identifier).join(".");
  return (
    <details>
      <summary class="clipped" title={name}>
        {name}
      </summary>
      {columns.map((column) => (
        <button
          class="item"
          title={`Insert ${column.name} (${column.type})`}
          onClick={() => props.onInsert(identifier(column.name))}
        >
          <span class="clipped">{column.name}</span>
          <span class="muted clipped">{column.type}</span>
        </button>
      ))}
      <button class="item action" onClick={() => props.onInsert(path)}>
        Insert the table's name
      </button>
    </details>
  );
}

function Runs({ history, onRecall }: Props): JSX.Element {
  const [clearings, setClearings] = useState(0);
  const entries = history.entries();
  if (entries.length === 0) return <p class="empty">The SQL that you run appears here.</p>;
  const clear = (): void => {
    history.clear();
    setClearings(clearings + 1);
  };
  return (
    <>
      {entries.map(({ sql, time_ms }) => (
        <button key={sql} class="item run" onClick={() => onRecall(sql)}>
          <code>{sql}</code>
          <span class="muted">{time(time_ms)}</span>
        </button>
      ))}
      <button class="item action" onClick={clear}>
        Clear the history
      </button>
    </>
  );
}
