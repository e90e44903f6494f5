// Package bounds holds bare relays over the same hops as the product's gRPC and HTTP delivery paths.
// They show the most that those paths can reach on a machine, because they redeliver nothing, fence
// nobody, check no identity and remember no job. PostOnly leaves out the relays too.
//
// They use the product's message types, so that a comparison measures its work and not its encoding.
package bounds
