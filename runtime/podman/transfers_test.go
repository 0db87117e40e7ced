package podman

import (
	"fmt"
	"testing"
)

func TestTransfers(t *testing.T) {
	const want = "[{8 0 512 4096} {254 16 0 7}]"
	v1 := transfersV1("8:0 Read 512\n8:0 Write 4096\n8:0 Sync 1\n8:0 Total 4608\n254:16 Read 0\n254:16 Write 7\nTotal 4615\n")
	v2 := transfersV2("8:0 rbytes=512 wbytes=4096 rios=1 wios=1 dbytes=0 dios=0\n7:1 \n254:16 rbytes=0 wbytes=7 rios=0 wios=1\n")
	if fmt.Sprint(v1) != want || fmt.Sprint(v2) != want {
		t.Errorf("got %v and %v, want %s", v1, v2, want)
	}
}
