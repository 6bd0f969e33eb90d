exports.up = (knex) =>
  knex.schema
    .createTable("authors", (table) => {
      table.increments();
      table.string("email", 100).notNullable().unique();
      table.string("name", 50).notNullable();
      table.string("nickname", 30);
      table.boolean("active").notNullable().defaultTo(true);
      table.uuid("token").defaultTo(knex.fn.uuid());
      table.timestamps(true, true);
    })
    .createTable("posts", (table) => {
      table.increments();
      table.integer("author_id").notNullable().references("authors.id").onDelete("CASCADE");
      table.string("title", 100).notNullable().index();
      table.text("body").notNullable();
      table.decimal("price", 8, 2);
      table.enu("status", ["draft", "published"]).notNullable().defaultTo("draft");
      table.jsonb("meta").defaultTo("{}");
      table.timestamp("created_at").defaultTo(knex.fn.now());
    })
    .createTable("tags", (table) => {
      table.increments();
      table.string("name", 30).notNullable().unique();
    })
    .createTable("post_tags", (table) => {
      table.integer("post_id").references("posts.id").onDelete("CASCADE");
      table.integer("tag_id").references("tags.id").onDelete("CASCADE");
      table.primary(["post_id", "tag_id"]);
    });

exports.down = (knex) =>
  knex.schema.dropTable("post_tags").dropTable("tags").dropTable("posts").dropTable("authors");
