// Package source moves messages from a broker into a flow. An adapter implements Reader for one
// kind of broker, and Loop does the rest.
//
// Invariants:
//   - A message is acknowledged at its broker only after the producer has answered Stored, and
//     StoredAck is sent only after the broker has confirmed that acknowledgement.
//   - In a flow with strict keys, a message is submitted only after all earlier ones of its key are
//     stored or set aside.
//   - One message of each app's id and of each unique name is under way, until the broker has
//     confirmed its end. A crash therefore repeats only the last one.
//   - After any error of a Reader, the loop closes it and forgets its messages. The broker delivers
//     them again, and their ids make the queue store them once.
//   - This package links no broker client.
package source
