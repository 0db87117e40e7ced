package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A Secret is on no peer's disk in clear text, before and after its key is rotated, and a pod reads it.
func TestSecretsAtRest(t *testing.T) {
	t.Parallel()
	const word = "correct-horse-battery-staple"
	sh := func(host, script string) string { return shared.Must(t, host, "sh", "-c", script) }
	sh("h1", "rookery create namespace at-rest && rookery -n at-rest create secret generic s --from-literal=word="+word)
	t.Cleanup(func() {
		if out, err := shared.Run(context.Background(), "h1", "rookery", "delete", "namespace", "at-rest"); err != nil {
			t.Error(err, out)
		}
	})
	sh("h2", `rookery -n at-rest run reader --image localhost/busybox:1 --overrides '{"spec": {"nodeName": "h2", "terminationGracePeriodSeconds": 0,
		"containers": [{"name": "reader", "image": "localhost/busybox:1", "command": ["sleep", "1000"], "volumeMounts": [{"name": "s", "mountPath": "/s"}]}],
		"volumes": [{"name": "s", "secret": {"secretName": "s"}}]}}'`)
	eventually(t, patience, func() error {
		out, err := shared.Run(t.Context(), "h2", "rookery", "-n", "at-rest", "exec", "reader", "--", "cat", "/s/word")
		if err != nil || out != word {
			return fmt.Errorf("the pod reads %q: %v", out, err)
		}
		return nil
	})
	for _, step := range []string{"true", "rookery rotate secrets"} {
		sh("h3", step)
		for _, h := range shared.Peers() {
			// Memory is mounted below pods/. A pool has gigabytes, and only what other tests' pods have written.
			out := sh(h.Name, "cd "+shared.HostDir(h.Name)+"/rookery; find . -xdev -type f ! -name pool.img -exec grep -ls "+word+" {} + || true")
			if out = strings.TrimSpace(out); out != "" {
				t.Errorf("after %q, the Secret is on the disk of %s: %s", step, h.Name, out)
			}
		}
		if out := sh("h1", "rookery -n at-rest get secret s -o jsonpath={.data.word} | base64 -d"); out != word {
			labtest.Lost(t, "after %q, the API has %q", step, out)
		}
	}
}
