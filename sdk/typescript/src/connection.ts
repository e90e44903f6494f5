// Carries requests to a flow's intake, with the current token and CA, and to the sidecar.
// It uses node:http, because fetch takes neither a CA nor a Unix socket, and obeys the app's global dispatcher.

import { existsSync, readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { resolve } from "node:path";
import { urlToHttpOptions } from "node:url";
import { type Content, JSON_TYPE } from "./codec.js";
import { asError, ConfigurationError, InvalidRequest } from "./errors.js";

/** The options that say where a flow is. */
export interface Location {
  /** The flow's namespace, if it is not the pod's. */
  namespace?: string;
  url?: string;
  socket?: string;
  tokenFile?: string;
  caFile?: string;
}

interface Address {
  url: URL;
  socket?: string;
  tokenFile?: string;
  caFile?: string;
}

/** A request for a path below /v1/flows/<flow>/. */
export interface Request {
  method: string;
  path: string;
  headers?: Record<string, string>;
  body?: Buffer;
  /** The seconds to wait for the answer. */
  timeout?: number;
  /** The seconds after which the request fails in any case, even while it waits for a connection. */
  limit?: number;
  /** It is a long poll, which must not keep other requests waiting. */
  long?: boolean;
  /** It takes no idle connection, because those may lead to a lost node. */
  newConnection?: boolean;
  /** The options of a submission as its caller gave them, for a StandIn. */
  options?: object;
}

export interface Response extends Content {
  status: number;
  retryAfter: number;
}

/** A request had a connection, on which nothing moved for its timeout. */
export class SilentConnection extends Error {}

/** A request had no connection, so nothing was sent. */
export class NotConnected extends Error {}

/** Takes the place of the flows in a test. What it throws reaches the client's caller, without a retry. */
export interface StandIn {
  send(flow: string, request: Request): Promise<Response>;
  /** Is called once the jobs are stored, and may run them. */
  afterSubmit(flow: string, ids: string[]): Promise<void>;
}

// workpulling/testing adds a finder. The list is global, so that it also serves a library's own copy of the SDK.
const globals = globalThis as Record<symbol, ((hasAddress: boolean) => StandIn | undefined)[] | undefined>;
export const standInFinders = (globals[Symbol.for("workpulling.standInFinders")] ??= []);

export const podFiles = {
  token: "/var/run/secrets/workpulling.dev/token",
  ca: "/etc/workpulling/ca/ca.crt",
  namespace: "/var/run/secrets/kubernetes.io/serviceaccount/namespace",
  socket: "/var/run/workpulling/intake.sock",
  workerSocket: "/var/run/workpulling/drain.sock",
};
const RUN_DATA = "workpulling-data";
const MAX_SOCKET_PATH = 100;
const CONNECT_SECONDS = 5;
const ANSWER_SECONDS = 45; // the intake answers 503 after 30 s without its queue
const MAX_TIMER_MS = 2 ** 31 - 1;
const CONNECT_ADVICE = "a pool's `jobsMaySubmit: Enabled`, or `workpulling connect`, gives a pod its token and CA";

export const ifExists = (path: string): string | undefined => (existsSync(path) ? path : undefined);

/** Applies the rules of "Addresses" in docs/reference/sdk.md. */
export function locate(flow: string, given: Location): Address {
  const { tokenFile = ifExists(podFiles.token), caFile = ifExists(podFiles.ca) } = given;
  if (given.url) {
    if (!/^https?:\/\//.test(given.url) || !URL.canParse(given.url)) {
      throw new ConfigurationError(`the url ${given.url} must be an address that starts with https:// or http://`);
    }
    const url = new URL(given.url);
    // The pod's token must not travel unencrypted by default.
    return url.protocol === "http:" ? { url, tokenFile: given.tokenFile } : { url, tokenFile, caFile };
  }

  let socket = [given.socket, process.env.WORKPULLING_INTAKE_SOCKET].find(Boolean);
  if (!tokenFile) socket ??= ifExists(podFiles.socket);
  // A pod with neither file may be a CI job or a notebook that has its own run.
  if (!tokenFile && !caFile && existsSync(RUN_DATA)) socket ??= `${RUN_DATA}/run/intake.sock`;
  if (socket) {
    const absolute = resolve(socket);
    return {
      url: new URL("http://localhost"),
      socket: Buffer.byteLength(absolute) < MAX_SOCKET_PATH ? absolute : socket,
    };
  }

  if (!caFile && (tokenFile ?? process.env.KUBERNETES_SERVICE_HOST)) {
    throw new ConfigurationError(`this pod has no CA certificate in ${podFiles.ca}; ${CONNECT_ADVICE}`);
  }
  if (!caFile) {
    throw new ConfigurationError(
      `the flow ${flow} was not found, because this is no pod and ${process.cwd()} has no ${RUN_DATA}; ` +
        "start `workpulling run` here, set WORKPULLING_INTAKE_SOCKET, or pass socket or url",
    );
  }
  return {
    url: new URL(`https://${flow}-intake.${given.namespace ?? ownNamespace(tokenFile)}.svc`),
    tokenFile,
    caFile,
  };
}

function ownNamespace(tokenFile: string | undefined): string {
  // The token comes first, because a pod without an API token has no namespace file.
  const claims = Buffer.from(tokenFile ? (read(tokenFile).split(".")[1] ?? "") : "", "base64url").toString();
  try {
    const { namespace } = (JSON.parse(claims) as { "kubernetes.io": { namespace?: string } })["kubernetes.io"];
    if (namespace) return namespace;
  } catch {
    // It is no token of a ServiceAccount.
  }
  if (existsSync(podFiles.namespace)) return read(podFiles.namespace);
  throw new ConfigurationError(`the pod's namespace is not known; pass namespace, or mount a token: ${CONNECT_ADVICE}`);
}

function read(path: string): string {
  try {
    return readFileSync(path, "utf8").trim(); // which also removes a byte order mark
  } catch (error) {
    throw new ConfigurationError(`${path} cannot be read: ${asError(error).message}`);
  }
}

// Unlike the global agents, these obey no proxy variable. They keep separate connections for each CA.
function newAgents(maxSockets: number, keepAlive = true): { http: http.Agent; https: https.Agent } {
  const options = { keepAlive, maxSockets, timeout: 30_000 };
  return { http: new http.Agent(options), https: new https.Agent(options) };
}
// Further requests wait for a connection. Flow limits the long polls.
const agents = { short: newAgents(32), long: newAgents(Infinity), fresh: newAgents(32, false) };

/** Spares later requests the wait on connections that were lost together with a silent one. */
function closeIdleConnections(agent: http.Agent): void {
  for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
}

export class Connection {
  #address?: Address; // found at the first request, so that importing a module cannot fail

  constructor(
    private readonly flow: string,
    private readonly location: Location,
  ) {}

  get standIn(): StandIn | undefined {
    if (standInFinders.length === 0) return undefined;
    const hasAddress = [this.location.url, this.location.socket, process.env.WORKPULLING_INTAKE_SOCKET].some(Boolean);
    return standInFinders.map((find) => find(hasAddress)).find(Boolean);
  }

  /** Throws a WorkpullingError if the request cannot be made, and rejects if it has no answer or the signal aborts. */
  send(
    { method, path, headers: given, body, timeout = ANSWER_SECONDS, limit, long, newConnection }: Request,
    signal?: AbortSignal,
  ): Promise<Response> {
    const { url, socket, tokenFile, caFile } = (this.#address ??= locate(this.flow, this.location));
    const headers = { ...given, ...(tokenFile && { authorization: `Bearer ${read(tokenFile)}` }) };
    const ca = caFile && read(caFile);
    if (caFile && !ca?.includes("-----BEGIN CERTIFICATE-----"))
      throw new ConfigurationError(`${caFile} holds no CA certificate`);
    const secure = url.protocol === "https:";
    const pooled = long ? agents.long : agents.short;
    const scheme = secure ? "https" : "http";
    const options = {
      method,
      headers,
      ca,
      // Without these two, Node.js consults the global agent and NODE_TLS_REJECT_UNAUTHORIZED.
      protocol: url.protocol,
      ...(ca && { rejectUnauthorized: true }),
      socketPath: socket,
      hostname: url.hostname.replace(/^\[|\]$/g, ""),
      port: url.port,
      path: `${url.pathname.replace(/\/$/, "")}/v1/flows/${this.flow}/${path}`,
      agent: (newConnection ? agents.fresh : pooled)[scheme],
      timeout: 1000 * Math.min(timeout, CONNECT_SECONDS), // setTimeout replaces it once connected
    };
    let request: http.ClientRequest;
    try {
      request = (secure ? https : http).request(options);
    } catch {
      throw new InvalidRequest("an option or the token holds characters that a header cannot carry");
    }
    const timeOut = (): void => abort(request, "timed out");
    const timer = limit === undefined ? undefined : setTimeout(timeOut, Math.min(1000 * limit, MAX_TIMER_MS));
    let isSilent = false;
    // This timer restarts while an upload advances.
    request.setTimeout(1000 * timeout, () => {
      isSilent = request.socket?.connecting === false;
      if (isSilent) closeIdleConnections(pooled[scheme]);
      timeOut();
    });
    return exchange(request, body, signal)
      .catch((error: unknown) => {
        const cause = asError(error instanceof AggregateError ? error.errors[0] : error);
        const message = `no answer from ${socket ?? url.origin}: ${cause.message}${adviceFor(cause, socket)}`;
        if (isSilent) throw new SilentConnection(message);
        const { syscall } = cause as NodeJS.ErrnoException;
        throw syscall === "connect" || syscall === "getaddrinfo" ? new NotConnected(message) : new Error(message);
      })
      .finally(() => clearTimeout(timer));
  }
}

function adviceFor({ syscall, code }: NodeJS.ErrnoException, socket?: string): string {
  if (syscall === "getaddrinfo") return "; check the flow's name and namespace";
  const isClosed = code === "ECONNREFUSED" || code === "ENOENT";
  return isClosed && socket && socket !== podFiles.socket ? "; start `workpulling run` if it has stopped" : "";
}

/** Sends a request about an attempt. It has no timeout, which a handler that blocks the event loop would trip. */
export function askSidecar(
  method: string,
  url: string,
  body?: Buffer | string,
  signal?: AbortSignal,
): Promise<Response> {
  // Libraries replace fetch and http.request to proxy, record or trace requests, and the URL holds a secret.
  const request = new http.ClientRequest({ ...urlToHttpOptions(new URL(url)), method, agent: agents.long.http });
  return exchange(request, body, signal);
}

/** Sends JSON on a connection of its own, over the Unix socket if one is given. */
export async function putToSidecar(
  url: string,
  socketPath: string | undefined,
  json: string,
  seconds: number,
): Promise<Response> {
  const headers = { "content-type": JSON_TYPE };
  const request = new http.ClientRequest({
    ...urlToHttpOptions(new URL(url)),
    socketPath,
    method: "PUT",
    headers,
    agent: agents.fresh.http,
  });
  return exchange(request, json, AbortSignal.timeout(1000 * seconds));
}

/** Unlike destroy and the option signal, it also ends a request that has no connection yet. */
function abort(request: http.ClientRequest, reason: string): void {
  request.destroy().emit("error", new Error(reason));
}

function exchange(request: http.ClientRequest, body?: Buffer | string, signal?: AbortSignal): Promise<Response> {
  const onAbort = (): void => abort(request, "aborted");
  signal?.addEventListener("abort", onAbort);
  return new Promise<Response>((resolve, reject) => {
    request.on("error", reject).on("response", (response) => {
      const parts: Buffer[] = [];
      response.on("error", reject).on("data", (part: Buffer) => parts.push(part));
      response.on("end", () => {
        const { "content-type": contentType = "", "retry-after": retryAfter } = response.headers;
        resolve({
          status: response.statusCode ?? 0,
          body: Buffer.concat(parts),
          contentType,
          retryAfter: Number(retryAfter) || 0,
        });
      });
    });
    request.end(body);
  }).finally(() => signal?.removeEventListener("abort", onAbort));
}
