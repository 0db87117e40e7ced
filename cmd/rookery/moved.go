package main

import "github.com/rundigitalplatform/rookery/cmd/rookery/cli"

var printable, confirm, agreed, isTerminal, errNotAgreed = cli.Printable, cli.Confirm, cli.Agreed, cli.IsTerminal, cli.ErrNotAgreed
