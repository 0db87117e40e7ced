// Package cmd holds the programs. They parse commands, call other packages, and print.
//
// cmd/rookery is the only program that is installed: the daemon, and the commands that manage it. It carries the other
// programs inside it (cmd/rookery/embedded), so that the daemon does not pay for their memory. cmd/kubectl is kubectl
// and `rookery compose`, and cmd/delivery is `rookery sync` and `rookery helm`. The rest are small helpers.
// cmd/internal has what several programs share.
//
// Start with cmd/rookery/root.go for the list of commands, and cmd/internal/cli for the rules that they follow.
package cmd
