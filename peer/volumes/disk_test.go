package volumes

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/system"
	"github.com/rundigitalplatform/rookery/node/eviction"
)

// The pool of volumes must not grow until pods are evicted.
func TestReserveOf(t *testing.T) {
	dir := t.TempDir()
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		t.Fatal(err)
	}
	size := float64(disk.Blocks) * float64(disk.Bsize)
	for name, tt := range map[string]struct {
		hard, soft map[string]string
		want       float64 // of the disk
	}{
		"by default":          {nil, nil, min(size/100, 256<<20) / .9 / size},
		"a user's threshold":  {map[string]string{"imagefs.available": "3%"}, nil, 3. / 90},
		"a soft one":          {nil, map[string]string{"nodefs.available": "27%"}, 27. / 90},
		"no pods are evicted": {map[string]string{"imagefs.available": "0%", "nodefs.available": "0%"}, nil, min(size/100, 256<<20) / size},
		"an amount": {
			map[string]string{"imagefs.available": "0%", "nodefs.available": "900Gi"}, nil, 1000 << 30 / size,
		},
	} {
		settings := eviction.Settings{Hard: tt.hard, Soft: tt.soft, SoftGrace: map[string]string{}}
		for signal := range tt.soft {
			settings.SoftGrace[signal] = "1m"
		}
		got, err := reserveOf(system.Linux{}, dir, settings)
		if share := float64(got) / size; err != nil || share < tt.want*.999 || share > tt.want*1.001 {
			t.Errorf("%s: %.4f of the disk, want %.4f (%v)", name, share, tt.want, err)
		}
	}
}
