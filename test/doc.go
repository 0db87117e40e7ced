// Package test holds the tests that need more than one package, and their tools.
//
// test/sim runs whole peers in one process, on simulated machines and in virtual time. test/lab runs the real binary
// with real Podman on hosts made of namespaces, and most other folders here are suites that use it. test/bench measures
// the budgets, and test/repo checks the layout and the pages.
//
// Start with test/sim/example_test.go, and docs/lab.md.
package test
