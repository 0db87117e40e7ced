// Package release tests upgrades: the peers of the last release become today's one by one, under load, and the stored
// data of every release opens.
package release

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const (
	patience = 3 * time.Minute
	// lasting is for how long all has to go on after a peer is well again: a lease for pods that must not run twice has ended by then.
	lasting = 15 * time.Second
)

// TestUpdateFromLastRelease updates one peer after the other, under requests, API writes and writes to replicated
// volumes. The volumes move to a peer of the earlier program while versions are mixed. The earlier leader leaves
// [operations] to its successor. The long form has [applications] too.
func TestUpdateFromLastRelease(t *testing.T) {
	// A peer of a loaded machine can be back in gossip long before it is ready.
	c := earlierCluster(t, build(t, last), "evict-after: 1m")
	settle(t, c)
	before := inventory(t, c.On(t, "h1"))
	var apps *applications
	if !testing.Short() {
		apps = deploy(t, c)
	}
	busy := openAccount(t, c, "busy")
	order := append(followers(t, c), c.Leader(t))
	ops := prepareOperations(t, c, order[2], order[0], order[1])
	if apps != nil { // the leader second, so that either program may lead peers of the other
		order[1], order[2] = order[2], order[1]
	}
	busy.move(t, order[1])
	for i, name := range order {
		if name == ops.leader {
			ops.begin(t)
			update(t, c, name)
			ops.finish(t)
		} else {
			update(t, c, name)
		}
		busy.whole(t, "the update of "+name)
		if i == 1 {
			busy.move(t, order[2])
		}
		if apps != nil && i < 2 {
			apps.update(t, order[2*i]) // by today's command, then by the earlier one
		}
	}
	if apps != nil {
		apps.restore(t)
	}
	busy.becomesSynchronous(t)
	busy.copied(t)
	busy.stop(t)
	c.Agree(t)
	whole(t, before, inventory(t, c.On(t, "h1")))
	diary(t, c, "h1")
	labtest.Shows(t, c.Lab, patience, "h1", "rookery status", "Nothing is wrong.")
}

// blank is a lab in which nothing runs yet.
func blank(t *testing.T, name string) *labtest.Cluster {
	t.Helper()
	l := labtest.Start(t, name, lab.Options{Peers: 3, Blank: true, Env: []string{earlierThresholds}})
	labtest.NeedsControllers(t, l, "memory", "cpu") // earlier versions start no pod without
	return &labtest.Cluster{Lab: l}
}

// earlierCluster is one of three peers with that program, and these lines in their configuration.
func earlierCluster(t *testing.T, program string, settings ...string) *labtest.Cluster {
	t.Helper()
	options := lab.Options{Peers: 3, Blank: true, VolumeDisks: true, Env: []string{earlierThresholds}}
	c := &labtest.Cluster{Lab: labtest.Start(t, "earlier", options)}
	labtest.NeedsControllers(t, c.Lab, "memory", "cpu") // earlier versions start no pod without
	for _, h := range c.Peers() {
		// The lab gives these settings to today's program only, since the first release refuses them.
		dir := c.HostDir(h.Name)
		config, err := os.ReadFile(filepath.Join(dir, "rookery.yaml"))
		if err == nil {
			config = fmt.Appendf(config, "pod-logs-dir: %[1]s/logs/pods\ntpm: %[1]s/tpm\n%s\n", dir, strings.Join(settings, "\n"))
			err = errors.Join(os.WriteFile(filepath.Join(dir, "rookery.yaml"), config, 0o600), c.Install(h.Name, program))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Form(t.Context(), nil, func(s string) { t.Log("lab:", s) }, true); err != nil {
		t.Fatal(err)
	}
	return c
}

// boot starts a peer with the program that it has, and waits until all are Ready.
func boot(t *testing.T, c *labtest.Cluster, name string) {
	t.Helper()
	labtest.Eventually(t, 10*time.Second, func() error { return c.Start(t.Context(), name) }) // the one before may linger
	labtest.Shows(t, c.Lab, patience, name, "rookery get --raw /readyz", "ok")
	c.AllReady(t, patience)
}

// earlierThresholds is for earlier versions, whose defaults evict all pods when the machine's disk is 85 % full.
const earlierThresholds = "ROOKERY_EVICTION_HARD=nodefs.available=1%,imagefs.available=1%"

// settle gives the cluster what a site has, and waits until all of it runs.
func settle(t *testing.T, c *labtest.Cluster) {
	t.Helper()
	c.Sh(t, "h1", "rookery apply -f ../../configs/samples/hello.yaml -f testdata/site.yaml")
	labtest.Eventually(t, patience, func() error { // once its kind is served
		_, err := c.Run(t.Context(), "h1", "rookery", "apply", "-f", "testdata/widget.yaml")
		return err
	})
	c.Sh(t, "h1", "rookery -n hello scale deployment/hello --replicas 9")
	ready(t, c, "h1")
	c.Sh(t, "h1", "rookery -n site wait --for=condition=Complete job/once --timeout=120s")
}

// ready waits until all pods are that are wanted.
func ready(t *testing.T, c *labtest.Cluster, host string) {
	t.Helper()
	c.Sh(t, host, "rookery -n hello rollout status deployment/hello --timeout=180s")
	c.Sh(t, host, "rookery -n site rollout status statefulset/diary --timeout=180s")
	c.Sh(t, host, "rookery -n site rollout status daemonset/everywhere --timeout=180s")
}

// followers are the peers that do not lead.
func followers(t *testing.T, c *labtest.Cluster) (names []string) {
	t.Helper()
	leader := c.Leader(t)
	for _, h := range c.Peers() {
		if h.Name != leader {
			names = append(names, h.Name)
		}
	}
	return names
}

// update gives a peer today's program under load: requests from every machine to the Service, and writes by the API of another peer.
func update(t *testing.T, c *labtest.Cluster, name string) {
	t.Helper()
	var others []string
	for _, h := range c.Peers() {
		if h.Name != name {
			others = append(others, h.Name)
		}
	}
	service, err := c.On(t, others[0]).CoreV1().Services("hello").Get(t.Context(), "hello", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	requests := map[string]func() labtest.Report{}
	for _, h := range c.Peers() {
		requests[h.Name] = load(t, c, h.Name, "http://"+service.Spec.ClusterIP)
	}
	pods := containers(t, c, others[0])
	written, began := write(t, c, others[0]), time.Now()
	stop(t, c, name)
	start(t, c, name)
	t.Logf("%s is updated after %s", name, time.Since(began))
	time.Sleep(lasting)
	written(name, others[1])
	for pod, is := range containers(t, c, others[0]) {
		if is != pods[pod] {
			t.Errorf("while %s was updated, pod %s had the containers %s, and then %s", name, pod, pods[pod], is)
		}
	}
	for from, end := range requests {
		r := end()
		t.Logf("from %s: %d requests, %d failed %v", from, r.Sent, r.Failed, r.Errors)
		labtest.NoneLost(t, "from "+from+" while "+name+" was updated", r.Sent, r.Failed, r.Errors)
	}
}

// stop ends a peer's daemon. That of the first release may say "EOF" when it has done so.
func stop(t *testing.T, c *labtest.Cluster, name string) {
	t.Helper()
	labtest.Shows(t, c.Lab, time.Minute, name, "rookery down")
}

// start starts a peer with today's program, and waits until it is as well as `rookery upgrade` wants it.
func start(t *testing.T, c *labtest.Cluster, name string) {
	t.Helper()
	if err := c.Install(name, ""); err != nil {
		t.Fatal(err)
	}
	labtest.Eventually(t, 10*time.Second, func() error { return c.Start(t.Context(), name) }) // the one before may not be gone yet
	labtest.Eventually(t, patience, func() error {
		s, err := c.Status(t.Context(), name)
		switch {
		case err != nil:
			return err
		case !s.Quorum:
			return errors.New("the cluster has no quorum")
		case s.Pods.Ready < 13:
			return fmt.Errorf("%d pods are ready", s.Pods.Ready)
		}
		for _, p := range s.Peers {
			if p.State != "alive" || p.Name == name && p.Version == last {
				return fmt.Errorf("%s is %s, with version %s", p.Name, p.State, p.Version)
			}
		}
		return nil
	})
}

// containers are those of each pod, and how often they were restarted.
func containers(t *testing.T, c *labtest.Cluster, host string) map[string]string {
	t.Helper()
	pods, err := c.On(t, host).CoreV1().Pods("").List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, p := range pods.Items {
		for _, s := range append(p.Status.InitContainerStatuses, p.Status.ContainerStatuses...) {
			all[p.Namespace+"/"+p.Name] += fmt.Sprintf("%s %s (%d restarts) ", s.Name, s.ContainerID, s.RestartCount)
		}
	}
	return all
}

// diary wants no line of the StatefulSet's file to be missing.
func diary(t *testing.T, c *labtest.Cluster, host string) {
	t.Helper()
	lines := strings.Fields(c.Sh(t, host, "rookery -n site exec diary-0 -- cat /data/lines"))
	for i, line := range lines {
		if line != strconv.Itoa(i+1) {
			labtest.Lost(t, "line %d of the StatefulSet's file is %q", i+1, line)
			return
		}
	}
	t.Logf("the StatefulSet's file has %d lines", len(lines))
}
