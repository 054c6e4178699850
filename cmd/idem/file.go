package main

import (
	"fmt"
	"io"
	"os"
)

// maxFileSize limits files passed on the command line, because parsing one takes many times its
// size in memory.
const maxFileSize = 32 << 20

// readLimitedFile reads a file of up to maxFileSize bytes. It counts the bytes instead of checking
// the file's size, because the file may be a pipe.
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
