package faults

// silencedDirections records the directions in which data is withheld.
type silencedDirections [ToClient + 1]bool

func (s *silencedDirections) add(directions []Direction) {
	for _, d := range directions {
		s[d] = true
	}
}

// Silence makes the open connections hang by withholding everything they send in the given
// directions, including a close. New connections still work, as they would after a failover behind
// a single address.
func (p *Proxy) Silence(directions ...Direction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.connPairs {
		l.silenced.add(directions)
	}
}

// SilenceAll simulates a server that stopped responding altogether. It makes open connections hang
// as [Proxy.Silence] does, and new ones too, although the proxy still accepts them.
func (p *Proxy) SilenceAll(directions ...Direction) {
	p.mu.Lock()
	p.newConnsSilenced.add(directions)
	p.mu.Unlock()
	p.Silence(directions...)
}

// Deliver undoes [Proxy.Silence] and [Proxy.SilenceAll]. Withheld data arrives late, unless
// [Proxy.Cut] broke its connection.
func (p *Proxy) Deliver() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newConnsSilenced = silencedDirections{}
	for l := range p.connPairs {
		l.silenced = silencedDirections{}
	}
	close(p.deliverCalled)
	p.deliverCalled = make(chan struct{})
}

// waitWhileSilenced blocks while l is silenced in direction d. It returns false if l is cut first.
func (p *Proxy) waitWhileSilenced(l *connPair, d Direction) bool {
	for {
		p.mu.Lock()
		silent, delivered := l.silenced[d], p.deliverCalled
		p.mu.Unlock()
		if !silent {
			return true
		}
		select {
		case <-delivered:
		case <-l.Done():
			return false
		}
	}
}
