// Runs each adapter in the table of docs/guides/typescript.md. See test/sdk/adapters_test.go.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { PrismaPg } from "@prisma/adapter-pg";
import { PrismaClient } from "@prisma/client";
import { sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import knex from "knex";
import { CompiledQuery, Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgres from "postgres";
import { Sequelize } from "sequelize";
import { DataSource, EntitySchema } from "typeorm";

const { DATABASE_URL: url, REPOSITORY: repository } = process.env;
const { App } = await import(`${repository}/sdk/typescript/dist/index.js`);
const TEXT = `100% größer ' " \\ $1 $$ ? :key 📦`;

const pool = new pg.Pool({ connectionString: url });
const sequelize = new Sequelize(url, { logging: false });
const order = new EntitySchema({ name: "order", columns: { id: { type: Number, primary: true } } });
const dataSource = await new DataSource({ type: "postgres", url, entities: [order] }).initialize();
const kysely = new Kysely({ dialect: new PostgresDialect({ pool }) });
const transactions = {
  Drizzle: (work) => drizzle(pool).transaction(work),
  Knex: (work) => knex({ client: "pg", connection: url }).transaction(work),
  Kysely: (work) => kysely.transaction().execute(work),
  "Postgres.js": (work) => postgres(url).begin(work),
  "Prisma 7": (work) => new PrismaClient({ adapter: new PrismaPg(pool) }).$transaction(work),
  Sequelize: (work) => sequelize.transaction(work),
  TypeORM: (work) => dataSource.transaction(work),
};

const guide = readFileSync(`${repository}/docs/guides/typescript.md`, "utf8");
const table = guide.split("| Library | `transaction` |")[1].split("\n\n")[0];
const adapters = new Map(table.matchAll(/^\| (.+?) \| `(.+)` \|$/gm).map(([, library, code]) => [library, code]));
const taskOf = (flow) => new App(flow).task("confirm", (text) => text);

test("the guide has these libraries", () => assert.deepEqual([...adapters.keys()], Object.keys(transactions)));

for (const [library, code] of adapters) {
  test(library, async () => {
    const adapt = new Function("tx", "sql", "CompiledQuery", "sequelize", `return ${code}`);
    const submit = (tx, flow, text) => {
      const transaction = adapt(tx, sql, CompiledQuery, sequelize);
      return taskOf(flow).submit(text, { transaction, id: library, key: TEXT });
    };
    const rolledBack = transactions[library](async (tx) => {
      await submit(tx, "shop", "rolled back");
      throw new Error("roll back");
    });
    await assert.rejects(rolledBack, /roll back/);
    await transactions[library]((tx) => submit(tx, "shop", TEXT));
    const { rows } = await pool.query(
      "SELECT payload, key FROM workpulling_outbox.jobs WHERE attributes ->> 'workpulling-id' = $1",
      [library],
    );
    assert.deepEqual(rows, [{ payload: JSON.stringify(TEXT), key: TEXT }]);
    const withoutSource = transactions[library]((tx) => submit(tx, "unread", "lost"));
    await assert.rejects(withoutSource, { name: "ConfigurationError", message: /JobSource/ });
  });
}

test("a pool is refused", async () => {
  for (const transaction of [pool, sequelize, dataSource, dataSource.manager, dataSource.getRepository(order)]) {
    await assert.rejects(taskOf("shop").submit("lost", { transaction }), { name: "TypeError", message: /a pool/ });
  }
});

test("TypeORM's query runner and a transaction's repository are no pools", async () => {
  await dataSource.transaction(async (manager) => {
    for (const transaction of [manager.queryRunner, manager.getRepository(order)]) {
      await taskOf("shop").submit("kept", { transaction });
    }
  });
});
