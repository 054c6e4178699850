package kvtest

import "time"

const (
	// replicaJoinTime is how long to keep checking for stale reads. A NATS KV bucket's replicas
	// don't serve reads until the bucket is about four seconds old, and until then every read is
	// fresh.
	replicaJoinTime = 10 * time.Second
	// pauseBetweenChecks keeps the repetitions from loading the store.
	pauseBetweenChecks = time.Second
)

// whileReplicasJoin wraps check so that it repeats if the store may have replicas. The last
// repetition starts after replicaJoinTime. The check has to leave the store empty.
func whileReplicasJoin(check func(*backendUnderTest) error) func(*backendUnderTest) error {
	return func(s *backendUnderTest) error {
		for began := time.Now(); ; time.Sleep(pauseBetweenChecks) {
			isLast := !s.hasPeer || time.Since(began) >= replicaJoinTime
			if err := check(s); err != nil || isLast {
				return err
			}
		}
	}
}
