// A migration written by hand, because a generated one would drop these columns and add them again.
module.exports = class RenameAndWiden1700000000002 {
  async up(queryRunner) {
    await queryRunner.renameColumn("authors", "name", "full_name");
    await queryRunner.query(`ALTER TABLE "posts" ALTER COLUMN "title" TYPE character varying(200)`);
  }
};
