// Package delivery tests Sources, bundles and updates with data on real peers. The tests share one cluster of three
// peers and a Git server beside it, and each has namespaces and repositories of its own.
package delivery
