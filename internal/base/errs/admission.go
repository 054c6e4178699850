package errs

import "errors"

// ErrNotAdmitted marks a call whose caller left while idem.WithLoadShedding held it back. It isn't
// a refusal, which callers retry, but the store didn't fail either, so idemotel keeps such calls
// from looking like an outage.
var ErrNotAdmitted = errors.New("the call was not admitted")
