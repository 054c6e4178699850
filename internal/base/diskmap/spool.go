package diskmap

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
)

const (
	maxInMemory = 1 << 20 // spares a small map from needing a file
	maxPending  = 256 << 10
)

// spool stores runs of bytes, the first of them in memory. Its file is encrypted with a key that only this
// process has, so no personal data stays on the disk, even after a crash.
type spool struct {
	head []byte
	size int64

	file     *os.File
	cipher   cipher.Block
	isLinked bool   // Windows can't remove an open file
	pending  []byte // the end of the file, encrypted but not yet written
}

// extent is where a run of bytes is in its spool.
type extent struct {
	offset int64
	length int
}

func (s *spool) write(b []byte) (extent, error) {
	at := extent{s.size, len(b)}
	s.size += int64(len(b))
	if s.size <= maxInMemory {
		s.head = append(s.head, b...)
		return at, nil
	}
	return at, s.writeToFile(b, at)
}

func (s *spool) writeToFile(b []byte, at extent) (err error) {
	if s.file == nil {
		var key [16]byte
		rand.Read(key[:])
		if s.cipher, err = aes.NewCipher(key[:]); err != nil {
			return err
		}
		if s.file, err = os.CreateTemp("", "idem-"); err != nil {
			return writeError(err)
		}
		s.isLinked = os.Remove(s.file.Name()) != nil
	}
	s.pending = append(s.pending, b...)
	s.crypt(s.pending[len(s.pending)-len(b):], at)
	if len(s.pending) < maxPending {
		return nil
	}
	return s.flush()
}

func (s *spool) flush() error {
	if len(s.pending) == 0 {
		return nil
	}
	n, err := s.file.Write(s.pending)
	if s.pending = s.pending[:copy(s.pending, s.pending[n:])]; err != nil {
		return writeError(err)
	}
	return nil
}

func writeError(err error) error {
	return fmt.Errorf("cannot write a temporary file; set TMPDIR to a folder with enough room: %w", err)
}

// appendTo appends a run to b.
func (s *spool) appendTo(b []byte, at extent) ([]byte, error) {
	if at.offset < int64(len(s.head)) {
		return append(b, s.head[at.offset:][:at.length]...), nil
	}
	if err := s.flush(); err != nil {
		return nil, err
	}
	b = slices.Grow(b, at.length)[:len(b)+at.length]
	run := b[len(b)-at.length:]
	if _, err := s.file.ReadAt(run, at.offset-int64(len(s.head))); err != nil {
		return nil, fmt.Errorf("cannot read a temporary file: %w", err)
	}
	s.crypt(run, at)
	return b, nil
}

// crypt encrypts or decrypts a run in place. Its offset is its nonce.
func (s *spool) crypt(run []byte, at extent) {
	var counter [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[:], uint64(at.offset))  //nolint:gosec // it's never negative
	cipher.NewCTR(s.cipher, counter[:]).XORKeyStream(run, run) //nolint:gosec // each key has one run at each offset
}

func (s *spool) close() (err error) {
	if s.file != nil {
		if err = s.file.Close(); s.isLinked {
			err = os.Remove(s.file.Name())
		}
	}
	*s = spool{}
	return err
}
