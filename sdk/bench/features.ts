// The TypeScript worker of `make bench-features`, or with a file of inputs its client.
// test/bench/features/doc.go describes the requests.
import { readFileSync, statSync } from "node:fs";
import { createInterface } from "node:readline";
import { App, type JobFilter, Reject } from "workpulling";

interface Mail {
  to: string;
  text: string;
}

const app = new App("shop");
const send = app.task("send", ({ to }: Mail) => to);
const locate = app.task("locate", ({ to }: Mail) => to, { rate: "2/s" });
const failSome = ({ to }: Mail): string => {
  if (to.endsWith("@reject.invalid")) throw new Reject("no such customer");
  if (to.endsWith("@retry.invalid")) statSync("repaired");
  return to;
};
const average = app.task("average", failSome, { backoff: [600, 900] });
const publish = app.task("publish", async () => {
  const results = await Array.fromAsync(send.results());
  return results.filter((result) => typeof result === "string").join("").length;
});
app.task("clean_up", () => undefined);

async function serveRequests(file: string): Promise<void> {
  const { default: pg } = await import("pg"); // the worker does not pay for it
  const lines = readFileSync(file, "utf8").trimEnd().split("\n");
  const inputs = lines.map((line) => JSON.parse(line) as Mail);
  const { client } = app;
  const db = new pg.Client(process.env.DATABASE_URL);
  await db.connect();

  const first = (count: string): Mail[] => inputs.slice(0, Number(count));
  const matches = (results: unknown[]): number => results.filter((result, i) => result === inputs[i]?.to).length;
  const list = async (filter: JobFilter): Promise<number> => (await Array.fromAsync(client.jobs(filter))).length;
  const given = (value: string): string | undefined => (value === "-" ? undefined : value);

  const requests: Record<string, (first: string, second: string) => Promise<unknown>> = {
    async "fan-out"(count) {
      const batch = await send.batch(first(count), { then: publish.prepare() });
      return publish.job(`|then|${batch.id}`).result();
    },
    map: async (count) => matches(await Array.fromAsync(send.map(first(count)))),
    async unique(count) {
      const ids = new Set<string>();
      for (const [i, mail] of first(count).entries()) {
        ids.add((await send.submit(mail, { unique: inputs[Math.floor(i / 10)]?.to, delay: 3600 })).id);
      }
      return ids.size;
    },
    async transactions(count) {
      const jobs = [];
      for (const mail of first(count)) {
        await db.query("BEGIN");
        jobs.push(await send.submit(mail, { transaction: db }));
        await db.query("INSERT INTO orders VALUES ($1)", [mail.to]);
        await db.query("COMMIT");
      }
      return matches(await Array.fromAsync(jobs, (job) => job.result()));
    },
    batch: async (task, count) => (await (task === "locate" ? locate : average).batch(first(count))).id,
    progress: async (batch) => (await client.batch(batch).counts()).total,
    async count(type) {
      const { scheduled, blocked, runnable, running, deadLetters } = await client.counts({ type });
      return scheduled + blocked + runnable + running + deadLetters;
    },
    list: (type, state) => list({ type: given(type), state: given(state) as JobFilter["state"] }),
    "dead-letters": () => list({ state: "failed" }),
    "look-up": async (id) => (await client.job(id).status()).attempts,
    retry: (type) => client.retryJobs({ type, state: "retrying" }),
  };
  for await (const line of createInterface({ input: process.stdin })) {
    const [request = "", ...args] = line.split(" ");
    console.log("%s", (await requests[request]?.(args[0] ?? "", args[1] ?? "")) ?? "");
  }
  await db.end();
}

await (process.argv[2] ? serveRequests(process.argv[2]) : app.run());
