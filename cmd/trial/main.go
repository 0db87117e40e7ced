// Command trial is the container of the trial pod (node/trial). rookery carries it with it (cmd/rookery/embedded).
package main

import (
	"fmt"
	"os"

	"github.com/rundigitalplatform/rookery/node/trial/guest"
)

func main() {
	if err := guest.Main(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "rookery:", err)
		os.Exit(1)
	}
}
