// Reads and writes with Drizzle. The arguments name the steps.
import { eq, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import * as schema from "./schema.mjs";

const { authors, authorTotals, posts, postTags, tags } = schema;
const db = drizzle(process.env.DATABASE_URL, { schema });

async function seed() {
  const author = { email: "ann@example.com", name: "Ann" };
  const [ann] = await db.insert(authors).values(author).returning();
  const post = { authorId: ann.id, body: "Text" };
  const [first] = await db
    .insert(posts)
    .values([
      { ...post, title: "First", price: "9.99", status: "published", meta: { lang: "en" } },
      { ...post, title: "Second", price: "5" },
    ])
    .returning();
  const names = [{ name: "sql" }, { name: "rust" }];
  const added = await db.insert(tags).values(names).onConflictDoNothing().returning();
  await db.insert(postTags).values(added.map((tag) => ({ postId: first.id, tagId: tag.id })));
}

async function write() {
  await db.transaction(async (tx) => {
    const author = { email: "bob@example.com", name: "Bob" };
    const [bob] = await tx.insert(authors).values(author).returning();
    await tx.insert(posts).values({ authorId: bob.id, title: "Third", price: "20.50" });
    const views = sql`${posts.views} + 1`;
    await tx.update(posts).set({ views }).where(eq(posts.title, "First"));
  });
  try {
    await db.transaction(async (tx) => {
      await tx.insert(authors).values({ email: "cy@example.com", name: "Cy" });
      await tx.insert(authors).values({ email: "ann@example.com", name: "Another Ann" });
    });
  } catch (error) {
    if (error.cause?.code !== "23505") throw error;
    console.log("> duplicate refused");
  }
  await db.delete(posts).where(eq(posts.title, "Second"));
}

async function read() {
  console.log("> authors", await db.$count(authors, eq(authors.active, true)));
  const related = { author: true, postTags: { with: { tag: true } } };
  for (const post of await db.query.posts.findMany({ with: related, orderBy: posts.id })) {
    const names = post.postTags.map(({ tag }) => tag.name).sort();
    const { title, author, price, status, views } = post;
    console.log("> post", title, author.name, price, status, views, names.join());
  }
  const where = sql`${posts.meta} ->> 'lang' = ${"en"}`;
  const english = await db.query.posts.findFirst({ where });
  console.log("> english", english.title);
  for (const row of await db.select().from(authorTotals).orderBy(authorTotals.name)) {
    console.log("> total", row.name, row.posts, row.total);
  }
}

for (const step of process.argv.slice(2)) await { seed, write, read }[step]();
await db.$client.end();
