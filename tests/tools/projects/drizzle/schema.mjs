// The schema, in the version that MODEL_VERSION names: 2 renames a column, 3 makes the other
// changes, and 4 adds the view.
import { count, eq, relations, sum } from "drizzle-orm";
import * as pg from "drizzle-orm/pg-core";

const version = Number(process.env.MODEL_VERSION);
const isChanged = version >= 3;
const cascade = { onDelete: "cascade" };

export const status = pg.pgEnum("post_status", ["draft", "published"]);

export const authors = pg.pgTable("authors", {
  id: pg.integer().primaryKey().generatedAlwaysAsIdentity(),
  email: pg.varchar({ length: 100 }).notNull().unique(),
  name: pg.varchar(version >= 2 ? "full_name" : "name", { length: 50 }).notNull(),
  ...(isChanged ? {} : { nickname: pg.varchar({ length: 30 }) }),
  active: pg.boolean().notNull().default(true),
  token: pg.uuid().notNull().defaultRandom(),
  createdAt: pg.timestamp("created_at", { withTimezone: true }).notNull().defaultNow(),
});

const price = pg.numeric({ precision: 8, scale: 2 });
export const posts = pg.pgTable(
  "posts",
  {
    id: pg.serial().primaryKey(),
    authorId: pg
      .integer("author_id")
      .notNull()
      .references(() => authors.id, cascade),
    title: pg.varchar({ length: isChanged ? 200 : 100 }).notNull(),
    body: isChanged ? pg.text() : pg.text().notNull(),
    price: isChanged ? price.notNull() : price,
    status: status().notNull().default("draft"),
    meta: pg.jsonb().default({}),
    ...(isChanged ? { views: pg.integer().notNull().default(0) } : {}),
  },
  (table) => [
    pg.index("posts_title").on(table.title),
    ...(isChanged ? [pg.uniqueIndex("one_title").on(table.authorId, table.title)] : []),
  ],
);

export const tags = pg.pgTable("tags", {
  id: pg.serial().primaryKey(),
  name: pg.varchar({ length: 30 }).notNull().unique(),
});

const reference = (name, table) =>
  pg
    .integer(name)
    .notNull()
    .references(() => table.id, cascade);
export const postTags = pg.pgTable(
  "post_tags",
  { postId: reference("post_id", posts), tagId: reference("tag_id", tags) },
  (table) => [pg.primaryKey({ columns: [table.postId, table.tagId] })],
);

export const postRelations = relations(posts, ({ one, many }) => ({
  author: one(authors, { fields: [posts.authorId], references: [authors.id] }),
  postTags: many(postTags),
}));
export const postTagRelations = relations(postTags, ({ one }) => ({
  post: one(posts, { fields: [postTags.postId], references: [posts.id] }),
  tag: one(tags, { fields: [postTags.tagId], references: [tags.id] }),
}));

const totals = (builder) =>
  builder
    .select({ name: authors.name, posts: count().as("posts"), total: sum(posts.price).as("total") })
    .from(authors)
    .innerJoin(posts, eq(posts.authorId, authors.id))
    .groupBy(authors.name);
export const authorTotals = version >= 4 ? pg.pgMaterializedView("author_totals").as(totals) : {};
