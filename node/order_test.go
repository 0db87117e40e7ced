package node

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// database is a [StartOrder] that holds pods until it is up.
type database struct{ up atomic.Bool }

func (d *database) Await(ctx context.Context, _ *v1.Pod, _ func(types.UID) *v1.PodStatus, waits func(string)) []string {
	waits("waits for the database")
	for !d.up.Load() && backoff.Sleep(ctx, time.Second) {
	}
	return nil
}

func TestAPodWaitsForOtherPodsOnlyInANewSandbox(t *testing.T) {
	inWorld(t, func(w *world) {
		db := &database{}
		w.order = db
		w.reboot()
		w.script["a"] = exitsInTurn(1)
		w.create(withOptions("a", `{"restart": {"policy": "always"},
			"dependsOn": [{"kind": "Deployment", "name": "db", "container": "db", "condition": "healthy"}]}`))
		w.sleep(time.Minute)
		w.expect("a", "Running ready=True a:running*1") // neither its first start has waited, nor that after a crash
		w.stop()
		w.start()
		w.expect("a", "Running ready=True a:running*1")

		w.reboot()
		w.sleep(time.Minute)
		if waits := podoptions.Waits(w.pod("a")); waits != "waits for the database" || !w.agent.Reported() {
			t.Errorf("after a reboot the API has %s, which %q", summary(w.pod("a")), waits)
		}
		db.up.Store(true)
		w.sleep(5 * time.Second)
		w.expect("a", "Running ready=True a:running*2")
	})
}
