package restore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/receiver"
)

// rehearsed has a volume, a load balancer, a heartbeat, and workloads on a share and on the host's network, which
// have no pods yet.
const rehearsed = `
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, template: {
 metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 1,
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
  containers: [{name: web, image: "localhost/busybox:1", command: [httpd, -f, -p, "8080", -h, /data],
   readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}, volumeMounts: [{name: data, mountPath: /data}]}]}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: web},
 spec: {type: LoadBalancer, loadBalancerIP: 10.77.0.200, selector: {app: web}, ports: [{port: 8080}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: films}, spec: {selector: {matchLabels: {app: films}}, template: {
 metadata: {labels: {app: films}}, spec: {nodeSelector: {kubernetes.io/hostname: h2},
  volumes: [{name: nas, nfs: {server: 10.77.0.100, path: /films}}],
  containers: [{name: films, image: "localhost/busybox:1", volumeMounts: [{name: nas, mountPath: /films}]}]}}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: hub}, spec: {selector: {matchLabels: {app: hub}}, template: {
 metadata: {labels: {app: hub}}, spec: {nodeSelector: {kubernetes.io/hostname: h2}, hostNetwork: true,
  terminationGracePeriodSeconds: 1, containers: [{name: hub, image: "localhost/busybox:1", command: [sleep, "86400"]}]}}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: rookery-alerts, namespace: kube-system}, data: {alerts.yaml: '
 {receivers: [{name: hook, webhook: {url: "http://10.77.0.100:8080/alert"}}],
  heartbeat: {url: "http://10.77.0.100:8080/beat", method: POST, interval: 10s}}'}}
`

// TestRehearsal restores the backup of a site of one peer, h1, on the spare machine h2: while h1 runs, and then for good.
func TestRehearsal(t *testing.T) {
	l := labtest.Start(t, "rehearse", lab.Options{Peers: 2, Blank: true, Env: []string{"ROOKERY_SITE_ADDRESS=" + address}})
	h := &home{labtest.Cluster{Lab: l}, t.TempDir()}
	listener, err := l.ListenOn(t.Context(), lab.Client, ":8080")
	must(t, err)
	hook := receiver.ServeHTTP(t, listener)
	sentBy := func(peer string) bool {
		return slices.ContainsFunc(hook.Requests(), func(r receiver.Request) bool { return r.Alert.Sender == peer })
	}
	must(t, os.WriteFile(filepath.Join(h.dir, "site.yaml"), []byte(rehearsed), 0o600))
	h.sh(t, "h1", "rookery up --detach; echo correct horse battery >key")
	labtest.Shows(t, l, patience, "h1", "rookery image load "+l.Bin+"/busybox.tar")
	labtest.Shows(t, l, patience, "h1", "rookery apply -f "+h.dir+"/site.yaml")
	h.sh(t, "h1", "rookery rollout status deployment/web; rookery exec deployment/web -- sh -c 'echo saved >/data/page; sync'")
	token := strings.TrimSpace(h.sh(t, "h1", "rookery token create --quiet"))
	h.sh(t, "h1", "mkdir nas; rookery backup schedule $PWD/nas --key-file key --every 1h --keep 1")
	h.sh(t, "h1", "rookery exec deployment/web -- sh -c 'echo newer >/data/page'")
	stored := h.sh(t, "h1", "ls -A nas")

	const restore = "rookery backup restore nas/rookery-*.age --key-file key "
	has(t, h.refused(t, "h2", restore+"--all"), "still answers at 10.77.0.1", "nothing was changed", "--rehearse")
	has(t, h.refused(t, "h2", restore), "still answers")
	h.sh(t, "h1", "rookery down")
	has(t, h.refused(t, "h2", restore+"--all"), "still answers at 10.77.0.1, without its daemon")
	h.sh(t, "h1", "rookery up --detach")
	h.sh(t, "h2", "test ! -e "+l.HostDir("h2")+"/rookery/pki")

	verdict := h.sh(t, "h2", restore+"--rehearse")
	t.Log(verdict)
	has(t, verdict, "Volumes 1 of 1", "Images 1 of 1", "Workloads 1 of 3", "Held back deployment default/films",
		"Held back deployment default/hub", "succeeded")
	labtest.HasData(t, h.sh(t, "h2", "rookery exec deployment/web -- cat /data/page"), "saved")
	const call = "rookery exec deployment/web -- nc -w 3 10.77.0.100 8080 -e true"
	h.sh(t, "h1", call)
	has(t, h.refused(t, "h2", call), "refused")
	has(t, h.refused(t, "h2", "rookery backup promote"), "still answers at 10.77.0.1")
	const page, api = "curl -fsS -m 4 10.77.0.200:8080/page", "curl -ksS -m 4 https://" + address + ":6443/livez"
	labtest.Shows(t, l, patience, lab.Client, page, "newer")

	// From here on, whatever answers or is sent is the copy's.
	must(t, l.Crash(t.Context(), "h1"))
	h.sh(t, "h2", "rookery down; rookery up --detach")
	has(t, h.sh(t, "h2", "rookery status | head -2"), "Rehearsal", "rookery backup promote")
	for _, outward := range []string{"backup schedule --now", "backup save nas", "alerts test", "volumes export data nas"} {
		has(t, h.refused(t, "h2", "rookery "+outward), "this is a rehearsal")
	}
	has(t, h.sh(t, "h2", "rookery backup schedule"), "this is a rehearsal")
	has(t, h.refused(t, "h2", "rookery token create"), "takes no other peers")
	has(t, h.sh(t, lab.Client, fmt.Sprintf(`curl -ks -d '{"token": %q}' https://10.77.0.2:6443/rookery/v1/join`, token)),
		"takes no other peers")
	h.sh(t, lab.Client, "ip neigh flush all; if "+page+" || "+api+"; then exit 1; fi")
	if now := h.sh(t, "h2", "ls -A nas"); now != stored || sentBy("h2") {
		t.Fatalf("the destination had %s, and has %s; the receiver got %+v", stored, now, hook.Requests())
	}

	has(t, h.sh(t, "h2", "rookery backup promote"), "h2 is the site now")
	labtest.Shows(t, l, patience, lab.Client, page, "saved")
	labtest.Shows(t, l, patience, lab.Client, api)
	h.sh(t, "h2", call)
	h.sh(t, "h2", "rookery backup schedule --now")
	labtest.Eventually(t, patience, func() error {
		if now := h.sh(t, "h2", "ls -A nas"); now == stored || !sentBy("h2") {
			return fmt.Errorf("the destination has %s, and the receiver got %+v", now, hook.Requests())
		}
		return nil
	})
}

// refused runs a script that has to fail, and returns all that it printed.
func (h *home) refused(t *testing.T, host, script string) string {
	t.Helper()
	return h.sh(t, host, "if "+script+" 2>&1; then exit 1; fi")
}
