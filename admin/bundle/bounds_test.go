package bundle

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestInflatedBundles(t *testing.T) {
	for want, info := range map[string]string{
		"not a bundle": `{"parts":[` + strings.Repeat("{},", 1e6) + "{}]}",
		"make room":    `{"parts":[{"name":"rookery","size":1000000000000000000}]}`,
	} {
		var file bytes.Buffer
		z, err := zstd.NewWriter(&file)
		if err != nil {
			t.Fatal(err)
		}
		archive := tar.NewWriter(z)
		header := archive.WriteHeader(&tar.Header{Name: infoPart, Size: int64(len(info))})
		_, err = archive.Write([]byte(info))
		if err := errors.Join(header, err, archive.Close(), z.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := Unpack(&file, t.TempDir()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
