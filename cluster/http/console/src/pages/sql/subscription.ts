// Recognizes a script that ends in SUBSCRIBE. Its events do not say that they are changes.

import { preparesSession, split } from "./statements";

export interface Subscription {
  /** The script without the statements that must not run twice. */
  sqlToRepeat: string;
  /** Without a snapshot, the changes do not add up to the relation's rows. */
  hasSnapshot: boolean;
}

export function subscriptionOf(sql: string): Subscription | undefined {
  const statements = split(sql);
  const last = statements.at(-1);
  if (last?.tokens[0] !== "SUBSCRIBE") return undefined;
  const repeated = statements.filter((it) => it === last || preparesSession(it));
  const texts = repeated.map(({ start, end }) => sql.slice(start, end));
  return {
    sqlToRepeat: repeated.length === statements.length ? sql : texts.join(";\n"),
    hasSnapshot: !/[(,]\s*SNAPSHOT\s*=?\s*'?FALSE\b/i.test(sql.slice(last.start, last.end)),
  };
}
