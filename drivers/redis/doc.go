// Package idemredis keeps idempotency records in Redis (6.2 or newer) and Valkey: standalone, behind Sentinel, or in a
// cluster.
//
//	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{"127.0.0.1:6379"}})
//	store, err := idemredis.New(client)
//	payments, err := idem.New("payments", store, idem.AtLeastOnce)
//	err = payments.Verify(ctx)
//
// To use a go-redis client, see drivers/redis/goredis. A store uses the client that you have opened, and never
// closes it.
//
// The store supports AtLeastOnce and AtMostOnce. Both hold as long as the server keeps the writes that it has
// acknowledged. [Store.Verify] checks that the server is configured to keep them. docs/reference/redis.md says which writes can
// be lost, and how to prevent it.
//
// Each claim, renewal, completion or release is one script on one key, and uses the clock of the server. A call that
// runs a function normally takes two round trips. A replay takes one, and writes nothing. Steps and resumable calls also
// use indexes. Each renewal of a lease takes one more round trip.
//
// # How long records are kept
//
// Redis deletes expired records itself, but not earlier than 10 minutes after their last change. If the first run of a
// key fails and the function may run again, the record is deleted after a day, unless the key has steps or an input. If
// a step has finished, or a later run has failed, the record is kept for as long as an outcome and its tombstone would
// be, and for at least a day. After a crash, it is kept for at least a day too. While it holds the input of an
// unfinished resumable call or job, it does not expire.
//
// A record with a tombstone outlives its result. So the store lists such a result in an index, until it has expired and
// is erased.
//
// # Errors
//
// The client never repeats a command of the store, whatever its options MaxRetries (go-redis) or DisableRetry (rueidis)
// say. idem itself sends a claim again if the connection broke, which is safe, because the store recognises a repeated
// claim.
//
// If a Redis key holds a value that idem did not write, the call returns idem.ErrUnreadable, and the key is not
// changed.
//
// # Known limits
//
//   - ExactlyOnce is not supported, because the effect of a function cannot be in one transaction with its record.
//   - Each key is on one node. If that node is down, calls with its keys fail until a replica is promoted.
//   - After a failover, the fences of a key keep rising if the new master has the key's latest claim, and the clocks
//     of the two masters differ by less than [driver.FenceMemory]. Otherwise the next fence may be lower.
package idemredis
