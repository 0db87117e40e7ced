// Package faults breaks a cluster of three peers in every way that a site breaks, on the real
// binary with real Podman, under load: nothing acknowledged is lost, requests go on, and all heals
// by itself. The tests share one cluster and run one after the other; each leaves it healthy.
package faults

import (
	"os"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// shared is the cluster of all tests.
var shared = labtest.Cluster{Small: true}

func TestMain(m *testing.M) { os.Exit(shared.Main(m, "faults", "--lan-zone", "home.arpa")) }

const (
	// patience is for machines that are slow or busy.
	patience   = labtest.Patience
	serviceURL = "http://hello.hello.svc.cluster.local/"
)

var eventually = labtest.Eventually
