// Reads and writes with TypeORM. The arguments name the steps.
import { JsonContains } from "typeorm";
import source from "./data-source.cjs";

await source.initialize();
const authors = source.getRepository("Author");
const posts = source.getRepository("Post");

async function seed() {
  const tags = [{ name: "sql" }, { name: "rust" }];
  const meta = { lang: "en" };
  const first = { title: "First", body: "Text", price: 9.99, status: "published", meta, tags };
  const second = { title: "Second", body: "Text", price: 5 };
  await authors.save({ email: "ann@example.com", name: "Ann", posts: [first, second] });
}

async function write() {
  await source.transaction(async (manager) => {
    const third = { title: "Third", price: 20.5 };
    await manager.save("Author", { email: "bob@example.com", full_name: "Bob", posts: [third] });
    await manager.increment("Post", { title: "First" }, "views", 1);
  });
  try {
    await source.transaction(async (manager) => {
      await manager.save("Author", { email: "cy@example.com", full_name: "Cy" });
      await manager.save("Author", { email: "ann@example.com", full_name: "Another Ann" });
    });
  } catch (error) {
    if (error.code !== "23505") throw error;
    console.log("> duplicate refused");
  }
  await posts.remove(await posts.findOneByOrFail({ title: "Second" }));
}

async function read() {
  console.log("> authors", await authors.countBy({ active: true }));
  const relations = { author: true, tags: true };
  for (const post of await posts.find({ relations, order: { id: "ASC" }, take: 10 })) {
    const tags = post.tags.map((tag) => tag.name).sort();
    const { title, author, price, status, views } = post;
    console.log("> post", title, author.full_name, price, status, views, tags.join());
  }
  console.log("> english", (await posts.findOneBy({ meta: JsonContains({ lang: "en" }) })).title);
  await source.query(`CREATE MATERIALIZED VIEW author_totals AS
    SELECT a.full_name, count(*) AS posts, sum(p.price) AS total
    FROM authors a JOIN posts p ON p.author_id = a.id GROUP BY a.full_name`);
  const totals = source.createQueryBuilder().from("author_totals", "totals").orderBy("full_name");
  for (const row of await totals.getRawMany()) {
    console.log("> total", row.full_name, row.posts, row.total);
  }
}

for (const step of process.argv.slice(2)) await { seed, write, read }[step]();
await source.destroy();
