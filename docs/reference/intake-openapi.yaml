# The HTTP API of the intake. A test of sidecar/intake holds every answer of the handler against this file, and this file against what
# the handler answered.
openapi: 3.1.0
info:
  title: Workpulling intake
  version: v1
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    The HTTP API for the jobs of one flow. Inside the cluster it is `https://<flow>-intake.<namespace>.svc`, and wants a ServiceAccount token of
    the audience `workpulling.dev`; in the producer's pod it is the Unix socket, and wants none for the verbs `create` and `get`.

    Reasons, warnings and progress messages have a handler's text only for the job's owner, with the verb `read-payload`, or for a dead letter with
    `read`. Otherwise they end with a notice in square brackets.

    201 means stored durably. Repeating a request under the same id is always safe. Every error is a problem (RFC 9457); its types are listed
    in `problems.md`. A method that a path does not take is answered by 405 with `Allow`, another path by 404.
    If the headers of a request take more than 5 s, the connection is closed.
servers:
  - url: https://{flow}-intake.{namespace}.svc
    variables:
      flow: {default: documents}
      namespace: {default: default}
security:
  - token: []
paths:
  /v1/flows/{flow}/jobs:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      operationId: createJobs
      security: &jobs [{token: []}, {}] # none where spec.intake.authentication of the flow is TrustedNamespace, from a live pod of its namespace
      summary: Submit one job, a batch, or a stream
      description: |
        Needs the verb `create` on `workpullingflows/jobs`.

        One job is a CloudEvent in binary or structured mode, whose id is `source|id`, or a plain body with an `Idempotency-Key`, which
        belongs to its submitter, or with the verb `share` to the flow's app. A batch (at most 1,000 events) is answered by a list in the same order: 200 if all are stored, else 207.
        A stream (`application/x-ndjson`, one CloudEvent a line) is answered by lines in the same order, each a `LineOutcome`, while it comes
        in: 200, whatever becomes of its lines; a line waits up to 30 s for credit before its answer is 429.
        With `ce-specversion`, or with an `Idempotency-Key` and a first line that is no CloudEvent, the lines are the payload of one job.

        The `Workpulling-*` options apply to every job of the request. An event can have them as extensions, such as
        `workpullingnotbefore`. A producer without the capability `scheduling` ignores them, so call `getCapabilities` first.

        An invalid, empty, repeated or contradictory option receives 400, and so does an unknown header or extension that starts with `workpulling`.
        Over gRPC, a misspelt option is refused too, but other `workpulling-` headers are passed on.

        A client that reads a stream's response only after sending everything should send at most 10,000 lines in a request.

        If a job is refused with `key-full`, the key's later jobs in the same request are refused too, so that they do not overtake the first. On a
        stream, the key's jobs are refused until you send the first refused line again. The repeat of a stored job is still answered.

        | Event | The handler receives |
        |---|---|
        | `data`, with no `datacontenttype` or with `*/json` or `*/*+json` | the JSON value as written, with LF for CRLF; a string keeps its quotes |
        | `data` under another type | the text of the string; other JSON values are refused |
        | `data_base64` | the bytes, as `application/octet-stream` if the event has no type |
        | no data | an empty body |
        | an attribute that is `null` or empty | no such attribute |
        | an extension that is a number or a boolean | its text as written, such as `19.99` |
        | an extension whose name has capitals, such as `tenantId` | the name in lower case |
        | a `ce-` header in double quotes | the value without the quotes |

        Events in JSON format can be UTF-8, with or without a byte order mark, or UTF-16 with one. A body in binary mode or with an `Idempotency-Key`
        is never converted.
      parameters:
        - {$ref: '#/components/parameters/Wait'}
        - {$ref: '#/components/parameters/Timeout'}
        - {$ref: '#/components/parameters/NotBefore'}
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/Expires'}
        - {$ref: '#/components/parameters/Priority'}
        - {$ref: '#/components/parameters/Key'}
        - name: Workpulling-Replace
          in: header
          description: |
            Puts each job in the place of an earlier one with its id that waits, was cancelled or is a dead letter. While workers reconnect to a
            restarted producer, the request waits, and can end with 503.

            | The earlier job | Answer |
            |---|---|
            | Waits, is a dead letter, was cancelled or dropped, or is not known | 201. The new job is stored, with a new sequence. |
            | Waits, and has the same content and no start or expiry time | 200, as for a repeat. |
            | Is held by a worker, which may have prefetched it | It is left alone: 200 for the same content, and otherwise 422. Cancel it first. |
            | Has succeeded | It is left alone too, so that the work is not done twice. If the deduplication window has passed, its result is still kept and it is in no batch, the flow cannot compare the content, and always answers 200. |
            | Is being cancelled | 409. Replace it when it has ended. |

            - You can repeat the request. A delay then starts again, and a job that has failed in between runs again. Of several requests, the last wins.
            - A replacement without a key is refused while the earlier job holds up its strict key.
            - A full backlog refuses a replacement as it does a new job. You can still replace the dead letter of a strict key, even if that key is full.
            - A replaced waiting job counts as cancelled in the metrics, and sends no callback.
          schema: {type: boolean}
        - name: Workpulling-Replace-Job
          in: header
          description: >-
            A job's sequence, a comma and its percent-encoded full id. One structured event replaces that job, as with Workpulling-Replace, and takes
            its id. The answer is 409 if no such job exists or it has succeeded. It needs the capability replace-by-id.
          schema: {type: string}
        - name: Workpulling-Unique
          in: header
          description: |
            Gives the job a name among those of your account and its type: `name=` and up to 256 bytes of percent-encoded text, or `true` for a name that
            consists of the job's key, attributes and payload. JSON is compared by its value. Jobs of one name never overlap, and start in order.

            - If a job of the name waits, it takes this request's content, and the answer is 200 with that job's `id`. It keeps its place and the earlier start.
            - Send a new id with each call. A run with its content or a later one follows, unless someone cancels or replaces the job.
            - A job that fails or is delayed while a newer one of its name waits is cancelled.
            - It needs a request with one job, and excludes Workpulling-Replace, -Compare, -Batch, -Not-Before and -Expires. Its capability is unique, and that of names is unique-names.
          schema: {type: string, pattern: '^(true|false|name=.+)$'}
        - name: Workpulling-Compare
          in: header
          description: >-
            Stores nothing. A job gets 422 if the job with its id has succeeded with other content or is of another file, and otherwise 200,
            with that job's `sequence` if there is one.
          schema: {type: boolean}
        - name: Workpulling-Batch
          in: header
          description: |
            The name of the caller's batch that the jobs join. At most 200 bytes after percent-decoding, without "|".

            - A batch exists from its first job. To complete one that may have none, close it with `?create=true`, which also sends its callback.
            - A job is in one batch. If you repeat or replace it under another batch's name, it stays where it is, at the same position.
              If your own job is in no batch, repeating it with a name adds it to that batch.
            - If another account replaces a job, it stays in your batch, but you need further rights to cancel it or read its result.
            - A job that is stored joins its batch, even if you get no answer.
            - Adding a job opens a closed batch again. If you redrive or replace jobs of a complete batch, it completes again after they have ended.
          schema: {type: string, minLength: 1}
        - name: Workpulling-Resume
          in: header
          description: >-
            With Workpulling-Batch, answers a job as a repeat if the batch has the success of the same content on record; with `any`, if any batch
            has. Send it if the batch is `resumable` when you begin. Like Workpulling-Compare, Workpulling-Cancellations and the extension
            workpullingfile, it needs the capability `resume`.
          schema: {enum: ['true', any, 'false']}
        - name: Workpulling-Cancellations
          in: header
          description: >-
            With Workpulling-Batch, the batch's `cancellations` when the submitter began. The jobs are refused if that has grown. Send 0 if it had
            none. Without this header, the jobs open a cancelled batch again.
          schema: {type: integer, minimum: 0}
        - name: Workpulling-After
          in: header
          description: >-
            Makes a single job the final step of the caller's batch with this percent-encoded name, and closes or creates that batch. The job's id
            becomes `|then|` and the batch's id. It starts when every member has succeeded. A batch with a step refuses new members with
            409 `batch-sealed`. Without a key or priority of its own, it takes that of all members. It takes Workpulling-Cancellations, but no delay, start time or expiry. It needs the capability `fan-out`.
          schema: {type: string, minLength: 1}
        - name: Workpulling-Fan-Out
          in: header
          description: >-
            With Workpulling-Batch, a job that the batch already has counts as a repeat for as long as the batch is kept, whatever became of it.
            `true` also says that a final step follows, so that the results are kept for it from now on.
            With Workpulling-After, `members=N` says how many members this run of the submitter has sent. The step is held if the batch has more.
            If a member's id ends in the first 24 hexadecimal digits of its payload's SHA-256, a hyphen and a number, the producer replaces
            that end by a keyed hash. The answer has the new id.
          schema: {type: string, pattern: '^(true|false|without-step|members=[0-9]+)$'}
        - name: Workpulling-Parent
          in: header
          description: >-
            With Workpulling-Batch or Workpulling-After, the percent-encoded full id of the job of this flow that submits the batch.
            Cancelling that job cancels the batch, and its further jobs are refused with 409 `batch-cancelled`. It needs the capability `parent`.
          schema: {type: string, minLength: 1}
        - name: Idempotency-Key
          in: header
          description: The id of a plain body among those of its submitter. For an account with the verb `share`, it is the job's id.
          schema: {type: string, minLength: 1}
        - name: Workpulling-Scope
          in: header
          description: Makes the Idempotency-Key, or the id of each event, the job's id. It needs the verb `browse` or `share`, and lets the flow's app share the ownership of a job that joins no batch.
          schema: {const: flow}
        - name: Workpulling-Type
          in: header
          description: With Idempotency-Key, the event type of a plain body, such as the name of a task. It is percent-decoded.
          schema: {type: string, minLength: 1}
        - name: ce-specversion
          in: header
          description: Makes the body a CloudEvent in binary mode, with the other attributes in headers of the same kind.
          schema: {const: '1.0'}
      requestBody:
        required: false # a CloudEvent in binary mode may have no data
        content:
          application/cloudevents+json:
            schema: {$ref: '#/components/schemas/CloudEvent'}
          application/cloudevents-batch+json:
            schema: {type: array, maxItems: 1000, items: {$ref: '#/components/schemas/CloudEvent'}}
          application/x-ndjson:
            schema: {type: string, description: 'One CloudEvent a line. Blank lines are skipped.'}
          '*/*':
            schema: {}
      responses:
        '200':
          description: The job was stored before; or all events of a batch are stored; or the answers to a stream.
          headers:
            Location: {$ref: '#/components/headers/Location'}
            Workpulling-Durability: {$ref: '#/components/headers/Durability'}
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: '#/components/schemas/Outcome'}
                  - {type: array, items: {$ref: '#/components/schemas/ItemOutcome'}}
            application/x-ndjson:
              schema: {type: string, description: 'A LineOutcome for each line that is not blank, in their order.'}
        '201':
          description: The job is stored durably.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Outcome'}
        '202':
          description: The job is stored in a queue that does not survive a restart.
          headers:
            Location: {$ref: '#/components/headers/Location'}
            Workpulling-Durability: {$ref: '#/components/headers/Durability'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Outcome'}
        '207':
          description: Not all events of the batch are stored, or not all were confirmed.
          headers:
            Retry-After: {$ref: '#/components/headers/RetryAfter'}
            Workpulling-Durability: {$ref: '#/components/headers/Durability'}
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/ItemOutcome'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '409':
          description: The batch was cancelled after the submitter began; or with wait, the job became a dead letter or was cancelled.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413':
          description: The body is larger than the flow takes.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '415':
          description: The body is compressed.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '422':
          description: The id is known with another body, which stands.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '429':
          description: Back-pressure; nothing was stored.
          headers:
            Retry-After: {required: true, schema: {type: integer, minimum: 1}}
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
        '504':
          description: With wait, the job is stored and not confirmed yet.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/JobProblem'}
    get:
      operationId: listJobs
      summary: List jobs
      description: Needs the verb `browse`. A page may be short, or empty, and still have a `next`.
      parameters:
        - {$ref: '#/components/parameters/State'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Since'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/JobLimit'}
      responses:
        '200':
          description: One page, by sequence.
          content: &jobPage
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items: {type: array, items: {$ref: '#/components/schemas/Job'}}
                  next: {$ref: '#/components/schemas/Next'}
                  incomplete:
                    type: boolean
                    description: Results from the time that the list covers were removed early. Their jobs are missing, or lack their type, worker and times.
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
    delete: &cancelJobs
      operationId: deleteJobs
      summary: Cancel one page of unfinished jobs
      description: >-
        Needs the verb `cancel`, and `all=true` or a filter. Unknown or empty parameters are refused.
      parameters:
        - {$ref: '#/components/parameters/State'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Since'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/All'}
        - {$ref: '#/components/parameters/After'}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses: &cancelled
        '200':
          description: The requests are durable.
          content:
            application/json:
              schema:
                type: object
                required: [cancelled, requested]
                additionalProperties: false
                properties:
                  cancelled: {type: integer, minimum: 0}
                  requested: {type: integer, minimum: 0, description: 'Jobs that still run, and may succeed.'}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/cancel:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      <<: *cancelJobs
      operationId: cancelJobs
  /v1/flows/{flow}/retries:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      operationId: retryMatchingJobs
      summary: Try one page of failed jobs again
      description: >-
        Needs the verb `browse`, and `update`, or `create` for the caller's own jobs. It ends the back-off of `retrying` jobs, or redrives dead letters.
        A job that is at a worker, or waits for a delay that its handler asked for, stays as it is.
      parameters:
        - {name: state, in: query, required: true, schema: {type: string, enum: [retrying, dead-lettered, failed]}}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Since'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/After'}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '200':
          description: The changes are durable.
          content:
            application/json:
              schema:
                type: object
                required: [retried, forbidden]
                additionalProperties: false
                properties:
                  retried: {type: integer, minimum: 0}
                  forbidden: {type: integer, minimum: 0, description: 'The matches from schedules or other accounts, which the caller may not retry.'}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/retry:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      operationId: retryJobs
      summary: End the back-off of jobs that have failed, or release held final steps
      description: >-
        Needs the verb `run`. It leaves out any other job that has not failed, is at a worker, or waits for a delay that its handler asked for.
        Keys, limits and a pause still apply.
      parameters:
        - &sequences
          name: sequence
          in: query
          required: true
          description: The sequence of a job, as a list gives it. Repeat it for each job.
          schema: {type: array, minItems: 1, maxItems: 200, items: {type: integer, minimum: 1}}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '200':
          description: The changes are durable.
          content:
            application/json:
              schema:
                type: object
                required: [retried]
                additionalProperties: false
                properties:
                  retried: {type: integer, minimum: 0, description: 'The jobs that are due now.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/{id}:
    parameters: &job
      - {$ref: '#/components/parameters/Flow'}
      - name: id
        in: path
        required: true
        description: A MessageID or an Idempotency-Key of the caller. The key comes first, unless it contains a `|`. Percent-encoded.
        schema: {type: string, minLength: 1}
      - name: source
        in: query
        description: Reads the id as that of a CloudEvent with this source.
        schema: {type: string, minLength: 1}
      - name: by
        in: query
        description: Reads the id only as an Idempotency-Key.
        schema: {const: key}
    get:
      operationId: getJob
      security: *jobs
      summary: Look a job up
      description: |
        Needs the verb `get`, and `read-payload` for the `output` and `log` of attempts. With wait it answers when the job is over or the time is up,
        with 200 in either case.
      parameters:
        - {name: include, in: query, description: 'Name the batch of the job.', schema: {const: batch}}
        - {$ref: '#/components/parameters/Wait'}
        - {$ref: '#/components/parameters/Timeout'}
      responses:
        '200':
          description: The job, within the deduplication window after its end or while its result is kept.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Job'}
        '429':
          description: Other requests use up the intake's memory, or too many callers wait.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: cancelJob
      security: *jobs
      summary: Cancel a job
      description: Needs the verb `cancel`, or `create` for the caller's own job. It can be repeated. It also cancels the batches that name the job in Workpulling-Parent.
      parameters:
        - name: force
          in: query
          description: >-
            Applies the pool's hang policy at once, or answers 409 if the worker cannot. Needs the verb `cancel`. It can follow an ordinary
            cancellation, and then adds no audit line. A job that no worker holds is cancelled as usual, under every policy. That includes one whose
            handler was abandoned at its timeout and still runs. Force is not stored, so a worker that is lost meanwhile never receives it. While
            workers reconnect to a restarted producer, the request waits, and can end with 503.
          schema: {type: boolean}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '200':
          description: The job is cancelled, or it had ended and its batches are cancelled.
          content: {application/json: {schema: {$ref: '#/components/schemas/Cancellation'}}}
        '202':
          description: The request is durable, but a worker may still run the job. A success stands.
          content: {application/json: {schema: {$ref: '#/components/schemas/Cancellation'}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '409': {$ref: '#/components/responses/JobState'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/{id}/payload:
    parameters: *job
    get:
      operationId: getJobPayload
      summary: Download the payload of an unfinished job or a dead letter, or the kept input of a success
      description: Needs the verb `read-payload`. The producer logs who read it.
      responses:
        '200':
          description: The payload with its content type, and its CloudEvents attributes as headers. A unique job also has the header Workpulling-Unique.
          content: {'*/*': {}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/JobState'}
        '410': {$ref: '#/components/responses/Gone'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/{id}/result:
    parameters: *job
    get:
      operationId: getJobResult
      security: *jobs
      summary: Download the result of a confirmed job
      description: |
        Needs the verb `read-result`, or `create` for the caller's own job. 404 also means that the flow keeps no results.

        The status is 409 if the job is unfinished or did not succeed, and 410 if its result was too large or has been removed. Once the id is
        forgotten too, it is 404.
      parameters:
        - {$ref: '#/components/parameters/Wait'}
        - {$ref: '#/components/parameters/Timeout'}
      responses:
        '200':
          description: The handler's answer with its content type.
          headers:
            Workpulling-Sequence: {description: 'Tells the job from others that had its id.', schema: {type: integer}}
          content: {'*/*': {}}
        '429':
          description: Other requests use up the intake's memory, or too many callers wait.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/JobState'}
        '410': {$ref: '#/components/responses/Gone'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/{id}/run:
    parameters: *job
    post:
      operationId: runJob
      summary: End the delay or back-off of a job
      description: Needs the verb `run`. Keys and limits still apply.
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '204': {description: 'The job is due.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '409': {$ref: '#/components/responses/JobState'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/{id}/retry:
    parameters: *job
    post:
      operationId: retryJob
      summary: Try a failed job again
      description: |
        Needs the verb `update`, or `create` for the caller's own job. It redrives a dead letter, ends a back-off, or releases a held final step.
        Any other unfinished job keeps its start time. A job that has succeeded, or was cancelled or dropped, is refused with 409.
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '204': {description: 'The job will run.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '409': {$ref: '#/components/responses/JobState'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/jobs/{id}/erase:
    parameters: *job
    post:
      operationId: eraseJob
      summary: Erase the input, logs, attempts and result of a finished job
      description: Needs the verb `erase`, also for the caller's own job. An unfinished job or a dead letter is refused with 409.
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '204': {description: 'The data are erased. The id still prevents a second run within its window.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '409': {$ref: '#/components/responses/JobState'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/schedules/{schedule}/run:
    parameters:
      - {$ref: '#/components/parameters/Flow'}
      - {name: schedule, in: path, required: true, schema: {type: string}}
    post:
      operationId: runSchedule
      summary: Run a schedule now
      description: Needs the verb `run`. It is refused while the schedule has an unfinished job.
      parameters:
        - {name: request, in: query, schema: {type: string}, description: 'Becomes part of the id. Repeating the latest request adds no job.'}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '202':
          description: The job is stored, or will be when the backlog has room.
          content:
            application/json:
              schema: {type: object, required: [id], properties: {id: {type: string}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '409': {$ref: '#/components/responses/JobState'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/counts:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: countJobs
      summary: Count the unfinished jobs and the dead letters
      description: Needs the verb `browse`.
      parameters:
        - {name: type, in: query, description: 'Counts only the jobs of this type, such as the name of a task.', schema: {type: string}}
      responses:
        '200':
          description: The unfinished jobs by their phase, and the dead letters.
          content:
            application/json:
              schema:
                type: object
                required: [scheduled, blocked, runnable, running, deadLetters]
                additionalProperties: {type: integer, minimum: 0}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/search:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: searchJobs
      summary: Find jobs by the text of their arguments
      description: >-
        Needs the verbs `read-payload` and `browse`. It reads the payloads of unfinished jobs and dead letters, and the kept inputs of succeeded jobs.
        One request searches for about a quarter of a second, so repeat it with `before` until an answer has no `next`.
      parameters:
        - name: contains
          in: query
          required: true
          description: At most 1,024 bytes of text. It matches in any letter case, and also where JSON has escaped it.
          schema: {type: string, minLength: 1}
        - {$ref: '#/components/parameters/State'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Since'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {name: batch, in: query, description: 'The id of a batch. It narrows the matches, but not the counts.', schema: {type: string}}
        - {name: before, in: query, description: 'The next of the previous answer.', schema: {type: integer, minimum: 0}}
        - {$ref: '#/components/parameters/JobLimit'}
      responses:
        '200':
          description: The matches of one step, newest first.
          content:
            application/json:
              schema:
                type: object
                required: [items, searched]
                additionalProperties: false
                properties:
                  items: {type: array, items: {$ref: '#/components/schemas/Job'}}
                  next: {type: integer, minimum: 1, description: 'The before of the following request. It is absent at the end.'}
                  searched: {type: integer, minimum: 0, description: 'How many jobs this step has searched.'}
                  reached: {type: string, format: date-time, description: 'When the oldest job of this step was stored.'}
                  incomplete: {type: boolean, description: 'As in a list. Only the last step sets it.'}
                  unsearched:
                    type: object
                    description: The jobs that this step could not search, by cause.
                    additionalProperties: false
                    properties:
                      notKept: {type: integer, description: 'Succeeded, and the input was not kept or was erased.'}
                      tooLarge: {type: integer, description: 'Succeeded, and the input was too large to keep.'}
                      cancelled: {type: integer, description: 'Cancelled or dropped.'}
                      binary: {type: integer, description: 'The data is not text, and its bytes do not contain the text.'}
                      damaged: {type: integer}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/arguments:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: listArguments
      summary: Get the start of the arguments of listed jobs
      description: >-
        Needs the verb `browse`, and is empty without `read-payload`. It leaves out a job whose data is gone, above 256 KiB or not text.
      parameters:
        - *sequences
      responses:
        '200':
          description: The first 100 characters of each job's data, newest first.
          content:
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items:
                    type: array
                    items:
                      type: object
                      required: [sequence, text]
                      additionalProperties: false
                      properties:
                        sequence: {$ref: '#/components/schemas/Sequence'}
                        text: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/keys:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: listKeys
      summary: List the busiest keys
      description: Needs the verb `browse`.
      parameters:
        - {$ref: '#/components/parameters/JobLimit'}
      responses:
        '200':
          description: The keys that a dead letter blocks, then those with the most unfinished jobs.
          content:
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items:
                    type: array
                    items:
                      type: object
                      required: [key, waiting, running]
                      additionalProperties: false
                      properties:
                        key: {type: string}
                        waiting: {type: integer, minimum: 0}
                        running: {type: integer, minimum: 0}
                        deadLetter: {type: integer, minimum: 1, description: 'The sequence of the dead letter that blocks the key.'}
                        failing: {type: boolean, description: 'The key gets only part of the slots, because its jobs keep failing.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/status:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: getStatus
      summary: Describe the flow and its workers
      description: Needs the verb `browse`. The answer comes from memory, so its cost does not depend on the backlog.
      responses:
        '200':
          description: The flow at this moment.
          content:
            application/json:
              schema:
                type: object
                required: [state, session, totals, waitSeconds, backlogFull, blockedKeys, keepsResults, pendingCallbacks, workers]
                additionalProperties: false
                properties:
                  state: {type: string, enum: [Loading, Running, Draining, Suspended, Failed]}
                  session: {type: string, description: 'Changes whenever the totals start again from zero.'}
                  counts:
                    type: object
                    description: >-
                      Absent until the producer has loaded the queue. `retrying` counts those of the unfinished jobs that have
                      failed. It is omitted if there are none.
                    required: [scheduled, blocked, runnable, running, deadLetters]
                    additionalProperties: {type: integer, minimum: 0}
                  totals:
                    type: object
                    required: [stored, confirmed, failedAttempts, deadLettered, cancelled]
                    additionalProperties: {type: integer, minimum: 0}
                  waitSeconds: {type: number, minimum: 0, description: 'Roughly how long the oldest due job has waited.'}
                  backlogFull: {type: boolean}
                  blockedKeys: {type: integer, minimum: 0, description: 'Keys whose jobs wait behind a dead letter.'}
                  waitsFor: {type: string, description: 'What the jobs wait for, as text for people.'}
                  keepsResults: {type: boolean}
                  suspendDispatch: {type: boolean, description: 'Whether spec.suspendDispatch is in force.'}
                  intakeClosed: {type: boolean, description: 'Set while a suspension or a deletion makes the flow refuse new jobs.'}
                  pendingCallbacks: {type: integer, minimum: 0}
                  problems:
                    type: array
                    description: What is wrong with the flow, the most urgent first.
                    items:
                      type: object
                      required: [reason, severity, cause]
                      additionalProperties: false
                      properties:
                        reason: {type: string, description: 'The reason of a condition, or the state of a source.'}
                        severity: {type: string, enum: [Error, Warning, Transient]}
                        cause: {type: string}
                        remedy: {type: string}
                        action:
                          type: object
                          description: The first step of the remedy, for a user interface.
                          required: [verb]
                          additionalProperties: false
                          properties:
                            verb: {type: string, description: '`list` lists the jobs of this state and type, and of the key that the problem names.'}
                            state: {type: string}
                            type: {type: string}
                        job: {type: string, description: The job that the problem names.}
                        key: {type: string, description: The key that the problem names.}
                        worker: {type: string, description: The worker that the problem names.}
                  failure: {type: string, description: 'Why the flow is halted.'}
                  queueProblem: {type: string, description: 'Why operations of the queue fail.'}
                  queueLacksMemory: {type: boolean, description: 'The memory limit of the producer is the cause of queueProblem.'}
                  queueFull: {type: boolean, description: 'The queue has no room for new jobs, or had none within the last minute. queueProblem says why.'}
                  loweredLimits: {type: array, items: {type: string}, description: 'Explains each size limit that the memory limit of the producer lowers.'}
                  tasks: {$ref: '#/components/schemas/Tasks'}
                  limitedTasks:
                    type: array
                    description: The tasks that have a limit or are suspended, by name.
                    items:
                      type: object
                      required: [type, limits, running, waiting]
                      additionalProperties: false
                      properties:
                        type: {type: string}
                        suspended: {type: boolean}
                        concurrency: {type: integer, minimum: 1}
                        per: {type: string, description: 'The argument for each of whose values the concurrency counts.'}
                        startsPerSecond: {type: number}
                        perDiffers: {type: boolean, description: 'The concurrency counts for the whole task, because the workers differ in per.'}
                        limits: {type: string, description: 'The fields above, as text for people.'}
                        running: {type: integer, minimum: 0}
                        waiting: {type: integer, minimum: 0, description: 'The due jobs that these limits or the suspension hold back.'}
                        waitsFor: {type: string, description: 'What those jobs wait for, as text for people.'}
                  declaredTasks: {$ref: '#/components/schemas/TaskTable'}
                  schedules: {type: array, items: {$ref: '#/components/schemas/Schedule'}}
                  stall: {type: string, description: 'Why jobs do not move although workers are bound.'}
                  callbackFailure: {type: string}
                  poolFailures:
                    type: object
                    additionalProperties: {type: string}
                    description: The latest failure of each pool that is paused or has a broken worker.
                  sources:
                    type: array
                    items:
                      type: object
                      required: [name, state]
                      additionalProperties: false
                      properties:
                        name: {type: string}
                        state: {type: string, description: 'Reading, Connecting, Paused, or why the source does not read.'}
                        message: {type: string}
                        depth: {type: integer, minimum: 0, description: 'Messages that wait at the broker. Absent if unknown.'}
                        setAside: {type: integer, minimum: 1, description: 'Messages that cannot become jobs.'}
                        setAsideMessage: {type: string, description: 'The latest of those messages, and its cause.'}
                        jobs: {type: integer, minimum: 0, description: 'Unfinished jobs and dead letters of the source. Absent if unknown.'}
                        maxJobs: {type: integer, minimum: 1, description: 'The limit on those jobs.'}
                        skippedRepeats: {type: integer, minimum: 1, description: 'Messages that did not run because they repeated an earlier one.'}
                  workers:
                    type: array
                    items:
                      type: object
                      required: [name, pool, slots, busy, idle, draining, connected, jobs]
                      additionalProperties: false
                      properties:
                        name: {type: string}
                        pool: {type: string}
                        slots: {type: integer, minimum: 0, description: "The worker's concurrency."}
                        busy: {type: integer, minimum: 0, description: 'Slots that run a job of this flow.'}
                        idle: {type: integer, minimum: 0, description: 'Slots that could start one.'}
                        draining: {type: boolean}
                        connected: {type: boolean}
                        jobs:
                          type: array
                          description: The running jobs, oldest first. The workers share a limit of about 1,000.
                          items:
                            type: object
                            required: [id, sequence, seconds]
                            additionalProperties: false
                            properties:
                              id: {type: string}
                              sequence: {type: integer, minimum: 1}
                              seconds: {type: number, description: 'How long the job has run.'}
                              type: {type: string}
                              progress:
                                type: object
                                required: [percent]
                                properties:
                                  percent: {type: number}
                                  message: {type: string}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/capabilities:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: getCapabilities
      security: *jobs
      summary: List the optional features of the producer and its queue
      description: Needs the verb `create` or `get`. A producer without optional features can answer 404.
      responses:
        '200':
          description: Among scheduling, cancel, results, checkpoints, inspection, callbacks, unique, unique-names, replace, replace-by-id, batches and resume. Later releases may add more.
          content:
            application/json:
              schema:
                type: object
                required: [capabilities]
                additionalProperties: false
                properties:
                  capabilities: {type: array, items: {type: string}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/tasks:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: getTasks
      security: *jobs
      summary: List the tasks that the workers have announced
      description: Needs the verb `create` or `get`. Until a worker has announced its tasks, the list is empty and `others` is true.
      responses:
        '200':
          description: The tasks.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TaskTable'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/dead-letters:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: listDeadLetters
      summary: List dead letters
      description: Needs the verb `list`. A page that is chosen may be short, or empty, and still have a `next`.
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/AllDeadLetters'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Reason'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/From'}
        - {$ref: '#/components/parameters/To'}
      responses:
        '200':
          description: One page, by sequence.
          content:
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items: {type: array, items: {$ref: '#/components/schemas/DeadLetter'}}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/dead-letters/redrive:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      operationId: redriveDeadLetters
      summary: Try many dead letters again
      description: Needs the verb `update`, and `all=true` or a filter.
      parameters: &choice
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Many'}
        - {$ref: '#/components/parameters/AllDeadLetters'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Reason'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/From'}
        - {$ref: '#/components/parameters/To'}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses: &many
        '200':
          description: What became of them.
          content:
            application/json:
              schema:
                type: object
                required: [done, gone]
                additionalProperties: false
                properties:
                  done: {type: integer, minimum: 0}
                  gone: {type: integer, minimum: 0, description: 'Decided by somebody else in the meantime.'}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/dead-letters/drop:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      operationId: dropDeadLetters
      summary: Drop many dead letters permanently
      description: Needs the verb `delete`, and `all=true` or a filter.
      parameters: *choice
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses: *many
  /v1/flows/{flow}/dead-letters/{sequence}:
    parameters:
      - {$ref: '#/components/parameters/Flow'}
      - {$ref: '#/components/parameters/Sequence'}
      - {$ref: '#/components/parameters/ExpectedID'}
    get:
      operationId: getDeadLetter
      summary: Show one dead letter, without its payload
      description: Needs the verb `list`.
      responses:
        '200':
          description: The dead letter.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetter'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
    delete:
      operationId: dropDeadLetter
      summary: Drop one dead letter permanently
      description: Needs the verb `delete`.
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses: &decision
        '204': {description: 'Done.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/dead-letters/{sequence}/redrive:
    parameters:
      - {$ref: '#/components/parameters/Flow'}
      - {$ref: '#/components/parameters/Sequence'}
      - {$ref: '#/components/parameters/ExpectedID'}
    post:
      operationId: redriveDeadLetter
      summary: Try one dead letter again
      description: Needs the verb `update`.
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        '204': {description: 'Done.'}
        '408': {$ref: '#/components/responses/BodyLate'}
        '410': &damaged
          description: The stored job is damaged.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/dead-letters/{sequence}/payload:
    parameters:
      - {$ref: '#/components/parameters/Flow'}
      - {$ref: '#/components/parameters/Sequence'}
      - {$ref: '#/components/parameters/ExpectedID'}
    get:
      operationId: getDeadLetterPayload
      summary: Read the job as it was submitted
      description: Needs the verb `read`. A CloudEvent in binary mode, as an attachment.
      responses:
        '200':
          description: The payload, under the content type that its submitter named.
          headers:
            Content-Disposition: {required: true, schema: {type: string}}
            X-Content-Type-Options: {required: true, schema: {const: nosniff}}
          content:
            '*/*': {schema: {}}
        '410': *damaged
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/batches:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: listBatches
      summary: List batches
      description: Needs the verb `browse`.
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/JobLimit'}
      responses:
        '200':
          description: One page, the newest first.
          content:
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items: {type: array, items: {$ref: '#/components/schemas/Batch'}}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/batches/{batch}:
    parameters: [{$ref: '#/components/parameters/Flow'}, {$ref: '#/components/parameters/Batch'}]
    get:
      operationId: getBatch
      security: *jobs
      summary: Describe a batch
      description: Needs the verb `get`, or `create` for the caller's own batch.
      parameters:
        - {name: own, in: query, description: "Takes the name only for the caller's own batch.", schema: {type: boolean}}
        - name: include
          in: query
          description: Count the lost results. That reads the whole batch for up to five seconds, so do not poll with it.
          schema: {const: results}
      responses:
        '200':
          description: The batch.
          content: {application/json: {schema: {$ref: '#/components/schemas/Batch'}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/AmbiguousBatch'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/batches/{batch}/close:
    parameters: [{$ref: '#/components/parameters/Flow'}, {$ref: '#/components/parameters/Batch'}]
    post:
      operationId: closeBatch
      security: *jobs
      summary: Say that no more jobs follow
      description: Needs the verb `cancel`, or `create` for the caller's own batch.
      parameters:
        - name: create
          in: query
          description: If the caller has no batch of this name, creates an empty one, which is complete at once. It needs the verb `create`.
          schema: {type: boolean}
      responses:
        '200':
          description: The batch.
          content: {application/json: {schema: {$ref: '#/components/schemas/Batch'}}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/batches/{batch}/jobs:
    parameters: [{$ref: '#/components/parameters/Flow'}, {$ref: '#/components/parameters/Batch'}]
    get:
      operationId: listBatchJobs
      summary: List the jobs of a batch
      description: Needs the verb `browse`. Of a job that the queue has forgotten, it has only the id, sequence and state.
      parameters:
        - {$ref: '#/components/parameters/State'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Since'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/JobLimit'}
      responses:
        '200':
          description: One page, by position. It may be empty and still have a `next`.
          content: *jobPage
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/AmbiguousBatch'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/batches/{batch}/results:
    parameters: [{$ref: '#/components/parameters/Flow'}, {$ref: '#/components/parameters/Batch'}]
    get:
      operationId: listBatchResults
      security: *jobs
      summary: Read the outcomes and results of a batch
      description: Needs the verb `read-result`, or `create` for the caller's own batch.
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/JobLimit'}
      responses:
        '200':
          description: One page, by position. It also ends once it has 1 MiB of results.
          content:
            application/json:
              schema:
                type: object
                required: [items, total]
                additionalProperties: false
                properties:
                  items: {type: array, items: {$ref: '#/components/schemas/BatchResult'}}
                  total: {type: integer, minimum: 0, description: 'The size of the batch, to check that the pages had every job.'}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/AmbiguousBatch'}
        '500': {$ref: '#/components/responses/Internal'}
        '501': {$ref: '#/components/responses/Unsupported'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/batches/{batch}/cancel:
    parameters: [{$ref: '#/components/parameters/Flow'}, {$ref: '#/components/parameters/Batch'}]
    post:
      operationId: cancelBatch
      security: *jobs
      summary: Cancel one page of a batch's unfinished jobs
      description: Needs the verb `cancel`, or `create` for the caller's own batch.
      parameters:
        - {$ref: '#/components/parameters/State'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/TypeFilter'}
        - {$ref: '#/components/parameters/Since'}
        - {$ref: '#/components/parameters/IDPrefix'}
        - {$ref: '#/components/parameters/After'}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses: *cancelled
  /v1/flows/{flow}/batches/{batch}/redrive:
    parameters: [{$ref: '#/components/parameters/Flow'}, {$ref: '#/components/parameters/Batch'}]
    post:
      operationId: redriveBatch
      summary: Try one page of a batch's dead letters again
      description: Needs the verb `update`. The batch is open until the request for the last page.
      parameters:
        - {$ref: '#/components/parameters/After'}
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses:
        <<: *many
        '408': {$ref: '#/components/responses/BodyLate'}
        '501': {$ref: '#/components/responses/Unsupported'}
  /v1/flows/{flow}/orphans:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: listOrphans
      summary: List jobs whose producer never acknowledged them
      description: Needs the verb `list`.
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: One page, by sequence.
          content:
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items:
                    type: array
                    items:
                      type: object
                      required: [id, sequence, state, storedAt]
                      additionalProperties: false
                      properties:
                        id: {type: string}
                        sequence: {$ref: '#/components/schemas/Sequence'}
                        state: {$ref: '#/components/schemas/State'}
                        storedAt: {type: string, format: date-time}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/orphans/{sequence}/accept:
    parameters:
      - {$ref: '#/components/parameters/Flow'}
      - {$ref: '#/components/parameters/Sequence'}
      - {$ref: '#/components/parameters/ExpectedID'}
    post:
      operationId: acceptOrphan
      summary: Say that the producer of a job is gone
      description: Needs the verb `update`.
      requestBody: {$ref: '#/components/requestBodies/Why'}
      responses: *decision
  /v1/flows/{flow}/audit:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: listAudit
      summary: List what people decided, the last 10,000 operations
      description: Needs the verb `list`.
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: One page, oldest first.
          content:
            application/json:
              schema:
                type: object
                required: [items]
                additionalProperties: false
                properties:
                  items:
                    type: array
                    items:
                      type: object
                      required: [number, at, action, id, sequence, text]
                      additionalProperties: false
                      properties:
                        number: {type: integer, minimum: 1}
                        at: {type: string, format: date-time}
                        action: {enum: [redrive, drop, accept-orphan, cancel, run-now, replace, erase]}
                        id: {type: string}
                        sequence: {$ref: '#/components/schemas/Sequence'}
                        text: {type: string}
                  next: {$ref: '#/components/schemas/Next'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/export:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    get:
      operationId: exportQueue
      summary: Stream a snapshot of the queue
      description: Needs the verb `export`. docs/reference/export-format.md specifies the format.
      responses:
        '200':
          description: The export. If the queue fails meanwhile, the transfer is broken off before the checksum.
          content: {application/vnd.workpulling.export: {}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The queue is not durable, or another export or import is running.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
  /v1/flows/{flow}/import:
    parameters: [{$ref: '#/components/parameters/Flow'}]
    post:
      operationId: importQueue
      summary: Fill the empty queue of a suspended flow from an export
      description: Needs the verb `import`. Either all jobs are imported or none.
      requestBody:
        required: true
        content: {application/vnd.workpulling.export: {}}
      responses:
        '200':
          description: The import is complete and durable.
          content:
            application/json:
              schema:
                type: object
                required: [pending, deadLetters, rememberedIds, damaged]
                additionalProperties: false
                properties:
                  pending: {type: integer}
                  deadLetters: {type: integer}
                  rememberedIds: {type: integer}
                  damaged: {type: integer, description: 'Dead letters without a payload.'}
                  results: {type: integer}
                  damagedResults: {type: integer, description: 'Results without their body.'}
                  damagedMetadata: {type: integer, description: 'Records of batches, schedules and tasks without their value.'}
                  callbacks: {type: integer, description: 'Outcomes that are not delivered yet.'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The flow is not suspended, its queue is not empty or not durable, or another export or import is running.
          content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Unavailable'}
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A ServiceAccount token of the audience workpulling.dev.
  parameters:
    Flow:
      name: flow
      in: path
      required: true
      schema: {type: string}
    Sequence:
      name: sequence
      in: path
      required: true
      schema: {type: integer, minimum: 1}
    Batch:
      name: batch
      in: path
      required: true
      description: The id of a batch, or the name of the caller's own. A GET also takes a name that only one account uses.
      schema: {type: string}
    ExpectedID:
      name: id
      in: query
      description: Answer 404 unless the job at the sequence has this id. Send it, because a restored queue can reuse a sequence.
      schema: {type: string}
    Wait:
      name: wait
      in: query
      description: >-
        Answer when the job is over. If too many callers wait, the answer comes at once. A submission then gets 504. Look-ups and results alternate
        between the answer of a wait that has timed out, and 429 with a Retry-After of 2. Waits may use 75 % of the connections, or 85 % if they last
        at most 3 s. For a result, the parameter needs no value. Both values mean the same.

        Waiting requests may also use three quarters of a producer's memory for requests. At most 1,536 HTTP connections can wait, or 768 from one
        address. Beyond that, a look-up can get 429 `too-many-waits`, or `Unavailable` with a `RetryInfo` of 2 s over gRPC.

        If your own client uses HTTP/2 or gRPC, send its waits on other connections than its submissions: a connection carries 256 HTTP requests or 64
        gRPC calls at once. An app's gRPC socket takes 256 connections of 128 calls, whether they wait or not.
      schema: {enum: [confirmed, succeeded]}
    Timeout:
      name: timeout
      in: query
      description: How long to wait, such as 45s, at most 5m. 30s by default.
      schema: {type: string, default: 30s}
    NotBefore:
      name: Workpulling-Not-Before
      in: header
      description: The earliest start, at most 3650 days ahead.
      schema: {type: string, format: date-time}
    Delay:
      name: Workpulling-Delay
      in: header
      description: The earliest start as seconds or a duration, such as 90, 90s or 2h. It excludes Workpulling-Not-Before.
      schema: {type: string}
    Expires:
      name: Workpulling-Expires
      in: header
      description: When a job that waits, also for a retry, becomes a dead letter, as an RFC 3339 time or a duration from the submission.
      schema: {type: string}
    Priority:
      name: Workpulling-Priority
      in: header
      schema: {$ref: '#/components/schemas/Priority'}
    Key:
      name: Workpulling-Key
      in: header
      description: Groups jobs, such as those of one tenant. At most 256 bytes after percent-decoding.
      schema: {type: string, minLength: 1}
    State:
      name: state
      in: query
      description: >-
        `retrying` selects the unfinished jobs that have failed. A restarted producer forgets the failures that used no attempt.
        `held` selects the final steps that wait for a person. It applies to the flow's jobs, not to a batch's.
        `unfinished` means `stored`, `succeeded` means `confirmed`, and `failed` means `dead-lettered`.
      schema: {anyOf: [{$ref: '#/components/schemas/State'}, {$ref: '#/components/schemas/Phase'}, {enum: [retrying, held, unfinished, succeeded, failed]}]}
    KeyFilter:
      name: key
      in: query
      description: The Workpulling-Key of the jobs.
      schema: {type: string, minLength: 1}
    TypeFilter:
      name: type
      in: query
      description: The CloudEvents type of the jobs. dev.workpulling.job selects those without one.
      schema: {type: string, minLength: 1}
    Since:
      name: since
      in: query
      description: Jobs that were stored or have ended then or later.
      schema: {type: string, format: date-time}
    AllDeadLetters:
      name: all
      in: query
      description: >-
        true takes the place of a filter. false is accepted with type, and means nothing.
      schema: {enum: ['true', 'false']}
    JobLimit:
      name: limit
      in: query
      schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
    After:
      name: after
      in: query
      description: The next of the page before.
      schema: {type: integer, minimum: 0, default: 0}
    Limit:
      name: limit
      in: query
      schema: {type: integer, minimum: 0, maximum: 1000, default: 100}
    Many:
      name: limit
      in: query
      schema: {type: integer, minimum: 0, maximum: 10000, default: 1000}
    All:
      name: all
      in: query
      description: Instead of a filter.
      schema: {const: 'true'}
    Reason:
      name: reason
      in: query
      description: Part of the reason, as the caller may read it.
      schema: {type: string}
    IDPrefix:
      name: id
      in: query
      description: The beginning of the id.
      schema: {type: string}
    From:
      name: from
      in: query
      description: Dead letters since then or later.
      schema: {type: string, format: date-time}
    To:
      name: to
      in: query
      description: Dead letters since before then.
      schema: {type: string, format: date-time}
  requestBodies:
    Why:
      required: false
      content:
        application/json:
          schema:
            type: object
            properties:
              reason: {type: string, description: 'For the audit trail.'}
  headers:
    Location: {description: 'The path of the job.', schema: {type: string}}
    Durability: {description: 'There where the queue does not survive a restart.', schema: {const: volatile}}
    RetryAfter: {description: 'Seconds.', schema: {type: integer, minimum: 1}}
  responses:
    Invalid:
      description: The request breaks a rule. Nothing was stored.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    BodyLate:
      description: The body did not arrive within a minute. Nothing was stored, so repeat the request.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Unauthorized:
      description: The token is missing or not accepted.
      headers:
        WWW-Authenticate: {required: true, schema: {type: string}}
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Forbidden:
      description: The caller lacks the verb.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    NotFound:
      description: No such flow, job or batch here.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    AmbiguousBatch:
      description: Several other accounts have a batch of this name.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    JobState:
      description: The job has finished, has not finished, was cancelled or is a dead letter; the type says which.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Gone:
      description: The data has expired, was not kept or is damaged; the type says which.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Unsupported:
      description: The flow's queue keeps only plain jobs.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Internal:
      description: A bug. The outcome is not known.
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Unavailable:
      description: The queue, the flow or the check of the caller is not available; the type says which, and whether the outcome is known.
      headers:
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
  schemas:
    Sequence: {type: integer, minimum: 1, description: 'The number of the job in its flow.'}
    Next: {type: integer, minimum: 1, description: 'The after of the next request. Absent behind the last.'}
    State: {enum: [stored, confirmed, dead-lettered, dropped, cancelled, unknown], description: 'Only a batch has jobs in the state unknown: their record was gone before it learned how they ended.'}
    Phase: {enum: [scheduled, blocked, runnable, running], description: 'Where a stored job is.'}
    Priority: {enum: [high, normal, low]}
    Job:
      type: object
      description: A list leaves out nextTry, runningSince, kept, retriesEnd, progress, checkpointBytes, history and warning.
      required: [id, sequence, state, attempts, priority]
      additionalProperties: false
      properties:
        id: {type: string}
        sequence: {$ref: '#/components/schemas/Sequence'}
        state: {$ref: '#/components/schemas/State'}
        phase: {$ref: '#/components/schemas/Phase'}
        blockedBy: {type: string, description: 'What a blocked job waits for, as text for people. A scheduled job has it too if it waits for something other than a start time, a back-off or a delay.'}
        type: {type: string, description: 'The CloudEvents type, unless it is dev.workpulling.job.'}
        failureJob: {type: string, description: 'With include=batch, the id of its latest failure job, for its owner and for the verb browse.'}
        failedJob: {type: string, description: 'Likewise, for a failure job, the id of the job that has failed.'}
        batch: {type: string, description: 'With include=batch, the id of the batch whose member or final step it is, for the owner of that batch and for the verb browse.'}
        unfinishedBatches: {type: integer, description: 'With include=batch, the batches that cancelling the job would cancel.'}
        arguments: {type: string, description: 'In a search, the first 100 characters of the data, if it is text.'}
        delayReason: {type: string, description: 'In a list, why the handler delayed a job that now waits.'}
        attempts: {type: integer, minimum: 0}
        reason: {type: string, description: 'Why it is a dead letter.'}
        warning: {type: string, description: 'Says that the job keeps failing, with a reason and the remedy.'}
        worker: {type: string, description: 'The pod that holds the job, or has finished it.'}
        startedAt: {type: string, format: date-time, description: 'The start of the successful attempt.'}
        endedAt: {type: string, format: date-time, description: 'When the job was confirmed, cancelled or dropped.'}
        durationSeconds: {type: number, minimum: 0, description: 'From startedAt to endedAt.'}
        running: {type: boolean, description: 'The app of that pod has the job.'}
        cancelRequested: {type: boolean}
        key: {type: string}
        priority: {$ref: '#/components/schemas/Priority'}
        notBefore: {type: string, format: date-time, description: 'The earliest start. A retry moves it.'}
        expires: {type: string, format: date-time}
        storedAt: {type: string, format: date-time, description: 'A look-up omits it after the deduplication window, when the id is free again.'}
        payloadBytes: {type: integer, minimum: 1}
        nextTry: {type: string, format: date-time, description: 'When the delay or back-off ends.'}
        runningSince: {type: string, format: date-time, description: 'When the running attempt started, or when a restarted producer adopted it.'}
        kept:
          type: object
          additionalProperties: false
          properties:
            logs: {type: boolean, description: 'The flow has spec.history.logs.'}
            inputs: {type: boolean, description: 'The flow has spec.history.inputs.'}
            withheld: {type: boolean, description: 'The job has a log, an input or an output, and the caller lacks read-payload.'}
        retriesEnd:
          type: string
          format: date-time
          description: About when the job becomes a dead letter if it keeps failing. It is absent without a limit of attempts, and from a restart of the producer until the next failure.
        lastFailure:
          type: object
          required: [reason]
          additionalProperties: false
          properties:
            reason: {type: string}
            worker: {type: string}
            at: {type: string, format: date-time}
        progress:
          type: object
          description: What the running attempt last reported.
          required: [percent, at]
          additionalProperties: false
          properties:
            percent: {type: number, minimum: 0, maximum: 100}
            message: {type: string}
            at: {type: string, format: date-time}
        checkpointBytes: {type: integer, minimum: 1}
        history: {type: array, maxItems: 10, items: {$ref: '#/components/schemas/Attempt'}, description: 'Oldest first. A job that succeeds at once has none, unless the flow keeps results.'}
    Batch:
      type: object
      required: [id, name, state, total, counts, createdAt]
      additionalProperties: false
      properties:
        id: {type: string, description: 'The account of the owner, a "|" and the name.'}
        name: {type: string}
        state: {enum: [open, closed, complete]}
        total: {type: integer, minimum: 0}
        counts:
          type: object
          description: The jobs by their state. unknown is absent if it is 0.
          required: [stored, confirmed, deadLettered, dropped, cancelled]
          additionalProperties: {type: integer, minimum: 0}
        jobsPerSecond: {type: number, description: 'How fast jobs have ended lately. Absent until one has, and when none is stored.'}
        secondsLeft: {type: number, description: 'How long the stored jobs take at that rate. Absent while the batch is blocked, its jobs keep failing, or one of them is due only after that time.'}
        createdAt: {type: string, format: date-time}
        completedAt: {type: string, format: date-time}
        hasFiles: {type: boolean, description: 'Some of its results have a `file`.'}
        resumable: {type: boolean, description: 'The batch is unfinished, and has a stored job or has changed within the deduplication window.'}
        cancellations: {type: integer, minimum: 1, description: 'Grows when the whole batch is cancelled. Absent if it never was.'}
        overwrites: {type: integer, minimum: 1, description: 'How many of its jobs have discarded a result of another batch by reusing its id. A job that joins after a crash is not counted.'}
        warning: {type: string, description: 'Says that the jobs keep failing, with a reason and the remedy. A list leaves it out.'}
        blocked: {type: string, description: 'What keeps the batch from ending by itself, with the remedy. A job and its key are named only for its owner and for the verb browse.'}
        results:
          type: object
          description: The lost results. Only with include=results, if the flow keeps results and a job has succeeded.
          required: [checked, dropped, removed]
          additionalProperties: false
          properties:
            checked: {type: integer, minimum: 1, description: 'How many confirmed jobs were examined. In a very large batch, those are not all.'}
            dropped: {type: integer, minimum: 0, description: 'Results that were too large, found no room, or were not returned by the worker.'}
            removed: {type: integer, minimum: 0, description: 'Results that were evicted, are past their retention, were erased, or were never kept.'}
        finalStep:
          type: object
          description: The job that runs after the batch, if it has one. The state, total and counts of the batch leave it out.
          required: [state]
          additionalProperties: false
          properties:
            id: {type: string}
            state:
              description: >-
                `waiting` until the step is released, or `held` if that needs a person. Afterwards it is the state of the job.
                `missing`, without an id, means that the submitter has stopped before it stored the step. Cancelling that batch makes it `cancelled`.
              anyOf: [{$ref: '#/components/schemas/State'}, {enum: [missing, waiting, held, unknown]}]
            heldBy: {type: string, description: 'The first member that has not succeeded. Only for its owner and for the verb browse.'}
            heldByState: {enum: [dead-lettered, dropped, cancelled, unknown]}
            releasedWithout: {type: integer, minimum: 1, description: 'How many members had not succeeded when a person released the step.'}
    BatchResult:
      type: object
      required: [position, id, state]
      additionalProperties: false
      properties:
        position: {type: integer, minimum: 1, description: 'Counts the jobs in the order in which they joined the batch.'}
        id: {type: string}
        file: {type: string, description: 'The extension workpullingfile of the job, which names the file that it was made of. The batch keeps its last 200 bytes; it is no part of the job.'}
        state: {$ref: '#/components/schemas/State'}
        reason: {type: string, description: 'Why it is a dead letter.'}
        error: {type: string, description: 'Why a confirmed job has no result here.'}
        contentType: {type: string}
        result: {type: string, description: 'The result, if it is UTF-8.'}
        resultBase64: {type: string, description: 'Any other result.'}
    Attempt:
      type: object
      required: [number, startedAt, durationSeconds, outcome]
      additionalProperties: false
      properties:
        number: {type: integer, description: 'It repeats after a delay or a redrive.'}
        startedAt: {type: string, format: date-time}
        durationSeconds: {type: number, minimum: 0}
        worker: {type: string}
        outcome: {enum: [confirmed, nacked, rejected, delayed, abandoned, handed-back]}
        reason: {type: string}
        output:
          type: object
          description: The first KiB of a failed attempt's answer.
          required: [size, text]
          additionalProperties: false
          properties:
            contentType: {type: string}
            size: {type: integer, description: 'The length of the whole answer.'}
            text: {type: string, description: 'Bytes that are not UTF-8 are replaced.'}
            base64: {type: string, description: 'The exact bytes, if text had to replace any.'}
        log:
          type: object
          description: The last 4 KiB of the attempt's log. It is absent if the attempt logged nothing, or the flow kept no logs.
          required: [size, text]
          additionalProperties: false
          properties:
            text: {type: string, description: 'Bytes that are not UTF-8 are replaced.'}
            size: {type: integer, description: 'The length of the whole log.'}
            cut: {type: boolean, description: 'The text lacks the start of the log.'}
            notKept: {type: string, description: 'Why the text is empty.'}
    Cancellation:
      type: object
      required: [id, sequence, state]
      additionalProperties: false
      properties:
        id: {type: string}
        sequence: {type: integer, minimum: 0, description: 'It is 0 if the flow has forgotten the job.'}
        state: {enum: [cancelled, stored, confirmed, dead-lettered, dropped, unknown]}
        cancelRequested: {type: boolean}
        hangPolicy: {enum: [Restart, Disconnect], description: 'The policy that force applied.'}
        handlerMayStillRun: {type: boolean, description: 'Force only disconnected the handler.'}
        batches: {type: integer, description: 'The unfinished batches of the job that were cancelled with it.'}
        forbiddenBatches: {type: integer, description: "Those that go on, because they are another account's and the caller lacks the verb cancel."}
    CloudEvent:
      type: object
      required: [specversion, id, source, type]
      properties:
        specversion: {const: '1.0'}
        id: {type: string, minLength: 1}
        source: {type: string, minLength: 1}
        type: {type: string, minLength: 1}
        datacontenttype: {type: string}
        data: {}
        data_base64: {type: string}
    Outcome:
      type: object
      required: [id, sequence, state, new]
      additionalProperties: false
      properties:
        id: {type: string}
        sequence: {$ref: '#/components/schemas/Sequence'}
        state: {$ref: '#/components/schemas/State'}
        new: {type: boolean, description: 'False for a repeat.'}
        contentUnchecked: {type: boolean, description: 'With Workpulling-Replace, only the result of the id is left, so its content was not compared.'}
        result: {type: string, description: 'The path of the result of a confirmed job, if the flow keeps results.'}
    ItemOutcome:
      type: object
      required: [id, new, status]
      additionalProperties: false
      properties: &item
        id: {type: string, description: 'Empty where the event has none.'}
        sequence: {$ref: '#/components/schemas/Sequence'}
        state: {$ref: '#/components/schemas/State'}
        new: {type: boolean}
        contentUnchecked: {type: boolean, description: 'With Workpulling-Replace, only the result of the id is left, so its content was not compared.'}
        result: {type: string, description: 'The path of the result of a confirmed job, if the flow keeps results.'}
        status: {type: integer, minimum: 200, maximum: 599, description: 'What one job alone would have got.'}
        problem: {$ref: '#/components/schemas/Problem'}
    LineOutcome:
      type: object
      required: [line, id, new, status]
      additionalProperties: false
      properties:
        <<: *item
        line: {type: integer, minimum: 1, description: 'Its number in the stream, blank lines counted.'}
    Problem:
      type: object
      required: [type, title, status, detail]
      additionalProperties: false
      properties: &problem
        type: {type: string, format: uri, pattern: '^https://workpulling\.dev/problems/[a-z-]+$'}
        title: {type: string, minLength: 1}
        status: {type: integer, minimum: 400, maximum: 599}
        detail: {type: string, minLength: 1}
        instance: {type: string, format: uri-reference}
        id: {type: string}
        sequence: {$ref: '#/components/schemas/Sequence'}
        retryAfterSeconds: {type: integer, minimum: 1}
        warning: {type: string, description: 'With not-finished, says that the job keeps failing.'}
    JobProblem:
      type: object
      required: [type, title, status, detail, instance, id, sequence]
      additionalProperties: false
      properties: *problem
    Tasks:
      type: object
      description: Attempts by CloudEvents type, counted in the memory of the producer. Absent until a job with a type has run.
      required: [since, items]
      additionalProperties: false
      properties:
        since: {type: string, format: date-time, description: 'When the producer began to count.'}
        advice: {type: string, description: 'Suggests a setting, for people.'}
        items:
          type: array
          description: Failing tasks come first.
          items:
            type: object
            required: [type, succeeded, failedAttempts, durationSeconds, waitSeconds]
            additionalProperties: false
            properties:
              type: {type: string, description: 'The value other stands for all jobs without a row of their own.'}
              succeeded: {type: integer, minimum: 0}
              failedAttempts: {type: integer, minimum: 0}
              failing: {type: boolean, description: 'The latest three attempts have failed.'}
              succeededAt: {type: string, format: date-time}
              failedAt: {type: string, format: date-time}
              durationSeconds: {type: number, minimum: 0, description: 'The median of the latest 32 attempts.'}
              waitSeconds: {type: number, minimum: 0, description: 'The median of the latest 32 waits for a first attempt.'}
              running: {type: integer, minimum: 1, description: 'Its jobs among those that the workers list.'}
    TaskTable:
      type: object
      description: The tasks that the workers have announced. A status lacks it until one has.
      properties:
        tasks:
          type: array
          items:
            type: object
            required: [name]
            properties:
              name: {type: string}
              parameters:
                type: object
                description: The members that at least one worker takes in a payload. Absent unless every worker of the task has announced them.
                properties:
                  required: {type: array, items: {type: string}}
                  optional: {type: array, items: {type: string}}
                  others: {type: boolean, description: 'Further names are taken too.'}
                  anyCase: {type: boolean, description: 'The case of a name is ignored.'}
        others: {type: boolean, description: 'The workers may handle further types too.'}
    Schedule:
      type: object
      required: [name, when]
      additionalProperties: false
      properties:
        name: {type: string}
        type: {type: string}
        when: {type: string, description: 'The rule, for people.'}
        next: {type: string, format: date-time, description: 'In the past while the schedule is held up, and absent if it is invalid.'}
        lastJob: {type: string, description: 'The id of its latest job.'}
        lastAt: {type: string, format: date-time, description: 'When that job was stored.'}
        lastState: {$ref: '#/components/schemas/State'}
        problem: {type: string, description: 'Why the schedule is invalid or held up.'}
    DeadLetter:
      type: object
      required: [id, sequence, payloadBytes, attempts, reason, since]
      additionalProperties: false
      properties:
        type: {type: string, description: 'The CloudEvents type, unless it is dev.workpulling.job.'}
        id: {type: string}
        sequence: {$ref: '#/components/schemas/Sequence'}
        payloadBytes: {type: integer, minimum: 1}
        attempts: {type: integer, minimum: 0}
        reason: {type: string}
        since: {type: string, format: date-time}
