package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

// confirm asks a question unless yes is set, and is an error unless the answer is yes. Ctrl-C ends it.
func confirm(c *cobra.Command, yes bool, question string) error {
	if yes {
		return nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s (yes/no) ", question)
	answer := make(chan bool, 1)
	go func() { answer <- agreed(c.InOrStdin()) }()
	select {
	case yes = <-answer:
	case <-c.Context().Done():
	}
	if !yes {
		return errors.New(`nothing was changed, because the answer was not "yes"; --yes does not ask`)
	}
	return nil
}
