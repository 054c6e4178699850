package idemtest

import (
	"cmp"
	"fmt"
	"slices"
)

// This file numbers the statements that share a name, as in "SELECT accounts 2".
//
// Goroutines can send their queries in any order. If those were numbered as they arrive, the
// schedules for the first and the second query might both fail the same one. Each statement
// therefore keeps the number that it has in the run without faults.

// sentStatement identifies a statement across runs. text and args are empty in a transaction, whose
// statements have a fixed order.
type sentStatement struct{ name, text, args string }

// nameStatementPoint returns the name of a statement's fault point, which is unique within the
// process. The caller must hold world.mu.
func (p *Process) nameStatementPoint(st statement, inTx bool) string {
	sent := sentStatement{name: st.Name}
	if !inTx {
		sent.text, sent.args = st.raw.Text, fmt.Sprint(st.raw.Args)
	}

	p.sql.sent = append(p.sql.sent, sent)

	// Texts and arguments may contain times or random IDs, so an exact match is only the first
	// choice.
	for _, matches := range []func(sentStatement) bool{
		func(known sentStatement) bool { return known == sent },
		func(known sentStatement) bool { return known.text == sent.text },
	} {
		for i, known := range p.world.knownStatements[sent.name] {
			if matches(known) && p.takePoint(sent.name, i) {
				return numberedName(sent.name, i+1)
			}
		}
	}
	for i := 0; ; i++ {
		if p.takePoint(sent.name, i) {
			return numberedName(sent.name, i+1)
		}
	}
}

// takePoint reserves a name's point with the given index, and reports whether it was free.
func (p *Process) takePoint(name string, index int) bool {
	point := numberedName(name, index+1)
	free := !p.sql.takenPoints[point]
	p.sql.takenPoints[point] = true
	return free
}

// orderStatements groups statements by name, in the order of their points. Those outside a
// transaction are sorted among themselves, so that a subtest fails the same statement every time
// you run it.
func orderStatements(sent []sentStatement) map[string][]sentStatement {
	byName := map[string][]sentStatement{}
	for _, s := range sent {
		byName[s.name] = append(byName[s.name], s)
	}

	for _, group := range byName {
		sorted := slices.DeleteFunc(slices.Clone(group), sentStatement.isInTx)
		slices.SortFunc(sorted, func(a, b sentStatement) int { return cmp.Or(cmp.Compare(a.text, b.text), cmp.Compare(a.args, b.args)) })
		for i, s := range group {
			if !s.isInTx() {
				group[i], sorted = sorted[0], sorted[1:]
			}
		}
	}
	return byName
}

func (s sentStatement) isInTx() bool { return s.text == "" }
