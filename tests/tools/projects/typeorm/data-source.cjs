// The entities, in the version that MODEL_VERSION names.
const { DataSource, EntitySchema } = require("typeorm");

const isFirstVersion = process.env.MODEL_VERSION === "1";
const id = { type: "int", primary: true, generated: true };
const name = { type: "varchar", length: 50 };
const nickname = { type: "varchar", length: 30, nullable: true };

const Author = new EntitySchema({
  name: "Author",
  tableName: "authors",
  columns: {
    id,
    email: { type: "varchar", length: 100, unique: true },
    ...(isFirstVersion ? { name, nickname } : { full_name: name }),
    active: { type: "boolean", default: true },
    token: { type: "uuid", generated: "uuid" },
    created_at: { type: "timestamptz", createDate: true },
  },
  relations: {
    posts: { type: "one-to-many", target: "Post", inverseSide: "author", cascade: true },
  },
});

const Tag = new EntitySchema({
  name: "Tag",
  tableName: "tags",
  columns: { id, name: { type: "varchar", length: 30, unique: true } },
});

const Post = new EntitySchema({
  name: "Post",
  tableName: "posts",
  columns: {
    id,
    title: { type: "varchar", length: isFirstVersion ? 100 : 200 },
    body: { type: "text", nullable: !isFirstVersion },
    price: { type: "numeric", precision: 8, scale: 2, nullable: isFirstVersion },
    status: { type: "enum", enum: ["draft", "published"], default: "draft" },
    meta: { type: "jsonb", default: {} },
    updated_at: { type: "timestamp", updateDate: true },
    ...(isFirstVersion ? {} : { views: { type: "int", default: 0 } }),
  },
  relations: {
    author: {
      type: "many-to-one",
      target: "Author",
      inverseSide: "posts",
      joinColumn: { name: "author_id" },
      nullable: false,
      onDelete: "CASCADE",
    },
    tags: { type: "many-to-many", target: "Tag", joinTable: true, cascade: true },
  },
  indices: [{ columns: ["title"] }],
  uniques: isFirstVersion ? [] : [{ columns: ["author", "title"] }],
});

module.exports = new DataSource({
  type: "postgres",
  url: process.env.DATABASE_URL,
  entities: [Author, Post, Tag],
  migrations: ["migrations/*.js"],
});
