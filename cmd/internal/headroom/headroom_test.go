package headroom

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func percent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func TestOnlyTheFirstCollectionIsLate(t *testing.T) {
	beforeAndAfter := map[string][2]uint64{"": {first, usual}, "50": {50, 50}}
	if os.Getenv("HEADROOM_CHILD") == "" {
		for setting := range beforeAndAfter {
			child := exec.Command(os.Args[0])
			child.Env = []string{"HEADROOM_CHILD=1", "GOGC=" + setting}
			if out, err := child.CombinedOutput(); err != nil {
				t.Errorf("GOGC=%s: %v\n%s", setting, err, out)
			}
		}
		return
	}
	want := beforeAndAfter[os.Getenv("GOGC")]
	if got := percent(); got != want[0] {
		t.Errorf("it begins with %d", got)
	}
	runtime.GC()
	poll.Until(t, time.Minute, "the setting is back", func() bool { return percent() == want[1] })
	if End(); percent() != want[1] {
		t.Errorf("it ends with %d", percent())
	}
}
