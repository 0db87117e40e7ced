package deploy

import (
	"io/fs"
	"syscall"
	"testing"
	"testing/fstest"
	"time"
)

func TestUnpackedFilesDifferOnlyByContent(t *testing.T) {
	timeOf := func(content string, unpacked int64) time.Time {
		file := &fstest.MapFile{Data: []byte(content), ModTime: time.Unix(unpacked, 0), Sys: &syscall.Stat_t{Uid: 7}}
		entries, err := fs.ReadDir(unpackedFiles{fstest.MapFS{"site/index.html": file}}, "site")
		if err != nil {
			t.Fatal(err)
		}
		info, err := entries[0].Info()
		if err != nil || info.Sys() != nil {
			t.Fatalf("the file has an owner, or: %v", err)
		}
		return info.ModTime()
	}
	if !timeOf("a", 1).Equal(timeOf("a", 2)) || timeOf("a", 1).Equal(timeOf("b", 1)) {
		t.Error("the time does not follow the content alone")
	}
}
