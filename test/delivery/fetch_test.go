package delivery

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/registry"
)

const followsItsTag = `apiVersion: v1
kind: Secret
metadata: {name: login}
type: kubernetes.io/dockerconfigjson
stringData: {.dockerconfigjson: '{"auths": {"10.77.0.100:5000": {"username": "u", "password": "p"}}}'}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: app, annotations: {rookery.io/image-updates: always}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      affinity: # for the peer that fetches nothing ahead
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - {weight: 100, preference: {matchFields: [{key: metadata.name, operator: In, values: [h3]}]}}
      terminationGracePeriodSeconds: 0
      imagePullSecrets: [{name: login}]
      containers: [{name: c, image: "10.77.0.100:5000/private/app:latest", command: [/busybox, sleep, "3600"]}]
`

// A Source's private image is pulled during a hold, and starts without the registry. When its tag moves, the workload
// follows, and an undo returns to the first image for good.
func TestImagesArePulledAheadAndFollowTheirTag(t *testing.T) {
	labtest.Soak(t) // with -short: TestImagesWithoutTheRegistry, and node/images/ahead
	reg, login := &registry.Registry{}, registry.Rule{User: "u", Password: "p"}
	reg.Set("private/", login)
	pushVersion(t, reg, "latest", "one")
	serveRegistry(t, reg)
	runs := func(version string) {
		t.Helper()
		labtest.Shows(t, cluster.Lab, labtest.Patience, "h2", "rookery -n tags exec deploy/app -- /busybox cat /version", "="+version)
	}
	hold := func(why string) {
		cluster.Must(t, "h1", "rookery", "-n", delivery.SiteNamespace, "patch", "source", "tags", "--type=merge", "-p",
			fmt.Sprintf(`{"spec": {"hold": %q}}`, why))
	}

	repository := newRepository(t, "tags", map[string]string{"app.yaml": followsItsTag})
	spec := repository.follow("main")
	spec.Hold = "not yet"
	s := newSource(t, "tags", spec)
	next := s.await("the images", func(status delivery.Status) bool { return status.Next != nil && status.Next.Pulled }).Next
	reg.Set("private/", registry.Rule{Status: http.StatusServiceUnavailable})
	hold("")
	s.reaches(next.ID)
	runs("one")

	hold("stocktaking")
	reg.Set("private/", login)
	pushVersion(t, reg, "latest", "two")
	labtest.Shows(t, cluster.Lab, labtest.Patience, "h2", "rookery image list", "tags/deployment/app has a newer image", "on hold")
	hold("")
	runs("two")

	cluster.Sh(t, "h1", "rookery -n tags rollout undo deployment/app")
	runs("one")
	labtest.Shows(t, cluster.Lab, labtest.Patience, "h3", "rookery status", "it was undone, and is not taken again")
	if sets := cluster.Sh(t, "h1", "rookery -n tags get replicasets -o name"); len(strings.Fields(sets)) != 2 {
		t.Errorf("there were more updates than one and its undo:\n%s", sets)
	}
}

func TestANamespacesProjectKeepsItsImageUntilItFollowsTheTag(t *testing.T) {
	labtest.Soak(t)
	const file = `
name: pins
services:
  app:
    image: 10.77.0.100:5000/private/app:pins
    command: [/busybox, sleep, "3600"]
    stop_grace_period: 1s
`
	reg := &registry.Registry{}
	serveRegistry(t, reg)
	pushVersion(t, reg, "pins", "first")
	repository := newRepository(t, "pins", map[string]string{"compose.yaml": file})
	site{&cluster, t, "pins", "h1"}.add(git, repository.HTTPS, "main", "--interval", "1s", "--min-ready", "1s")
	runs := func(want string) {
		t.Helper()
		labtest.Shows(t, cluster.Lab, labtest.Patience, "h1", "rookery -n pins exec deploy/app -- /busybox cat /version", want)
	}
	pushVersion(t, reg, "pins", "second")
	for _, host := range []string{"h1", "h2", "h3"} {
		cluster.Sh(t, host, "podman pull 10.77.0.100:5000/private/app:pins")
	}
	cluster.Sh(t, "h1", "rookery sync now pins/pins")
	cluster.Sh(t, "h1", "rookery -n pins delete pods --all")
	runs("=first")
	repository.push("main", map[string]string{"compose.yaml": file + "    deploy: {labels: {rookery.io/image-updates: always}}"})
	cluster.Sh(t, "h1", "rookery sync now pins/pins")
	runs("=second")
	cluster.Sh(t, "h1", "rookery delete namespace pins --wait=false")
}

func serveRegistry(t *testing.T, reg *registry.Registry) {
	t.Helper()
	listener, err := cluster.ListenOn(t.Context(), "client", ":5000")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: reg}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
}

// pushVersion moves the tag to an index whose image has "=VERSION" in /version.
func pushVersion(t *testing.T, reg *registry.Registry, tag, version string) {
	t.Helper()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	files := []image.File{{Path: "/version", Data: []byte("=" + version)}, {Path: "/busybox", Mode: 0o755, Data: busybox}}
	var archive bytes.Buffer
	if err := image.Write(&archive, image.Spec{Names: []string{"app"}, Files: files}); err != nil {
		t.Fatal(err)
	}
	digest, err := reg.Push("private/app:"+version, &archive)
	if err == nil {
		_, err = reg.PushIndex("private/app:"+tag, map[string]string{runtime.GOARCH: digest})
	}
	if err != nil {
		t.Fatal(err)
	}
}
