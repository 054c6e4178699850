package console

import (
	"crypto/sha256"
	"maps"
	"net/http"
	"sync"
	"time"
)

// submissionMemory is how long a repeat of a confirmed form counts as the same click.
const submissionMemory = time.Minute

// submissions makes a double click harmless. The browser shows only the second request's response,
// which would otherwise report that the first one changed the record.
type submissions struct {
	mu     sync.Mutex
	recent map[[sha256.Size]byte]*submission
}

type submission struct {
	began time.Time

	mu       sync.Mutex // held while the change is made
	redirect string     // set once it succeeded
}

// once calls apply, unless the same user just submitted the same form successfully. Each page gives
// its form a random ID, so two operators who share a login and a reason still submit different forms.
func (s *submissions) once(r *http.Request, user string, apply func() (response, error)) (response, error) {
	sent := s.find(sha256.Sum256([]byte(user + "\x00" + r.URL.RawQuery + "\x00" + r.PostForm.Encode())))
	sent.mu.Lock()
	defer sent.mu.Unlock()
	if sent.redirect != "" {
		return response{redirect: sent.redirect}, nil
	}

	res, err := apply()
	sent.redirect = res.redirect
	return res, err
}

func (s *submissions) find(id [sha256.Size]byte) *submission {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.recent, func(_ [sha256.Size]byte, old *submission) bool { return time.Since(old.began) > submissionMemory })
	if s.recent == nil {
		s.recent = make(map[[sha256.Size]byte]*submission)
	}
	if s.recent[id] == nil {
		s.recent[id] = &submission{began: time.Now()}
	}
	return s.recent[id]
}
