package parallel

import "sync"

// Queue runs jobs in a limited number of goroutines, which exit when there's no work left. It's
// safe for concurrent use.
type Queue struct {
	maxRunning, maxWaiting int

	mu      sync.Mutex
	running int
	waiting []func()
}

// NewQueue returns a queue with the given limits on running and waiting jobs.
func NewQueue(running, waiting int) *Queue { return &Queue{maxRunning: running, maxWaiting: waiting} }

// Add adds a job. It returns false if the queue is full.
func (q *Queue) Add(job func()) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.running < q.maxRunning:
		q.running++
		go q.run(job)
	case len(q.waiting) < q.maxWaiting:
		q.waiting = append(q.waiting, job)
	default:
		return false
	}
	return true
}

// run runs the job, and then starts the next one. Each job has its own goroutine, so it may call
// runtime.Goexit.
func (q *Queue) run(job func()) {
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if len(q.waiting) == 0 {
			q.running--
			return
		}
		go q.run(q.waiting[0])
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
	}()
	job()
}
