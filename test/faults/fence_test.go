package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// beating is a StatefulSet whose pods write down, twenty times a second, that they run: in one directory
// for all machines, a file for each pod that there ever was.
const beating = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: beat, namespace: hello}
spec:
  serviceName: beat
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: beat}}
  template:
    metadata: {labels: {app: beat}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: beat
        image: localhost/busybox:1
        imagePullPolicy: Never
        command: [sh, -c, "while :; do cut -d' ' -f1 /proc/uptime >>/beats/$(NAME).$(UID); sleep 0.05; done"]
        env:
        - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
        volumeMounts: [{name: beats, mountPath: /beats}]
      volumes: [{name: beats, hostPath: {path: %s}}]
`

// A pod of a StatefulSet moves away from a peer that is cut off, and never runs in two places, also if
// the daemon there stands still. It outlives a slow restart of a daemon, and an outage of the switch.
func TestPodsThatRunOnce(t *testing.T) {
	shared.Begin(t)
	beats := t.TempDir()
	if err := os.Chmod(beats, 0o777); err != nil {
		t.Fatal(err)
	}
	if _, err := shared.Run(t.Context(), "h1", "rookery", "image", "load", filepath.Join(shared.Bin, "busybox.tar")); err != nil {
		t.Fatal(err)
	}
	manifest := filepath.Join(beats, "beating.yaml")
	if err := os.WriteFile(manifest, fmt.Appendf(nil, beating, beats), 0o644); err != nil {
		t.Fatal(err)
	}
	shared.Sh(t, "h1", "rookery apply -f "+manifest)
	at := func(host string) (map[string]string, error) { return beatsAt(t, host, 3) }
	eventually(t, patience, func() error { _, err := at("h1"); return err })
	restartKillsNone(t, shared.Leader(t), beats)
	outageKillsNone(t, beats)
	victim := shared.Follower(t)
	freeze := func(signal string) {
		shared.Sh(t, victim, "pkill -"+signal+" -x rookery")
	}
	leader := shared.Leader(t)
	freeze("STOP")
	if err := shared.Cut(t.Context(), victim); err != nil {
		t.Fatal(err)
	}
	took := eventually(t, patience, func() error {
		now, err := at(leader)
		for name, host := range now {
			if host == victim {
				err = fmt.Errorf("%s is on %s still", name, host)
			}
		}
		return err
	})
	t.Logf("the pod of a peer that was cut off is Ready elsewhere after %.1f s", took.Seconds())
	if err := shared.Heal(t.Context(), victim); err != nil {
		t.Fatal(err)
	}
	freeze("CONT")
	shared.AllReady(t, patience)
	time.Sleep(2 * time.Second) // in which a pod that was adopted by mistake would write
	if moved := neverTwo(t, beats); moved == 0 {
		t.Error("no pod has moved")
	}
	shared.Sh(t, "h1", "rookery -n hello delete statefulset beat")
	noBeats(t)
}

// restartKillsNone restarts a daemon whose ingress has a request that outlasts the drain, and so the lease.
func restartKillsNone(t *testing.T, host, beats string) {
	t.Helper()
	shared.Ingress(t)
	peer, err := shared.Host(host)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := shared.DialFrom(t.Context(), lab.Client, "tcp", peer.IP+":80")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: hello\r\nContent-Length: 100\r\n\r\nunfinished")
	before := beatProcesses(t)
	err = errors.Join(err, shared.Terminate(t.Context(), host))
	time.Sleep(fence.Time + time.Second)
	if n := beatingNow(t, beats); n != 3 {
		t.Errorf("%d pods run while a daemon restarts", n)
	}
	shared.Must(t, host, "sh", "-c", "nsenter --net --target $(pgrep -o -f '/beat[s]/') "+
		"busybox nslookup -type=a kubernetes.default.svc.cluster.local 10.43.0.10 | grep -w 10.43.0.1")
	waited := make(chan error, 1) // a client that comes while no daemon runs
	go func() {
		conn, err := shared.DialFrom(t.Context(), lab.Client, "tcp", peer.IP+":80")
		if err == nil {
			err = conn.Close()
		}
		waited <- err
	}()
	if err := errors.Join(err, shared.Start(t.Context(), host, "--lan-zone", "home.arpa"), <-waited); err != nil {
		t.Fatal(err)
	}
	eventually(t, patience, func() error { _, err := beatsAt(t, host, 3); return err })
	shared.AllReady(t, patience)
	if after := beatProcesses(t); after != before {
		t.Errorf("the processes of the pods were %q, and are %q", before, after)
	}
}

// outageKillsNone cuts all peers off for longer than a lease.
func outageKillsNone(t *testing.T, beats string) {
	t.Helper()
	before := beatProcesses(t)
	each := func(do func(context.Context, string) error) {
		for _, h := range shared.Peers() {
			if err := do(t.Context(), h.Name); err != nil {
				t.Fatal(err)
			}
		}
	}
	each(shared.Cut)
	time.Sleep(fence.Time / 2)
	if n := beatingNow(t, beats); n != 0 {
		t.Errorf("%d pods run on peers that hear nobody", n)
	}
	time.Sleep(fence.Time / 2)
	each(shared.Heal)
	poll.Until(t, patience, "all pods go on", func() bool { return beatingNow(t, beats) == 3 })
	shared.AllReady(t, patience)
	if after := beatProcesses(t); after != before {
		t.Errorf("the processes of the pods were %q, and are %q", before, after)
	}
}

func beatProcesses(t *testing.T) (ids string) {
	for _, h := range shared.Peers() {
		ids += shared.Must(t, h.Name, "pgrep", "-o", "-f", "/beats/")
	}
	return ids
}

// beatingNow counts the pods that write within a second.
func beatingNow(t *testing.T, beats string) (n int) {
	since := time.Now()
	time.Sleep(time.Second)
	files, err := filepath.Glob(filepath.Join(beats, "*-[0-9].*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(since) {
			n++
		}
	}
	return n
}

// beatsAt is where each of so many pods is, if all are Ready.
func beatsAt(t *testing.T, host string, n int) (map[string]string, error) {
	list, err := shared.On(t, host).CoreV1().Pods("hello").List(t.Context(), metav1.ListOptions{LabelSelector: "app=beat"})
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for _, p := range list.Items {
		if err := labtest.Ready(&p); err != nil || p.DeletionTimestamp != nil {
			return nil, fmt.Errorf("%s on %s: %w", p.Name, p.Spec.NodeName, err)
		}
		out[p.Name] = p.Spec.NodeName
	}
	if len(out) != n {
		return nil, fmt.Errorf("there are %v", out)
	}
	return out, nil
}

// noBeats waits until none of them is left.
func noBeats(t *testing.T) {
	t.Helper()
	eventually(t, patience, func() error {
		list, err := shared.On(t, "h1").CoreV1().Pods("hello").List(t.Context(), metav1.ListOptions{LabelSelector: "app=beat"})
		if err == nil && len(list.Items) > 0 {
			err = fmt.Errorf("%d pods are left", len(list.Items))
		}
		return err
	})
}

// neverTwo fails if two pods of one name have written at the same time, and returns how often one has moved.
func neverTwo(t *testing.T, beats string) (moved int) {
	t.Helper()
	type life struct {
		file        string
		first, last float64
	}
	lives := map[string][]life{}
	files, err := filepath.Glob(filepath.Join(beats, "*-[0-9].*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Fields(string(text))
		if len(lines) == 0 {
			continue // killed before its first word
		}
		first, err1 := strconv.ParseFloat(lines[0], 64)
		last, err2 := strconv.ParseFloat(lines[len(lines)-1], 64)
		if err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}
		name, _, _ := strings.Cut(filepath.Base(file), ".")
		lives[name] = append(lives[name], life{file, first, last})
	}
	for name, all := range lives {
		moved += len(all) - 1
		for i, a := range all {
			for _, b := range all[i+1:] {
				if a.first <= b.last && b.first <= a.last {
					labtest.Lost(t, "%s ran twice at a time: from %.2f to %.2f and from %.2f to %.2f", name, a.first, a.last, b.first, b.last)
				}
			}
		}
	}
	return moved
}
