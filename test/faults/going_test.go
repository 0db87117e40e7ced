package faults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/logind"
	"github.com/rundigitalplatform/rookery/test/loss"
)

// lossSite has the workloads of package loss on the shared cluster, until the test ends.
func lossSite(t *testing.T) *loss.Site {
	t.Helper()
	shared.Begin(t)
	shared.Must(t, "h1", "rookery", "image", "load", filepath.Join(shared.Bin, "busybox.tar"))
	site, err := loss.Deploy(t.Context(), shared.Lab, "localhost/busybox:1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			return // the next test makes the cluster anew
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := site.Remove(ctx); err != nil {
			t.Error(err)
		}
	})
	return site
}

// In each way that a machine can go, its pods and its volume move once or not at all, as the table says. After an
// announced end the volume has what its pod wrote last.
func TestWaysOfGoing(t *testing.T) {
	labtest.Soak(t) // with -short: the test of this name in test/sim, and TestLosingAPeer
	site := lossSite(t)
	for _, way := range loss.Ways() {
		if !t.Run(way.Name, func(t *testing.T) { walkWay(t, site, way) }) {
			return // the cluster may not be whole
		}
	}
}

func walkWay(t *testing.T, site *loss.Site, way loss.Way) {
	o, err := site.Lose(t.Context(), way)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("Ready elsewhere after %v", o.Took)
	moves := 0
	if way.Moves {
		moves = 1
	}
	for _, name := range loss.Workloads() {
		if after := o.After[name]; len(o.Successors[name]) != moves || way.Moves == (after.Spec.NodeName == o.Victim) {
			t.Errorf("%s went from %s to %s and had %d successors, want %d", name, o.Victim, after.Spec.NodeName, len(o.Successors[name]), moves)
		}
	}
	if o.VolumeMoves != moves {
		t.Errorf("the volume moved %d times, want %d", o.VolumeMoves, moves)
	}
	if way.Sign == loss.Announced {
		defer labtest.NoRetry(t)
		last := shared.Sh(t, o.Victim, "rookery -n loss exec volume-0 -- cat /data/ended")
		if want := string(o.Before[loss.Volume].UID); strings.TrimSpace(last) != want {
			labtest.Lost(t, "the volume has %q, not what its pod wrote last, %s", last, want)
		}
	}
}

// While logind waits, all pods go on elsewhere, and that of the Deployment runs until its successor serves. When the
// shutdown is called off, the machine takes pods again.
func TestHandOverWhileLogindWaits(t *testing.T) {
	labtest.Soak(t)
	site, machines := lossSite(t), map[string]*logind.Logind{}
	for _, h := range shared.Peers() {
		machines[h.Name] = logind.Start(t, logind.Bus(t, shared.SystemBus(h.Name)), time.Minute)
		if err := errors.Join(shared.Terminate(t.Context(), h.Name), shared.Start(t.Context(), h.Name)); err != nil {
			t.Fatal(err)
		}
		eventually(t, patience, func() error { _, err := site.Pods(t.Context(), h.Name); return err })
	}
	shared.Sh(t, "h1", `rookery -n loss patch deployment deployment --type json -p [{"op":"add","path":"/spec/template/spec/containers/0/readinessProbe",`+
		`"value":{"exec":{"command":["true"]},"initialDelaySeconds":4,"periodSeconds":1}}]`)
	shared.Sh(t, "h1", "rookery -n loss rollout status deployment deployment")
	victim, other, before, err := site.Gather(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	machines[victim].Announce(true)
	eventually(t, patience, func() error { return handedOver(t.Context(), t, site, other, victim, before[loss.Deployment].Name) })
	(<-machines[victim].Locks).Released(t)
	if status, err := shared.Status(t.Context(), other); err != nil || status.Leader == victim {
		t.Errorf("%s leads: %v", status.Leader, err)
	}
	machines[victim].Announce(false)
	for _, leader := range []bool{true, false} { // it waits until all Nodes are Ready
		if _, _, _, err := site.Gather(t.Context(), leader); err != nil {
			t.Fatal(err)
		}
	}
}

// handedOver is nil when all workloads serve elsewhere. It fails the test if the old pod has ended before its successor serves.
func handedOver(ctx context.Context, t *testing.T, site *loss.Site, observer, victim, old string) error {
	pods, err := site.Pods(ctx, observer)
	if err != nil {
		return err
	}
	elsewhere, runs := map[string]bool{}, false
	for _, pod := range pods {
		if loss.Serves(pod) && pod.Spec.NodeName != victim {
			elsewhere[pod.Labels["app"]] = true
		}
		runs = runs || pod.Name == old && pod.Status.ContainerStatuses[0].Ready
	}
	if !runs && !elsewhere[loss.Deployment] {
		t.Fatalf("%s has ended before its successor is Ready", old)
	}
	if len(elsewhere) < len(loss.Workloads()) {
		return fmt.Errorf("only %v serve elsewhere", elsewhere)
	}
	return nil
}
