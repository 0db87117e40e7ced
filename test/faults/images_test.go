package faults

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/registry"
)

const (
	appImage  = "10.77.0.100:5000/secret/app:latest"
	dataImage = "10.77.0.100:5000/team/data:latest"
)

const appWorkload = `apiVersion: apps/v1
kind: Deployment
metadata: {name: app, namespace: uplink}
spec:
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      terminationGracePeriodSeconds: 0
      imagePullSecrets: [{name: login}]
      containers:
      - {name: c, image: "` + appImage + `", command: [/busybox, sleep, "3600"], volumeMounts: [{name: data, mountPath: /data}]}
      volumes: [{name: data, image: {reference: "` + dataImage + `"}}]
`

// versioned is an archive of an image with busybox and a file /version.
func versioned(t *testing.T, name, version string) *bytes.Buffer {
	t.Helper()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	files := []image.File{{Path: "/version", Data: []byte(version)}, {Path: "/busybox", Mode: 0o755, Data: busybox}}
	var out bytes.Buffer
	if err := image.Write(&out, image.Spec{Names: []string{name}, Files: files}); err != nil {
		t.Fatal(err)
	}
	return &out
}

// serveApp runs a registry in the client's host, with the second version of the application. Every peer has the first.
func serveApp(t *testing.T) *registry.Registry {
	reg := &registry.Registry{}
	reg.Set("secret/", registry.Rule{User: "u", Password: "p"})
	for name, version := range map[string]string{"secret/app:latest": "new", "team/data:latest": "data"} {
		if _, err := reg.Push(name, versioned(t, name, version)); err != nil {
			t.Fatal(err)
		}
	}
	listener, err := shared.ListenOn(t.Context(), "client", ":5000")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: reg}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	old := t.TempDir() + "/old.tar"
	if err := os.WriteFile(old, versioned(t, appImage, "old").Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	shared.Sh(t, "h1", "rookery image load "+old)
	return reg
}

// appRuns waits until the application runs its new version with its data on a peer that is not the one named, and
// says on which. via is asked.
func appRuns(t *testing.T, via, not string) (peer string) {
	t.Helper()
	took := eventually(t, 80*time.Second, func() error {
		out, err := shared.Run(t.Context(), via, "rookery", "-n", "uplink", "get", "pods", "-l", "app=app", "--field-selector", "spec.nodeName!="+not,
			"-o", "jsonpath={.items[0].metadata.name} {.items[0].spec.nodeName} ")
		if err != nil {
			return err
		}
		fields := strings.Fields(out[strings.LastIndexByte(out, '\n')+1:])
		if len(fields) < 2 {
			return fmt.Errorf("the pod has no peer yet: %s", out)
		}
		peer = fields[1]
		out, err = shared.Run(t.Context(), via, "rookery", "-n", "uplink", "exec", fields[0], "--", "/busybox", "cat", "/version", "/data/version")
		if err == nil && !strings.Contains(out, "newdata") {
			t.Fatalf("the pod on %s runs %q", peer, out)
		}
		return err
	})
	t.Logf("it runs on %s after %.1fs", peer, took.Seconds())
	return peer
}

func awaitCopies(t *testing.T) {
	t.Helper()
	took := eventually(t, patience, func() error {
		var list struct {
			Images []struct {
				Peers []string
				Uses  []struct{ Workload string }
			}
		}
		if err := shared.JSON(t.Context(), &list, "h2", "rookery", "image", "list", "--json"); err != nil {
			return err
		}
		everywhere := 0
		for _, image := range list.Images {
			if len(image.Uses) > 0 && image.Uses[0].Workload == "uplink/deployment/app" && len(image.Peers) == 3 {
				everywhere++
			}
		}
		if everywhere != 2 {
			return fmt.Errorf("not both images are on every peer: %+v", list)
		}
		return nil
	})
	t.Logf("copied after %.1fs:\n%s", took.Seconds(), shared.Sh(t, "h3", "rookery image ls"))
}

// A pod with a private :latest image and an image volume moves and restarts while its registry drops all packets,
// with the very images that it ran. A registry that refuses it is obeyed.
func TestImagesWithoutTheRegistry(t *testing.T) {
	shared.Begin(t)
	reg := serveApp(t)
	shared.Sh(t, "h1", "rookery create namespace uplink")
	defer shared.Sh(t, "h1", "rookery delete namespace uplink --wait=false")
	shared.Sh(t, "h1", "rookery -n uplink create secret docker-registry login --docker-server=10.77.0.100:5000 --docker-username=u --docker-password=p")
	shared.Apply(t, "h1", appWorkload)
	first := appRuns(t, "h1", "none")
	sent := reg.Sent()
	awaitCopies(t)
	if reg.Sent() != sent {
		t.Errorf("the copies took %d bytes from the registry", reg.Sent()-sent)
	}

	if err := shared.Wall(t.Context(), "client"); err != nil {
		t.Fatal(err)
	}
	unwall := func() {
		if err := shared.Unwall(context.Background(), "client"); err != nil {
			t.Error(err)
		}
	}
	func() {
		defer unwall()
		shared.Sh(t, "h1", "rookery cordon "+first)
		defer shared.Sh(t, "h1", "rookery uncordon "+first)
		shared.Sh(t, "h1", "rookery -n uplink delete pods -l app=app")
		second := appRuns(t, "h1", first)
		labtest.Shows(t, shared.Lab, patience, "h1", "rookery -n uplink events", "RegistryUnreachable", "last ran is used")
		t.Run("machines die", func(t *testing.T) { machinesDie(t, first, second) })
	}()

	reg.Set("secret/", registry.Rule{User: "u", Password: "changed"})
	shared.Sh(t, "h1", "rookery -n uplink delete pods -l app=app")
	labtest.Shows(t, shared.Lab, patience, "h1", "rookery -n uplink get pods -l app=app -o jsonpath={..waiting}", "unauthorized")
}

// machinesDie takes the pod's machine, and then the quorum and the power of the one that it has moved to.
func machinesDie(t *testing.T, cordoned, victim string) {
	labtest.Soak(t)
	last := slices.DeleteFunc([]string{"h1", "h2", "h3"}, func(h string) bool { return h == cordoned || h == victim })[0]
	do := func(verb func(context.Context, string) error, host string) {
		if err := verb(t.Context(), host); err != nil {
			t.Fatal(err)
		}
	}
	start := func(ctx context.Context, host string) error { return shared.Start(ctx, host) }
	do(shared.Crash, victim)
	appRuns(t, last, victim)
	do(shared.Crash, cordoned)
	do(shared.Crash, last)
	do(start, last)
	appRuns(t, last, victim)
	podman := strings.Join(append([]string{"podman"}, shared.PodmanArgs(last)...), " ")
	id := shared.Sh(t, last, podman+" ps -q --filter label=io.kubernetes.pod.namespace=uplink --filter label=io.kubernetes.container.name=c")
	shared.Sh(t, last, podman+" kill -s KILL "+strings.TrimSpace(id))
	appRuns(t, last, victim)
	do(start, cordoned)
	do(start, victim)
	shared.AllReady(t, patience)
}
