// Rewrites SQL so that running it shows a plan and changes nothing outside its session.

import type { ErrorBody } from "../../api/types";
import { preparesSession, split } from "./statements";

export interface Explained {
  sql: string;
  /** Moves the position of an error in `sql` to its place in the original text. */
  relocate: (error: ErrorBody) => void;
}

/**
 * Puts EXPLAIN before every statement that does more than prepare the session. The server refuses
 * those that have no plan, such as DROP TABLE.
 */
export function explain(text: string): Explained {
  const insertions: { line: number; column: number; length: number }[] = [];
  let sql = "";
  let copied = 0;
  for (const { start, tokens } of split(text).filter((it) => !preparesSession(it))) {
    // EXPLAIN ANALYZE would run the statement.
    const prefix = tokens[0] === "ANALYZE" ? "EXPLAIN PLAN FOR " : "EXPLAIN ";
    sql += text.slice(copied, start);
    copied = start;
    const lines = sql.split("\n");
    // The server counts code points.
    const column = [...(lines.at(-1) ?? "")].length + 1;
    insertions.unshift({ line: lines.length, column, length: prefix.length });
    sql += prefix;
  }
  const relocate = (error: ErrorBody): void => {
    for (const { line, column, length } of insertions) {
      if (error.line === line && error.column && error.column > column)
        error.column = Math.max(column, error.column - length);
    }
  };
  return { sql: sql + text.slice(copied), relocate };
}
