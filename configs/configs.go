// Package configs has the files that a peer is installed with.
package configs

import _ "embed"

// Unit is the service of systemd, for a program in /usr/local/bin.
//
//go:embed rookery.service
var Unit string

// PodmanLog is a drop-in for podman.service that keeps an idle peer out of the journal, and the service small.
//
//go:embed podman-log.conf
var PodmanLog string

// Logind is a drop-in for logind.conf that delays a shutdown until the pods have stopped.
//
//go:embed logind.conf
var Logind string
