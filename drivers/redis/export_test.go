package idemredis

import "github.com/redis/rueidis"

// AdaptRueidis returns the client that [New] uses.
func AdaptRueidis(client rueidis.Client) Client { return newRueidisClient(client) }
