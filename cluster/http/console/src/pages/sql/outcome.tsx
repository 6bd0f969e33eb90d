// Shows a run: its error and notes, and its rows as a table, a chart, a list of changes or a file.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Badge, Choice, Failure } from "../../components/parts";
import { download } from "../../download";
import { count, plural } from "../../format";
import { csvOf } from "./csv";
import { jsonOf } from "./json";
import { ROWS_MAX, type Result } from "./result";
import { ResultChart, ResultTable } from "./result-view";
import type { Run } from "./run";

interface Props {
  run: Run;
  /** The name of a downloaded file, without its extension. */
  fileName: string;
  /** The materialized view that the run watches, as SQL. */
  watched?: string;
}

export function Outcome({ run, fileName, watched }: Props): JSX.Element {
  const { state, notes, error, isPlan, statementCount } = run;
  const [chosen, setChosen] = useState("Table");
  const views = [...(run.result ? ["Table", "Chart"] : []), ...(run.changes ? ["Changes"] : [])];
  const view = views.includes(chosen) ? chosen : views[0];
  const result = view === "Changes" ? run.changes : run.result;
  const rows = result?.rows() ?? [];
  const job = state === "running" && !run.changes ? result?.announcement.job : undefined;
  const subject = watched ?? (job && `JOB '${job}'`);
  const View = view === "Chart" ? ResultChart : ResultTable;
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
      {run.result?.isFull && (
        <div class="notice warn">
          The query was stopped, because the page keeps at most {count(ROWS_MAX)} rows.
          {run.changes && " To watch fewer, run SUBSCRIBE with WHERE on the SQL page."}
        </div>
      )}
      <div class="toolbar">
        <span role="status">
          <Badge state={state === "running" && run.changes ? "watching" : state} />
        </span>
        {result && !isPlan && (
          <>
            <span class="muted">
              {plural(rows.length, view === "Changes" ? "change" : "row")}
              {orderOf(result, rows.length)}
            </span>
            <span class="spacer" />
            <Choice names={views} chosen={view} onChoose={setChosen} />
            <button onClick={() => download(`${fileName}.csv`, csvOf(result.columns, rows))}>
              Download CSV
            </button>
            <button onClick={() => download(`${fileName}.json`, jsonOf(result.columns, rows))}>
              Download JSON
            </button>
          </>
        )}
      </div>
      {result && (
        <div class="panel outcome">
          {isPlan ? (
            <pre aria-label="Plan" tabIndex={0}>
              {rows.map((row) => row.join("\n")).join("\n")}
            </pre>
          ) : (
            <View columns={result.columns} rows={rows} subject={subject} />
          )}
        </div>
      )}
    </>
  );
}

function orderOf({ announcement: { bounded, changes }, received }: Result, kept: number): string {
  if (bounded || changes) return "";
  return received > kept ? `, the newest of ${count(received)}` : ", newest first";
}
