// Describes a table, or writes and reads rows. The arguments name the steps.
import connect from "knex";
import configuration from "./knexfile.js";

const knex = connect(configuration);

async function describe() {
  const columns = await knex("posts").columnInfo();
  for (const name of ["id", "title", "price", "status", "views"]) {
    const { type, maxLength, nullable, defaultValue } = columns[name];
    console.log(`> ${name} ${type} ${maxLength} ${nullable} ${defaultValue}`);
  }
}

async function write() {
  await knex.transaction(async (tx) => {
    const [bob] = await tx("authors").insert({ email: "bob@example.com", full_name: "Bob" }, "id");
    await tx("posts").insert({ author_id: bob.id, title: "Third", price: 20.5 });
    await tx("posts").where({ title: "First" }).increment("views");
  });
  try {
    await knex.transaction(async (tx) => {
      await tx("authors").insert({ email: "cy@example.com", full_name: "Cy" });
      await tx("authors").insert({ email: "ann@example.com", full_name: "Another Ann" });
    });
  } catch (error) {
    if (error.code !== "23505") throw error;
    console.log("> duplicate refused");
  }
  await knex("posts").where({ title: "Second" }).del();
}

async function read() {
  console.log("> authors", (await knex("authors").where({ active: true }).count().first()).count);
  const posts = knex("posts").join("authors", "authors.id", "author_id");
  for (const post of await posts.select("posts.*", "full_name").orderBy("posts.id")) {
    const tags = await knex("tags")
      .join("post_tags", "tag_id", "tags.id")
      .where({ post_id: post.id })
      .orderBy("name")
      .pluck("name");
    const { title, full_name, price, status, views } = post;
    console.log("> post", title, full_name, price, status, views, tags.join());
  }
  const english = await knex("posts").whereJsonPath("meta", "$.lang", "=", "en").first();
  console.log("> english", english.title);
  await knex.schema.createMaterializedView("author_totals", (view) => {
    const joined = knex("authors").join("posts", "author_id", "authors.id").groupBy("full_name");
    view.as(joined.select("full_name").count({ posts: "*" }).sum({ total: "price" }));
  });
  for (const row of await knex("author_totals").orderBy("full_name")) {
    console.log("> total", row.full_name, row.posts, row.total);
  }
}

for (const step of process.argv.slice(2)) await { describe, write, read }[step]();
await knex.destroy();
