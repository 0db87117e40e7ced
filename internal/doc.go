// Package internal holds small tools that import no other part of Rookery.
//
// Look here before you write a retry (backoff), a file that must survive a power loss (durable), a reconcile loop
// (follow), a request to a peer (peerhttp), or output of foreign text (printable). internal/host asks the kernel about
// the machine, and internal/testing helps tests.
package internal
