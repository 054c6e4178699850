package admin

// isPartlyDone reports whether the record's function started and still has to be finished.
func (r Record) isPartlyDone() bool {
	return !r.OnlyCopy() && (r.Status == Unfinished || r.Status.Open() && len(r.Steps) > 0)
}

// EndWarning describes what's lost if an operator gives the record an outcome. It returns "" if nothing is.
func (r Record) EndWarning() string {
	switch {
	case r.Unsent():
		return "This deletes the job's only copy, so the job never runs and an unsent event is lost."
	case r.OnlyCopy():
		return "This deletes the job's only copy, so any remaining work, such as sending its event, is never done."
	case r.Committed():
		return "This key's transaction committed, so the outcome must match what it wrote. A client that receives a failure may pay again."
	case r.isPartlyDone():
		return "The function is unfinished. Its remaining steps will never run, and nothing undoes the finished ones, such as a reservation."
	}
	return ""
}

// ForgetWarning describes what's left behind if an operator deletes the record while its function is
// unfinished, or after it committed an enlisted transaction. For other records, including a [Record.OnlyCopy],
// it returns "".
func (r Record) ForgetWarning() string {
	if r.Committed() {
		return "This key's transaction committed. Deleting the record doesn't undo its writes, and the next call repeats them."
	}
	if !r.isPartlyDone() {
		return ""
	}
	return "The function is unfinished, and Resume won't finish it. Nothing undoes its finished steps, such as a reservation, " +
		"and the next call repeats them."
}
