// Splits SQL into statements by the rules of the server's planner/src/parse/split.rs.

export interface Statement {
  /** The offset of its first token in the text. */
  start: number;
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
    if (!current) statements.push((current = { start: index, tokens: [] }));
    if (token === "(") depth += 1;
    else if (token === ")") depth -= 1;
    else if (depth <= 0) current.tokens.push(token.toUpperCase());
  }
  return statements;
}

/** Returns whether a semicolon now separates the INSERTs of a statement set. */
function isOpenSet({ tokens }: Statement): boolean {
  const head = tokens.slice(0, 5).join(" ");
  const isSet = /^(EXPLAIN )?(EXECUTE STATEMENT SET BEGIN|BEGIN STATEMENT SET)( |$)/.test(head);
  return isSet && tokens.at(-1) !== "END";
}
