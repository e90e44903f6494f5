package protocol

// OutboxActionLevel is the level from which a source and its producer carry out the cancellations and
// replacements in an outbox. The SDKs' inserts have this number too.
const OutboxActionLevel = 2
