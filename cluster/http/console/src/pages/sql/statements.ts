// Splits SQL into statements by the rules of the server's planner/src/parse/split.rs.

export interface Statement {
  /** The offset of its first token in the text. */
  start: number;
  /** The offset after its last token. */
  end: number;
  /** Its tokens outside parentheses, in upper case. Strings and names keep their quotes. */
  tokens: string[];
}

/** Comments do not nest, and a backslash escapes nothing. An unterminated token takes the rest. */
const TOKEN = new RegExp(
  [
    /(?<comment>--[^\n]*|\/\*.*?(?:\*\/|$))/u,
    /'[^']*'?|"[^"]*"?|`[^`]*`?/u,
    /\$(?<tag>[\p{Alphabetic}\p{N}_]*)\$.*?(?:\$\k<tag>\$|$)/u,
    /[\p{Alphabetic}_][\p{Alphabetic}\p{N}_$]*|\P{White_Space}/u,
  ]
    .map((part) => part.source)
    .join("|"),
  "gsu",
);

export function split(sql: string): Statement[] {
  const statements: Statement[] = [];
  let current: Statement | undefined;
  let depth = 0;
  for (const { 0: token, index, groups } of sql.matchAll(TOKEN)) {
    if (groups?.comment) continue;
    if (token === ";" && !(current && isOpenSet(current))) {
      current = undefined;
      depth = 0;
      continue;
    }
    if (!current) statements.push((current = { start: index, end: index, tokens: [] }));
    current.end = index + token.length;
    if (token === "(") depth += 1;
    else if (token === ")") depth -= 1;
    else if (depth <= 0) current.tokens.push(token.toUpperCase());
  }
  return statements;
}

/** Returns whether a statement changes nothing outside its session. */
export function preparesSession({ tokens }: Statement): boolean {
  const head = tokens.slice(0, 5).join(" ");
  // CREATE TEMPORARY TABLE AS writes the rows of its query.
  if (/^CREATE (OR REPLACE )?TEMPORARY TABLE /.test(head)) return !tokens.includes("AS");
  return /^(SET|RESET|USE|CREATE (OR REPLACE )?TEMPORARY (VIEW|FUNCTION))( |$)/.test(head);
}

/** Returns whether a semicolon now separates the INSERTs of a statement set. */
function isOpenSet({ tokens }: Statement): boolean {
  const head = tokens.slice(0, 5).join(" ");
  const isSet = /^(EXPLAIN )?(EXECUTE STATEMENT SET BEGIN|BEGIN STATEMENT SET)( |$)/.test(head);
  return isSet && tokens.at(-1) !== "END";
}
