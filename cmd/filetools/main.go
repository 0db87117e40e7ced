// Command filetools runs in a container for `rookery compose cp` (volume/files/filetools). rookery carries it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/rundigitalplatform/rookery/volume/files/filetools"
)

func main() {
	switch err := filetools.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout); {
	case errors.Is(err, filetools.ErrFalse):
		os.Exit(1)
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}
