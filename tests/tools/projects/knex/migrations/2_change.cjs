exports.up = (knex) =>
  knex.schema
    .alterTable("authors", (table) => {
      table.renameColumn("name", "full_name");
      table.dropColumn("nickname");
    })
    .alterTable("posts", (table) => {
      table.integer("views").notNullable().defaultTo(0);
      table.string("title", 200).notNullable().alter();
      table.setNullable("body");
      table.dropNullable("price");
      table.unique(["author_id", "title"]);
    });

exports.down = (knex) =>
  knex.schema
    .alterTable("posts", (table) => {
      table.dropUnique(["author_id", "title"]);
      table.setNullable("price");
      table.dropNullable("body");
      table.string("title", 100).notNullable().alter();
      table.dropColumn("views");
    })
    .alterTable("authors", (table) => {
      table.string("nickname", 30);
      table.renameColumn("full_name", "name");
    });
