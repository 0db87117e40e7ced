package main

import (
	"bytes"
	"log/slog"
	"os"
	"os/exec"
	"runtime/pprof"
	"testing"
	"time"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/util/workqueue"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/peer"
)

// Were it not for package quietqueues, each named queue would wake twice a second.
func TestNamedQueuesDoNotMeasure(t *testing.T) {
	q := workqueue.NewTypedWithConfig(workqueue.TypedQueueConfig[string]{Name: "stock"})
	defer q.ShutDown()
	var goroutines bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&goroutines, 2); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(goroutines.Bytes(), []byte("updateUnfinishedWorkLoop")) {
		t.Errorf("a queue measures:\n%s", &goroutines)
	}
}

// Kubernetes' controllers guard their workers with HandleCrash, which by default panics again.
func TestPanicOfAWorkerIsSurvived(t *testing.T) {
	if err := peer.SetUpLibraries(slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("it would end the daemon: %v", p)
		}
	}()
	func() {
		defer utilruntime.HandleCrash()
		panic("of a worker")
	}()
}

// A machine without /usr/share/zoneinfo runs CronJobs with a timeZone too.
func TestTimeZonesAreCarried(t *testing.T) {
	if os.Getenv("WITHOUT_ZONEINFO") != "" {
		if _, err := time.LoadLocation("Europe/Berlin"); err != nil {
			t.Error(err)
		}
		return
	}
	privileged.Require(t)
	hide := `for dir in /usr/share/zoneinfo /usr/share/lib/zoneinfo /usr/lib/locale/TZ /etc/zoneinfo; do [ ! -d $dir ] || mount -t tmpfs none $dir; done; exec "$0" "$@"`
	cmd := exec.Command("unshare", "--mount", "sh", "-ec", hide, os.Args[0], "-test.run=^TestTimeZonesAreCarried$")
	cmd.Env = append(os.Environ(), "WITHOUT_ZONEINFO=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
