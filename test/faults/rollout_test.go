package faults

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A rolling update and its undo, under 200 requests a second from a peer, from
// the LAN, from a pod and through the Ingress, fail no request.
func TestRolloutFailsNoRequest(t *testing.T) {
	shared.Begin(t)
	shared.Scale(t, "h1", 6)
	pod := shared.Loader(t, "h3")
	shared.Ingress(t)
	for _, step := range labtest.Few(1, []struct{ change, image string }{
		{"set image deployment/hello hello=localhost/hello:2", "localhost/hello:2"},
		{"rollout undo deployment/hello", "localhost/hello:1"},
	}...) {
		host := shared.StartLoad(t, "h2", serviceURL, 50, 40*time.Second)
		lan := shared.StartLoad(t, "client", "http://"+shared.Hosts[2].IP+":30080/", 50, 40*time.Second)
		inside := shared.StartLoadIn(t, "h1", pod, serviceURL, 50, 40*time.Second)
		proxied := shared.StartLoad(t, "client", "http://"+shared.Hosts[1].IP+"/", 50, 40*time.Second)
		time.Sleep(time.Second) // so that the load runs before the update begins
		shared.Sh(t, "h1", "rookery -n hello "+step.change)
		shared.Sh(t, "h1", "rookery -n hello rollout status deployment/hello --timeout=170s")
		for where, r := range map[string]labtest.Report{"host": host(), "lan": lan(), "pod": inside(), "ingress": proxied()} {
			t.Logf("%s: %s: %d requests, %d failed, %d pods", step.change, where, r.Sent, r.Failed, len(r.Pods))
			labtest.NoneLost(t, step.change+": from "+where, r.Sent, r.Failed, r.Errors)
		}
		eventually(t, patience, func() error { // the last of the old ones may still be ending
			got, err := shared.Run(t.Context(), "h1", "rookery", "-n", "hello", "get", "pods", "-l", "app=hello", "-o", "jsonpath={.items[*].spec.containers[0].image}")
			if err == nil && strings.Contains(strings.ReplaceAll(got, step.image, ""), "localhost/hello") {
				err = fmt.Errorf("after %s the images are %s", step.change, got)
			}
			return err
		})
	}
}
