CREATE TABLE workpulling_outbox (
    position     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id           uuid NOT NULL DEFAULT gen_random_uuid(),
    payload      text NOT NULL,  -- or bytea
    content_type text,
    key          text,
    attributes   jsonb CHECK (jsonb_typeof(attributes) = 'object'),
    retry_at     timestamptz,    -- set by the source, like error
    error        text
);
CREATE INDEX ON workpulling_outbox (position) WHERE retry_at IS NOT NULL;
