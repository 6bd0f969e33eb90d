exports.seed = async (knex) => {
  await knex("post_tags").truncate();
  const [ann] = await knex("authors").insert({ email: "ann@example.com", name: "Ann" }, ["id"]);
  const post = { author_id: ann.id, body: "Text" };
  const [first] = await knex("posts")
    .insert([
      { ...post, title: "First", price: 9.99, status: "published", meta: { lang: "en" } },
      { ...post, title: "Second", price: 5 },
    ])
    .returning("id");
  const tags = await knex("tags")
    .insert([{ name: "sql" }, { name: "rust" }], ["id"])
    .onConflict("name")
    .merge();
  await knex("post_tags").insert(tags.map((tag) => ({ post_id: first.id, tag_id: tag.id })));
};
