// Reads the outcomes of all members of a batch.

import { ResultUnavailable } from "./errors.js";
import { batchPath, type Flow, jsonOf } from "./flow.js";
import { outcomeOf, type Page, PAGE_JOBS } from "./map.js";

type Item = Page["items"][number];

const LOST_RESULT_ADVICE = "correct the task or spec.results, and submit the batch again";

/** Reads a batch's results page by page, and checks that no member is left out. */
export async function* batchItems(flow: Flow, batch: string, signal?: AbortSignal): AsyncGenerator<Item, void> {
  let count = 0;
  for (let after: number | undefined = 0; after !== undefined;) {
    const path: string = `${batchPath(batch)}/results?after=${after}&limit=${PAGE_JOBS}`;
    const { items, next, total } = jsonOf(await flow.send({ method: "GET", path }, { signal })) as Page;
    count += items.length;
    if (next === undefined && total !== count) {
      throw new ResultUnavailable(`batch ${batch} has ${total} members, but the flow listed ${count}; read it again`);
    }
    yield* items;
    after = next;
  }
}

/**
 * Returns a member's result, or the error of one that has not succeeded.
 *
 * A missing result is thrown, because a final step that skips errors would otherwise succeed with a part of its batch.
 */
export function memberOutcome(item: Item): unknown {
  const outcome = outcomeOf(item);
  if (item.state !== "confirmed" || !(outcome instanceof ResultUnavailable)) return outcome;
  if (item.error === undefined) throw outcome;
  const message = `a member has no result: ${item.error}; ${LOST_RESULT_ADVICE} (member ${item.id})`;
  throw new ResultUnavailable(message, outcome);
}
