export default {
  dialect: "postgresql",
  schema: "./schema.mjs",
  out: process.env.OUTPUT ?? "./migrations",
  dbCredentials: { url: process.env.DATABASE_URL },
};
