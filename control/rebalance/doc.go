// Package rebalance gives a machine that has returned, joined or been uncordoned its share of the pods.
//
// [Plan] says which pods would move where, and why others stay. A [Leader] carries moves out one write at a time, those
// that it begins by itself and those that `rookery rebalance` asks for. What another leader needs to go on is in one
// ConfigMap ([State]). docs/design/rebalance.md has the protocol.
//
// Nothing here does I/O or reads a clock. Package control/rebalance/driver does the writes, package scheduler
// follows [Move.Steers], and cmd shows plans.
package rebalance
