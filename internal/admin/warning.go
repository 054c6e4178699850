package admin

// isPartlyDone reports whether the function of the record has begun, and still has to be finished.
func (r Record) isPartlyDone() bool {
	return !r.OnlyCopy() && (r.Status == Unfinished || r.Status.Open() && len(r.Steps) > 0)
}

// EndWarning says what is lost if an operator gives the record an outcome. It returns "" if nothing is.
func (r Record) EndWarning() string {
	switch {
	case r.Unsent():
		return "This deletes the only copy of a job of idem.Later: the job never runs, and an unsent event is lost."
	case r.OnlyCopy():
		return "This deletes the only copy of a job of idem.Later. What it has not done yet, such as sending its event, is never done."
	case r.isPartlyDone():
		return "The function has not finished. Its remaining steps never run, and nothing undoes the finished ones, such as a reservation."
	}
	return ""
}

// ForgetWarning says what is left behind if an operator deletes the record of a function that has not finished.
// For other records, including those that are an [Record.OnlyCopy], it returns "".
func (r Record) ForgetWarning() string {
	if !r.isPartlyDone() {
		return ""
	}
	return "The function has not finished, and Resume will not finish it. Nothing undoes its finished steps, such as a reservation, " +
		"and the next call repeats them."
}
