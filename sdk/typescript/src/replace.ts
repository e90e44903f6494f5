// Replaces a job, which the caller names by an id of its own or by the full id.

import { encodeEvent } from "./codec.js";
import { AccessDenied, IdReused, InvalidRequest, NotFound } from "./errors.js";
import { type Flow, jsonOf, type Receipt, type SendOptions, type Submission } from "./flow.js";
import { DEFAULT_TYPE } from "./job.js";
import type { JobStatus } from "./status.js";

// The start of the full id of a job that an SDK has submitted, by itself or as a member of a batch.
export const FULL_ID = /^(\|[^|]+|batches\/[^|]+)\|./;
export const UNIQUE_ADVICE =
  "to run a task after the last of several changes, use the option unique instead of id and replace";

/** Takes the request that would store the job under an id of the caller's own. */
export async function replaceJob(flow: Flow, id: string, request: Submission, sending: SendOptions): Promise<Receipt> {
  // A repeated look-up has stored nothing.
  const job = await jobWithFullId(flow, id, { ...sending, onResend: undefined });
  try {
    return job
      ? await replaceByFullId(flow, job, request, sending)
      : (jsonOf(await flow.send(request, sending)) as Receipt);
  } catch (error) {
    throw error instanceof IdReused ? new IdReused(`${error.message}; ${UNIQUE_ADVICE}`, error) : error;
  }
}

/** Returns undefined if the id is one of the caller's own, which can have a separator too. */
async function jobWithFullId(flow: Flow, id: string, sending: SendOptions): Promise<JobStatus | undefined> {
  if (!id.includes("|")) return undefined;
  try {
    const job = await flow.lookUp(id, sending);
    return job.id === id ? job : undefined;
  } catch (error) {
    if (!(error instanceof NotFound) && !(error instanceof AccessDenied)) throw error;
    if (!FULL_ID.test(id)) return undefined;
    const advice = "check the id, or begin an id of your own with other text";
    const message = `${JSON.stringify(id)} is a full id, and no job with it was found to replace: ${error.message}`;
    throw Object.assign(error, { message: `${message}; ${advice}` });
  }
}

/** Replaces a job of any account or source. The intake takes only an event for that, and drops its source and id. */
async function replaceByFullId(
  flow: Flow,
  job: JobStatus,
  request: Submission,
  sending: SendOptions,
): Promise<Receipt> {
  const { id } = job;
  const { "workpulling-type": type = DEFAULT_TYPE, "content-type": contentType = "", ...headers } = request.headers;
  if ("workpulling-batch" in headers) {
    throw new InvalidRequest("a job that is replaced by its full id keeps its batch; leave out batch", { jobId: id });
  }
  const event = encodeEvent(decodeURIComponent(type), "unused", "unused", { body: request.body, contentType });
  headers["content-type"] = "application/cloudevents+json";
  headers["workpulling-replace-job"] = `${String(job.details.sequence)},${encodeURIComponent(id)}`;
  try {
    return jsonOf(await flow.send({ ...request, headers, body: Buffer.from(event) }, sending)) as Receipt;
  } catch (error) {
    if (!(error instanceof InvalidRequest) || error.problem !== "already-finished") throw error;
  }
  const current = await flow.lookUp(id, sending);
  if (current.details.sequence === job.details.sequence) {
    const message = `job ${JSON.stringify(id)} was not replaced, because it has ended`;
    throw new IdReused(message, { problem: "id-reused", jobId: id });
  }
  // Either a try whose answer was lost has replaced the job, or a concurrent call has, which counts as the later one.
  return { id, state: String(current.details.state), new: true };
}
