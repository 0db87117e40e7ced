// Package control holds the Kubernetes API, and the leader's decisions about what runs where.
//
// control/apiserver runs on every peer, over package raftstore. control/controller and control/scheduler are its clients,
// and run on the leader for one Raft term. The controllers carry out what four packages decide: rollout (canary and
// blue/green updates), checkpoint (data from before an update), drain and rebalance.
//
// Start with control/apiserver/server.go, or control/controller/run.go.
package control
