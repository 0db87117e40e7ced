package blockstat

import (
	"os"
	"testing"
	"time"
)

func TestDaily(t *testing.T) {
	device := t.TempDir()
	if err := os.WriteFile(device+"/stat", []byte("   11  12  13  14   21  22  2048  24  0  1  2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	written, err := Written(device)
	if err != nil || daily(written, 6*time.Hour) != 4<<20 || daily(written, time.Minute) != 0 {
		t.Errorf("1 MiB is read as %d bytes: %v", written, err)
	}
	if n, err := Daily("/proc"); n != 0 || err != nil {
		t.Errorf("without a device: %d, %v", n, err)
	}
}
