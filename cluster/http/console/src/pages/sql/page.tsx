import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { query } from "../../api/client";
import { Badge, Failure } from "../../components/parts";
import { download } from "../../download";
import { count, identifier, plural } from "../../format";
import { usePoll } from "../../poll";
import { link } from "../../route";
import { csvOf } from "./csv";
import { Editor, type Names } from "./editor";
import { ROWS_MAX } from "./result";
import { ResultChart, ResultTable } from "./result-view";
import { type Run, useRunner } from "./run";

/** The text is kept for the tab only, because it may have passwords. */
const TEXT_KEY = "rainstorm.sql";

async function loadNames(signal: AbortSignal): Promise<Names> {
  type Relation = { schema_name: string; name: string; columns: { name: string }[] };
  const [relations, functions] = await Promise.all([
    query<Relation>("SELECT schema_name, name, `columns` FROM rainstorm.relations", { signal }),
    query<{ name: string }>("SELECT name FROM rainstorm.functions", { signal }),
  ]);
  const tables = relations.map(({ schema_name, name, columns }): [string, string[]] => [
    schema_name === "public" ? name : `${schema_name}.${name}`,
    columns.map((it) => it.name),
  ]);
  return { tables: Object.fromEntries(tables), functions: functions.map((it) => it.name) };
}

/** A statement from a link is only shown. Running it is up to the user. */
export function SqlPage({ given }: { given: string | null }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor | null>(null);
  const { run, start, stop } = useRunner();
  const [catalogVersion, setCatalogVersion] = useState(0);
  const { data: names } = usePoll(loadNames, [catalogVersion], { intervalMs: null });
  const execute = async (isPlan: boolean): Promise<void> => {
    editor.current?.mark();
    const { error, notes } = await start(editor.current?.statements() ?? "", isPlan);
    editor.current?.mark(error?.body);
    if (notes.some((note) => !note.isWarning)) setCatalogVersion((version) => version + 1);
  };
  useEffect(() => {
    if (!element.current) return;
    const text = given ?? sessionStorage.getItem(TEXT_KEY) ?? "";
    const keep = (text: string): void => sessionStorage.setItem(TEXT_KEY, text);
    editor.current = new Editor(element.current, text, () => void execute(false), keep);
    return () => editor.current?.destroy();
  }, []);
  useEffect(() => names && editor.current?.complete(names), [names]);
  return (
    <>
      <div class="toolbar">
        <h1>SQL</h1>
        <span class="spacer" />
        <span class="muted">
          Ctrl+Enter runs the selection or all statements. Ctrl+Space completes.
        </span>
        <button class="primary" onClick={() => void execute(false)}>
          Run
        </button>
        <button onClick={() => void execute(true)}>Explain</button>
        <button disabled={run?.state !== "running"} onClick={stop}>
          Stop
        </button>
      </div>
      <div class="panel editor" ref={element} />
      {run ? <Outcome run={run} /> : <Suggestions names={names} />}
    </>
  );
}

function Suggestions({ names }: { names?: Names }): JSX.Element | null {
  const tables = Object.keys(names?.tables ?? {}).filter((name) => !name.includes("."));
  if (tables.length === 0) return null;
  return (
    <p class="suggestions muted">
      Start with a table:
      {tables.slice(0, 12).map((name) => (
        <a href={link("sql", { text: `SELECT * FROM ${identifier(name)}` })}>{name}</a>
      ))}
    </p>
  );
}

function Outcome({ run }: { run: Run }): JSX.Element {
  const { state, result, notes, error, isPlan, statementCount } = run;
  const [view, setView] = useState("Table");
  const rows = result?.rows() ?? [];
  const View = view === "Chart" ? ResultChart : ResultTable;
  const { bounded, changes } = result?.announcement ?? {};
  const order =
    bounded || changes
      ? ""
      : result && result.received > rows.length
        ? `, the newest of ${count(result.received)}`
        : ", newest first";
  return (
    <>
      <Failure error={error}>
        {!isPlan && statementCount > 1 && (
          <div>Any statements before the one that failed may have taken effect.</div>
        )}
      </Failure>
      {notes.map(({ isWarning, text }) => (
        <div class={isWarning ? "notice warn" : "notice"}>{text}</div>
      ))}
      {result?.isFull && (
        <div class="notice warn">
          The query was stopped, because the page keeps at most {count(ROWS_MAX)} rows.
        </div>
      )}
      <div class="toolbar">
        <span role="status">
          <Badge state={state} />
        </span>
        {result && !isPlan && (
          <>
            <span class="muted">
              {plural(rows.length, "row")}
              {order}
            </span>
            <span class="spacer" />
            {["Table", "Chart"].map((name) => (
              <button aria-pressed={view === name} onClick={() => setView(name)}>
                {name}
              </button>
            ))}
            <button onClick={() => download("result.csv", csvOf(result.columns, rows))}>
              Download CSV
            </button>
          </>
        )}
      </div>
      {result && (
        <div class="panel">
          {isPlan ? (
            <pre aria-label="Plan" tabIndex={0}>
              {rows.map((row) => row.join("\n")).join("\n")}
            </pre>
          ) : (
            <View columns={result.columns} rows={rows} />
          )}
        </div>
      )}
    </>
  );
}
