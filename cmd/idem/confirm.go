package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/idem-go/idem/internal/admin"
)

var errNotConfirmed = errors.New("nothing was changed")

// confirm asks a yes-or-no question on the terminal. Any answer but yes returns an error that wraps
// errNotConfirmed, and so does the lack of a terminal.
func confirm(cmd *cobra.Command, question string) error {
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return fmt.Errorf("%w because confirmation requires a terminal; add --yes to skip the prompt", errNotConfirmed)
	}
	_, _ = fmt.Fprint(cmd.ErrOrStderr(), admin.Printable(question), " [y/N] ")
	answer := make(chan string, 1)
	// Read in a goroutine, so that Ctrl-C can interrupt the prompt.
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case a := <-answer:
		if a == "y" || a == "yes" {
			return nil
		}
		return errNotConfirmed
	case <-cmd.Context().Done():
		return fmt.Errorf("%w: %w", errNotConfirmed, context.Cause(cmd.Context()))
	}
}
