package main

import (
	"fmt"
	"io"
	"os"
)

// maxFileSize limits the files that flags name, because parsing one takes many times its size in memory.
const maxFileSize = 32 << 20

// readLimitedFile returns the contents of a file, or an error if it's larger than maxFileSize. It counts the bytes that it reads,
// because a pipe has no size.
func readLimitedFile(path string) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the user chooses the file
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()

	contents, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err != nil {
		return nil, err
	}
	if len(contents) > maxFileSize {
		return nil, fmt.Errorf("%s is larger than %d MiB; check that it's the right file", path, maxFileSize>>20)
	}
	return contents, nil
}
