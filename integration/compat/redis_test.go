package compat_test

import (
	"encoding/binary"
	"encoding/hex"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// redisContent is the part of a fixture for Redis. The keys have no prefix.
type redisContent struct {
	Values     map[string]string            `json:"values,omitempty"` // keys and values are hexadecimal
	Hashes     map[string]map[string]string `json:"hashes,omitempty"`
	SortedSets map[string]map[string]int64  `json:"sortedSets,omitempty"` // the scores are times
}

// timeOffsets says where the times are in a value, by format.
var timeOffsets = map[int][]int{1: {52, 60}, 2: {51, 59}}

func dumpRedis(t *testing.T, place allstores.Place) redisContent {
	t.Helper()
	redis := dial(t, place).Redis
	c := redisContent{Values: map[string]string{}, Hashes: map[string]map[string]string{}, SortedSets: map[string]map[string]int64{}}
	keys, err := redis.Do(t.Context(), redis.B().Keys().Pattern(place.Table+":[1-9~]*").Build()).AsStrSlice()
	testenv.Must(t, err)

	for _, key := range keys {
		name := strings.TrimPrefix(key, place.Table)
		kind, err := redis.Do(t.Context(), redis.B().Type().Key(key).Build()).ToString()
		testenv.Must(t, err)

		switch kind {
		case "hash":
			c.Hashes[name], err = redis.Do(t.Context(), redis.B().Hgetall().Key(key).Build()).AsStrMap()
			testenv.Must(t, err)
		case "zset":
			members, err := redis.Do(t.Context(), redis.B().Zrange().Key(key).Min("0").Max("-1").Withscores().Build()).AsZScores()
			testenv.Must(t, err)
			c.SortedSets[name] = map[string]int64{}
			for _, m := range members {
				c.SortedSets[name][m.Member] = int64(m.Score)
			}
		default:
			value, err := redis.Do(t.Context(), redis.B().Get().Key(key).Build()).AsBytes()
			testenv.Must(t, err)
			c.Values[hex.EncodeToString([]byte(name))] = hex.EncodeToString(value)
		}
	}
	return c
}

func (c redisContent) restoreRedis(t *testing.T, place allstores.Place, format int, shift int64) {
	t.Helper()
	redis := dial(t, place).Redis
	write := func(key string, command rueidis.Completed) {
		for _, reply := range redis.DoMulti(t.Context(), command, redis.B().Expire().Key(key).Seconds(int64(time.Hour.Seconds())).Build()) {
			testenv.Must(t, reply.Error())
		}
	}

	for name, text := range c.Values {
		key := place.Table + string(unhex(t, name))
		value := unhex(t, text)
		for _, offset := range timeOffsets[format] {
			binary.BigEndian.PutUint64(value[offset:], binary.BigEndian.Uint64(value[offset:])+uint64(shift))
		}
		write(key, redis.B().Set().Key(key).Value(string(value)).Build())
	}
	for name, fields := range c.Hashes {
		key := place.Table + name
		for field, value := range fields {
			write(key, redis.B().Hset().Key(key).FieldValue().FieldValue(field, value).Build())
		}
	}
	for name, members := range c.SortedSets {
		key := place.Table + name
		for member, at := range members {
			write(key, redis.B().Zadd().Key(key).ScoreMember().ScoreMember(float64(at+shift), member).Build())
		}
	}
}
