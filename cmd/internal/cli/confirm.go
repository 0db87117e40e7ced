package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// ErrNotAgreed is the error of Confirm.
var ErrNotAgreed = errors.New(`nothing was changed, because the answer was not "yes"; --yes does not ask`)

// Confirm asks a question unless yes is set, and is an error unless the answer is yes. Ctrl-C ends it.
func Confirm(c *cobra.Command, yes bool, question string) error {
	if yes {
		return nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s (yes/no) ", question)
	answer := make(chan bool, 1)
	go func() { answer <- Agreed(c.InOrStdin()) }()
	select {
	case yes = <-answer:
	case <-c.Context().Done():
	}
	if !yes {
		return ErrNotAgreed
	}
	return nil
}

// Agreed reads a line, and reports whether it is "yes" or "y".
func Agreed(in io.Reader) bool {
	line, err := bufio.NewReader(in).ReadString('\n')
	answer := strings.ToLower(strings.TrimSpace(line))
	return (err == nil || err == io.EOF) && (answer == "yes" || answer == "y")
}

// IsTerminal reports whether a person types, or reads, that stream.
func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
