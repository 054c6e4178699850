package codec

// Transform modifies an encoded outcome before it's stored, for example by compressing or
// encrypting it. Implementations must be safe for concurrent use.
type Transform interface {
	// Name returns the name that's stored with each record and later used to select the transforms
	// that read it. Use a new name if you change the stored format incompatibly.
	Name() string
	// Seal appends the stored form of outcome to dst. The aad argument identifies the record by its
	// scope and key. An authenticating transform must include it so that no one can move the
	// outcome to another key.
	Seal(dst, outcome, aad []byte) ([]byte, error)
	// Open reverses Seal, and appends the original outcome to dst. The stored bytes may come from
	// an attacker, so Open must limit how much memory it allocates.
	Open(dst, stored, aad []byte) ([]byte, error)
}
