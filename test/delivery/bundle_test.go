package delivery

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

const bundledApp = `apiVersion: apps/v1
kind: Deployment
metadata: {name: app, namespace: bundled}
spec:
  replicas: ${site.REPLICAS}
  selector: {matchLabels: {app: bundled}}
  template:
    metadata: {labels: {app: bundled}}
    spec:
      nodeSelector: {kubernetes.io/hostname: h3}
      terminationGracePeriodSeconds: 0
      containers: [{name: app, image: "localhost/bundled:%d", command: [/bin/busybox, sleep, "3600"]}]
`

// Two bundles are packed at h1, whose images no other peer has, and applied at h2. The second leaves their layer out.
func TestBundlesAtARunningSite(t *testing.T) {
	t.Parallel()
	dir := cluster.HostDir("h1") + "/bundles"
	sh := func(host, line string) string { return cluster.Must(t, host, "sh", "-ec", "cd "+dir+"; "+line) }
	refused := func(file, why string) {
		contains(t, cluster.Refused(t, "h2", "rookery", "bundle", "apply", "--yes", dir+"/"+file), "nothing was changed", why)
	}
	writeFiles(t, dir, map[string]string{"site/age.txt": "a key that must not travel"})
	t.Cleanup(func() { os.RemoveAll(dir) })
	sh("h1", "rookery bundle keygen fleet; rookery bundle keygen other; rookery bundle trust fleet.pub")
	pack := "rookery bundle -f site "
	for i, flags := range []string{"--name bundled", "--since 1"} {
		writeFiles(t, dir, map[string]string{"site/app.yaml": fmt.Sprintf(bundledApp, i+1)})
		sh("h1", fmt.Sprintf("lab image --name localhost/bundled:%[1]d --entrypoint /%[1]d --file /bin/busybox=/bin/busybox "+
			"--file /key=fleet.pub image.tar; rookery image load --peer h1 image.tar; %s -o %[1]d --key fleet.key %[3]s", i+1, pack, flags))
	}
	contains(t, sh("h1", "rookery bundle inspect 2 --key fleet.pub"), "bundle 2 of bundled", "layers left out: 1", "program: left out")
	if files := sh("h1", "tar --zstd -xOf 2 files.tar | tar -t"); strings.TrimSpace(files) != "app.yaml" {
		t.Errorf("the bundle has the files %q", files)
	}
	sh("h1", pack+"-o foreign --key other.key --since 2; head -c -9 2 >cut")
	refused("foreign", "trusts only")
	refused("cut", "cut off")

	source := newSource(t, "bundled", delivery.Spec{Origin: delivery.Origin{Bundle: &delivery.Bundle{}}})
	contains(t, sh("h2", "rookery bundle apply 2 --var REPLICAS=1 --dry-run"), "load localhost/bundled:2 on h2, h3", "bundled/app")
	if object, err := source.get(); err != nil || object.Spec.Bundle.Serial != 0 {
		t.Fatalf("after a dry run: %+v, %v", object, err)
	}
	contains(t, sh("h2", "! rookery bundle apply 2 --var DB_PASSWORD=hunter2 --yes 2>&1"), "--variables-from")
	sh("h2", "rookery -n kube-system create secret generic site-variables --from-literal REPLICAS=1")
	sh("h2", "rookery bundle apply 2 --variables-from secret/site-variables --yes") // h1 supplies the layer
	contains(t, sh("h2", "rookery -n bundled get deployment app -o wide"), "1/1", "localhost/bundled:2")
	refused("2", "applied here already")
	sh("h3", "rookery bundle apply 1 --images-only --yes")
	contains(t, sh("h2", "rookery sync list"), "bundle 2")
	refused("1", "older than bundle 2")
}
