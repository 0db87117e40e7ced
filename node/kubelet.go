package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"

	v1 "k8s.io/api/core/v1"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/rundigitalplatform/rookery/node/usage"
)

// kubelet adds what else a kubelet answers and people ask for, by
// /api/v1/nodes/NAME/proxy/PATH: /healthz, /pods, /logs/ of this machine, the counts of
// probes and /metrics of the whole daemon. What is not here is a 404 that says what is.
func (a *Agent) kubelet(mux *http.ServeMux) {
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		if err := a.Engine(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		io.WriteString(w, "ok")
	})
	mux.HandleFunc("GET /pods", func(w http.ResponseWriter, _ *http.Request) {
		list := v1.PodList{Items: []v1.Pod{}}
		list.APIVersion, list.Kind = "v1", "PodList"
		for _, snap := range a.snapshots() {
			pod := *snap.pod
			if snap.status != nil { // newer than the API's
				pod.Status = *snap.status
			}
			list.Items = append(list.Items, pod)
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(list); err != nil {
			a.log.Debug("send pods", "err", err) // who asked is gone
		}
	})
	mux.Handle("GET /metrics", legacyregistry.Handler())
	mux.HandleFunc("GET /metrics/probes", a.probeMetrics)
	mux.HandleFunc("GET /logs/", machineLogs)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, fmt.Sprintf("the agent of node %s has no %s; it has /healthz, /pods, /metrics, /metrics/resource, /metrics/cadvisor, "+
			"/metrics/probes, /stats/summary, /logs/, /containerLogs/NAMESPACE/POD/CONTAINER, /exec/…, /attach/… and /portForward/NAMESPACE/POD", a.cfg.Name, r.URL.Path), http.StatusNotFound)
	})
}

// probeMetrics tells how often which probe of the running containers had which result.
func (a *Agent) probeMetrics(w http.ResponseWriter, _ *http.Request) {
	var t usage.Exposition
	t.Metric("prober_probe_total", "Cumulative number of a liveness, readiness or startup probe for a container by result.", "counter", func(add func(float64, ...string)) {
		for _, snap := range a.snapshots() {
			pod := snap.pod
			for name, p := range snap.probes {
				for kind, c := range p.set.Counts() {
					for result, n := range map[string]int{"successful": c.Passed, "failed": c.Failed, "unknown": c.Unknown} {
						if n > 0 {
							add(float64(n), "container", name, "namespace", pod.Namespace, "pod", pod.Name, "pod_uid", string(pod.UID), "probe_type", string(kind), "result", result)
						}
					}
				}
			}
		}
	})
	if err := t.Send(w); err != nil {
		a.log.Debug("send probes' metrics", "err", err) // who asked is gone
	}
}

// machineLogs serves the files below /var/log, and none that a link there leads to elsewhere:
// pods may have that directory to write in.
func machineLogs(w http.ResponseWriter, r *http.Request) {
	root, err := os.OpenRoot("/var/log")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer root.Close()
	http.StripPrefix("/logs/", http.FileServerFS(root.FS())).ServeHTTP(w, r)
}
