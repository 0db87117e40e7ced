package release

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// load asks a URL from a host until the function is called that it returns.
func load(t *testing.T, c *labtest.Cluster, host, url string) func() labtest.Report {
	t.Helper()
	pid := filepath.Join(c.HostDir(host), "load.pid")
	end := c.StartReport(t, host, "sh", "-c", `echo $$ >$0; exec "$@"`, pid, c.Bin+"/hello", "load", "-rate", "20", "-for", "10m", url)
	return func() labtest.Report {
		t.Helper()
		c.Must(t, host, "sh", "-c", "kill -INT $(cat $0)", pid)
		return end()
	}
}

// write makes ConfigMaps by a peer's API until the function is called that it returns. That wants all of them from other peers, too.
func write(t *testing.T, c *labtest.Cluster, host string) func(readers ...string) {
	t.Helper()
	api, prefix := c.On(t, host), fmt.Sprintf("w%d-", time.Now().Unix())
	ctx, cancel := context.WithCancel(t.Context())
	made, ended := map[string]bool{}, make(chan struct{})
	var failed []error
	var slowest time.Duration
	go func() {
		defer close(ended)
		for i := 0; ctx.Err() == nil; i++ {
			m, asked := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(prefix, i)}}, time.Now()
			if _, err := api.CoreV1().ConfigMaps("site").Create(context.WithoutCancel(ctx), m, metav1.CreateOptions{}); err != nil {
				failed = append(failed, fmt.Errorf("%s: %w", asked.Format(time.TimeOnly), err))
			} else {
				made[m.Name] = true
			}
			slowest = max(slowest, time.Since(asked))
			time.Sleep(100 * time.Millisecond)
		}
	}()
	return func(readers ...string) {
		t.Helper()
		cancel()
		<-ended
		t.Logf("by %s: %d writes, %d failed, the slowest took %s", host, len(made)+len(failed), len(failed), slowest)
		if len(failed) > 0 {
			t.Errorf("writes by %s failed: %v", host, failed)
		}
		defer labtest.NoRetry(t)
		for _, reader := range readers {
			labtest.Eventually(t, patience, func() error { // what one has taken, another may know a moment later
				list, err := c.On(t, reader).CoreV1().ConfigMaps("site").List(t.Context(), metav1.ListOptions{})
				if err != nil {
					return err
				}
				missing := len(made)
				for _, m := range list.Items {
					if made[m.Name] {
						missing--
					}
				}
				if missing > 0 {
					return fmt.Errorf("%s lacks %d of what %s acknowledged", reader, missing, host)
				}
				return nil
			})
		}
	}
}
