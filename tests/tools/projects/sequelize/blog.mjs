// Migrates, reads and writes with Sequelize. The arguments name the steps.
import { DataTypes, Sequelize, UniqueConstraintError } from "sequelize";

const sequelize = new Sequelize(process.env.DATABASE_URL, {
  logging: false,
  define: { underscored: true },
});
const queryInterface = sequelize.getQueryInterface();
const isFirstVersion = process.argv[2] === "create";

const name = { type: DataTypes.STRING(50), allowNull: false };
const views = { type: DataTypes.INTEGER, allowNull: false, defaultValue: 0 };
const Author = sequelize.define("author", {
  email: { type: DataTypes.STRING(100), allowNull: false, unique: true },
  ...(isFirstVersion ? { name, nickname: DataTypes.STRING(30) } : { fullName: name }),
  active: { type: DataTypes.BOOLEAN, allowNull: false, defaultValue: true },
  token: { type: DataTypes.UUID, defaultValue: DataTypes.UUIDV4 },
});
const Post = sequelize.define(
  "post",
  {
    title: { type: DataTypes.STRING(isFirstVersion ? 100 : 200), allowNull: false },
    body: { type: DataTypes.TEXT, allowNull: !isFirstVersion },
    price: { type: DataTypes.DECIMAL(8, 2), allowNull: isFirstVersion },
    status: { type: DataTypes.ENUM("draft", "published"), defaultValue: "draft" },
    meta: { type: DataTypes.JSONB, defaultValue: {} },
    ...(isFirstVersion ? {} : { views }),
  },
  { indexes: [{ fields: ["title"] }] },
);
const Tag = sequelize.define("tag", {
  name: { type: DataTypes.STRING(30), allowNull: false, unique: true },
});
Author.hasMany(Post, { foreignKey: { allowNull: false }, onDelete: "CASCADE" });
Post.belongsTo(Author);
Post.belongsToMany(Tag, { through: "post_tags" });
Tag.belongsToMany(Post, { through: "post_tags" });

async function create() {
  await sequelize.authenticate();
  await sequelize.sync();
  const posts = [{ title: "Second", body: "Text", price: 5 }];
  const ann = await Author.create(
    { email: "ann@example.com", name: "Ann", posts },
    { include: Post },
  );
  const first = await ann.createPost({
    title: "First",
    body: "Text",
    price: 9.99,
    status: "published",
    meta: { lang: "en" },
  });
  await first.setTags(await Tag.bulkCreate([{ name: "sql" }, { name: "rust" }]));
}

async function change() {
  await sequelize.transaction(async (transaction) => {
    const options = { transaction };
    await queryInterface.addColumn("posts", "views", views, options);
    await queryInterface.renameColumn("authors", "name", "full_name", options);
    for (const column of ["title", "body", "price"]) {
      const { type, allowNull } = Post.getAttributes()[column];
      await queryInterface.changeColumn("posts", column, { type, allowNull }, options);
    }
    const unique = { type: "unique", fields: ["author_id", "title"], transaction };
    await queryInterface.addConstraint("posts", unique);
    await queryInterface.removeColumn("authors", "nickname", options);
  });
}

async function describe() {
  const columns = await queryInterface.describeTable("posts");
  for (const column of ["title", "price", "status", "views"]) {
    const { type, allowNull, defaultValue, special } = columns[column];
    console.log(`> ${column} ${type} ${allowNull} ${defaultValue} ${special}`);
  }
  const indexes = await queryInterface.showIndex("posts");
  console.log(">", ...indexes.map((index) => index.name).sort());
  for (const key of await queryInterface.getForeignKeyReferencesForTable("posts")) {
    console.log(">", key.columnName, key.referencedTableName, key.referencedColumnName);
  }
}

async function alter() {
  await sequelize.sync();
  await sequelize.sync({ alter: true });
}

async function write() {
  await sequelize.transaction(async (transaction) => {
    const bob = await Author.create({ email: "bob@example.com", fullName: "Bob" }, { transaction });
    await bob.createPost({ title: "Third", price: 20.5 }, { transaction });
    await Post.increment("views", { where: { title: "First" }, transaction });
  });
  try {
    await sequelize.transaction(async (transaction) => {
      await Author.create({ email: "cy@example.com", fullName: "Cy" }, { transaction });
      await Author.create({ email: "ann@example.com", fullName: "Another Ann" }, { transaction });
    });
  } catch (error) {
    // Sequelize parses the fields from the detail of the error.
    if (!(error instanceof UniqueConstraintError && error.fields.email)) throw error;
    console.log("> duplicate refused");
  }
  await Post.destroy({ where: { title: "Second" } });
}

async function read() {
  console.log("> authors", await Author.count({ where: { active: true } }));
  for (const post of await Post.findAll({ include: [Author, Tag], order: ["id"], limit: 10 })) {
    const tags = post.tags.map((tag) => tag.name).sort();
    const { title, author, price, status } = post;
    console.log("> post", title, author.fullName, price, status, post.views, tags.join());
  }
  console.log("> english", (await Post.findOne({ where: { meta: { lang: "en" } } })).title);
  await sequelize.query(`CREATE MATERIALIZED VIEW author_totals AS
    SELECT a.full_name, count(*) AS posts, sum(p.price) AS total
    FROM authors a JOIN posts p ON p.author_id = a.id GROUP BY a.full_name`);
  const AuthorTotal = sequelize.define(
    "author_total",
    { fullName: { ...name, primaryKey: true }, posts: DataTypes.BIGINT, total: DataTypes.DECIMAL },
    { timestamps: false },
  );
  for (const row of await AuthorTotal.findAll({ order: ["fullName"] })) {
    console.log("> total", row.fullName, row.posts, row.total);
  }
}

// This step is last, because it needs a temporary function that no other step needs.
async function findOrCreate() {
  for (const tag of ["sql", "new"]) {
    const [, isCreated] = await Tag.findOrCreate({ where: { name: tag } });
    console.log(">", tag, isCreated ? "created" : "found");
  }
}

const steps = { create, change, describe, alter, write, read, findOrCreate };
for (const step of process.argv.slice(2)) await steps[step]();
await sequelize.close();
